package subs

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"mainstem/stream"
)

// version is the first byte of all encodings of this package, except links and binary.go; see also versionOf.
const version = 1

var errMalformed = errors.New("subs: malformed encoding")

// Wrap converts a command to a command of the Raft log.
func Wrap(c Command) stream.SubscriptionCommand {
	return stream.SubscriptionCommand{Encoded: AppendCommand(nil, c)}
}

// Unwrap returns the result of a wrapped command. The error is not nil if the rules of this package
// did not produce the result, because the log rejected the command or the result cannot be decoded.
func Unwrap(r stream.Result) (Outcome, *Rejection, error) {
	if r.Rejection != nil {
		return Outcome{}, nil, r.Rejection
	}
	result, err := DecodeResult(r.Outcome.SubscriptionResult)
	return result.Outcome, result.Rejection, err
}

// AppendCommand appends the encoding of c to b.
func AppendCommand(b []byte, c Command) []byte {
	b = append(b, versionOf(c), byte(c.kind()))
	if c, ok := c.(Fetch); ok && c.IsBinary {
		return appendBinary(b, c.code)
	}
	return appendJSON(b, c)
}

// versionOf returns the first byte of an encoded command, from which package stream derives its
// feature level.
func versionOf(c Command) byte {
	var extended, queued, fetched, hasPolicy, isTimed bool
	switch c := c.(type) {
	case Create:
		extended = c.Config.WakeOn != OnAppend || c.Config.MinInterval != 0
		queued, fetched = c.FromStart, c.Config.Kind == FetchOnly
		hasPolicy, isTimed = c.RequiresSubscribe, c.Config.HasPatternList()
	case Ack:
		extended = slices.ContainsFunc(c.Acks, func(a Cursor) bool { return a.Closed })
		queued = c.Lenient
	case Rewind:
		extended, isTimed = true, c.Done != 0
	case RewindAll:
		queued, fetched, isTimed = true, c.To != 0, c.Folder != "" || c.Skips
	case Skip:
		queued, fetched = true, c.Done != 0
	case SetWebhook:
		queued = true
	case Fetch:
		fetched, hasPolicy = true, slices.ContainsFunc(c.Acks, func(a LeaseAck) bool { return a.RetryAfter != 0 })
		isTimed = c.IsBinary || slices.ContainsFunc(c.Acks, func(a LeaseAck) bool { return a.RetryAfter > Level13RetryAfterMax })
	case RunDeadlines:
		fetched = true
	case SetPaused, SetLease:
		hasPolicy = true
	case SetPatterns:
		isTimed = true
	}
	switch {
	case isTimed:
		return stream.TimersSubscriptionVersion
	case hasPolicy:
		return stream.PolicySubscriptionVersion
	case fetched:
		return stream.FetchSubscriptionVersion
	case queued:
		return stream.QueueSubscriptionVersion
	case extended:
		return stream.ExtendedSubscriptionVersion
	}
	return version
}

// DecodeCommand decodes a command. It does not refer to the memory of b.
func DecodeCommand(b []byte) (Command, error) {
	if len(b) < 2 {
		return nil, errMalformed
	}
	if b[0] < version || b[0] > stream.TimersSubscriptionVersion {
		return nil, unknownVersion(b[0])
	}
	c, err := decodeKind(commandKind(b[1]), b[2:])
	if err == nil && versionOf(c) != b[0] {
		return nil, unknownVersion(b[0])
	}
	return c, err
}

func decodeKind(kind commandKind, body []byte) (Command, error) {
	switch kind {
	case kindCreate:
		return decode[Create](body)
	case kindDelete:
		return decode[Delete](body)
	case kindAddStreams:
		return decode[AddStreams](body)
	case kindRemoveStream:
		return decode[RemoveStream](body)
	case kindClaim:
		return decode[Claim](body)
	case kindAck:
		return decode[Ack](body)
	case kindRelease:
		return decode[Release](body)
	case kindStartWake:
		return decode[StartWake](body)
	case kindRetryDelivery:
		return decode[RetryDelivery](body)
	case kindDelivered:
		return decode[Delivered](body)
	case kindDeliveryFailed:
		return decode[DeliveryFailed](body)
	case kindExpireLease:
		return decode[ExpireLease](body)
	case kindContinue:
		return decode[Continue](body)
	case kindPutKey:
		return decode[PutKey](body)
	case kindUpdateSubscriptions:
		return decode[UpdateSubscriptions](body)
	case kindRewind:
		return decode[Rewind](body)
	case kindRewindAll:
		return decode[RewindAll](body)
	case kindSkip:
		return decode[Skip](body)
	case kindSetWebhook:
		return decode[SetWebhook](body)
	case kindFetch:
		return decode[Fetch](body)
	case kindBinaryFetch:
		c := Fetch{IsBinary: true}
		err := decodeBinary(body, c.code)
		return c, err
	case kindRunDeadlines:
		return decode[RunDeadlines](body)
	case kindSetPaused:
		return decode[SetPaused](body)
	case kindSetLease:
		return decode[SetLease](body)
	case kindSetPatterns:
		return decode[SetPatterns](body)
	}
	return nil, fmt.Errorf("subs: this version of mainstem does not support command kind %d; "+
		"start the version that wrote it, or upgrade this node", kind)
}

func unknownVersion(v byte) error {
	return fmt.Errorf("subs: the data has format version %d, and this version of mainstem reads version %d; "+
		"start the version that wrote it, or upgrade this node", v, version)
}

func decode[T Command](b []byte) (Command, error) {
	c, err := decodeJSON[T](b)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// decodeJSON rejects unknown members. A newer version may have written them, and a replica that
// ignores them would decide differently than the others.
func decodeJSON[T any](b []byte) (v T, err error) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&v); err != nil {
		return v, fmt.Errorf("%w: %w", errMalformed, err)
	}
	if _, err := d.Token(); err != io.EOF {
		return v, errMalformed
	}
	return v, nil
}

func appendJSON(b []byte, v any) []byte {
	encoded, err := json.Marshal(v)
	if err != nil { // the types of this package always encode
		panic(fmt.Sprintf("subs: encode %T: %v", v, err))
	}
	return append(b, encoded...)
}

// AppendResult appends the encoding of r, the result of c, to b.
func AppendResult(b []byte, c Command, r Result) []byte {
	if c.kind() == kindBinaryFetch && r.Rejection == nil {
		return appendBinary(append(b, binaryVersion), r.Outcome.code)
	}
	return appendJSON(append(b, version), r)
}

// DecodeResult decodes a Result.
func DecodeResult(b []byte) (r Result, err error) {
	if len(b) == 0 || b[0] != binaryVersion {
		return decodeVersioned[Result](b)
	}
	err = decodeBinary(b[1:], r.Outcome.code)
	return r, err
}

// AppendSubscription appends the encoding of s to b.
func AppendSubscription(b []byte, s *Subscription) []byte {
	return appendJSON(append(b, version), s)
}

// DecodeSubscription decodes a Subscription.
func DecodeSubscription(b []byte) (*Subscription, error) {
	s, err := decodeVersioned[Subscription](b)
	return &s, err
}

// AppendWorker appends the encoding of w to b.
func AppendWorker(b []byte, w *Worker) []byte {
	if w.IsBinary {
		return appendBinary(append(b, binaryVersion), w.code)
	}
	return appendJSON(append(b, version), w)
}

// DecodeWorker decodes a Worker.
func DecodeWorker(b []byte) (*Worker, error) {
	if len(b) > 0 && b[0] == binaryVersion {
		w := &Worker{IsBinary: true}
		return w, decodeBinary(b[1:], w.code)
	}
	w, err := decodeVersioned[Worker](b)
	return &w, err
}

// AppendKeys appends the encoding of keys to b.
func AppendKeys(b []byte, keys []Key) []byte { return appendJSON(append(b, version), keys) }

// DecodeKeys decodes the result of AppendKeys.
func DecodeKeys(b []byte) ([]Key, error) { return decodeVersioned[[]Key](b) }

// AppendFeed appends the encoding of f to b.
func AppendFeed(b []byte, f Feed) []byte { return appendJSON(append(b, version), f) }

// DecodeFeed decodes a Feed.
func DecodeFeed(b []byte) (Feed, error) { return decodeVersioned[Feed](b) }

func decodeVersioned[T any](b []byte) (v T, err error) {
	if len(b) == 0 {
		return v, errMalformed
	}
	if b[0] != version {
		return v, unknownVersion(b[0])
	}
	return decodeJSON[T](b[1:])
}

// linkVersion is the first byte of an encoded link. Links are numerous and change often, so they
// have a compact binary encoding instead of JSON.
const linkVersion = 1

// excusedLinkVersion replaces linkVersion if Work.IsExcused holds. TimerSince is then the last number.
const excusedLinkVersion = 2

// deferredLinkVersion replaces excusedLinkVersion if Work.IsDeferred holds too.
const deferredLinkVersion = 3

// The flags of an encoded link.
const (
	linkExplicit     = 1 << iota
	linkWakesOnClose // AckedClose and ClosedDuring follow the cursor
	linkIgnoresAppends
	linkHasRank // Rank, Round and Goal follow these
	linkHasWork // the numbers of Work follow these
	linkSawClose
	linkTrimmed
	linkHasFaults // the numbers of Faults are the last ones
)

var linkFlags = [...]byte{OnAppend: 0, OnAppendOrClose: linkWakesOnClose, OnClose: linkWakesOnClose | linkIgnoresAppends}

// AppendLink appends the encoding of l to b.
func AppendLink(b []byte, l Link) []byte {
	flags := linkFlags[l.WakeOn]
	hasWork, hasFaults := l.Work != Work{}, l.Faults != Faults{}
	flags |= flagIf(l.Explicit, linkExplicit) | flagIf(l.Rank != 0, linkHasRank) | flagIf(hasWork, linkHasWork) |
		flagIf(l.SawClose, linkSawClose) | flagIf(l.Trimmed, linkTrimmed) | flagIf(hasFaults, linkHasFaults)
	b = append(b, max(linkVersion, flagIf(l.IsExcused, excusedLinkVersion), flagIf(l.IsDeferred, deferredLinkVersion)), flags)
	b = binary.AppendUvarint(b, l.Acked.Incarnation)
	b = binary.AppendUvarint(b, l.Acked.Pos)
	if l.WakeOn != OnAppend {
		b = binary.AppendUvarint(binary.AppendUvarint(b, l.AckedClose), l.ClosedDuring)
	}
	if l.Rank != 0 {
		b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, l.Rank), l.Round), l.Goal)
	}
	if hasWork {
		for _, n := range [...]uint64{l.Done, l.Attempts, l.Singles, uint64(l.Hold), l.Lease, uint64(l.At)} {
			b = binary.AppendUvarint(b, n)
		}
	}
	if hasFaults {
		for _, n := range [...]uint64{l.Errors, l.Crashes, l.Expiries, uint64(l.SliceEnd)} {
			b = binary.AppendUvarint(b, n)
		}
	}
	if l.IsExcused {
		b = binary.AppendUvarint(b, uint64(l.TimerSince))
	}
	return b
}

func flagIf(isSet bool, flag byte) byte {
	if isSet {
		return flag
	}
	return 0
}

// DecodeLink decodes a Link.
func DecodeLink(b []byte) (Link, error) {
	if len(b) < 2 || b[0] < linkVersion || b[0] > deferredLinkVersion {
		return Link{}, errMalformed
	}
	wakeOn := slices.Index(linkFlags[:], b[1]&^(linkExplicit|linkHasRank|linkHasWork|linkSawClose|linkTrimmed|linkHasFaults))
	if wakeOn < 0 {
		return Link{}, errMalformed
	}
	l := Link{Explicit: b[1]&linkExplicit != 0, WakeOn: WakeOn(wakeOn)}
	fields := append(make([]*uint64, 0, 18), &l.Acked.Incarnation, &l.Acked.Pos)
	if l.WakeOn != OnAppend {
		fields = append(fields, &l.AckedClose, &l.ClosedDuring)
	}
	if b[1]&linkHasRank != 0 {
		fields = append(fields, &l.Rank, &l.Round, &l.Goal)
	}
	var hold, at, sliceEnd, timerSince uint64
	if b[1]&linkHasWork != 0 {
		fields = append(fields, &l.Done, &l.Attempts, &l.Singles, &hold, &l.Lease, &at)
	}
	if b[1]&linkHasFaults != 0 {
		fields = append(fields, &l.Errors, &l.Crashes, &l.Expiries, &sliceEnd)
	}
	l.IsExcused, l.IsDeferred = b[0] >= excusedLinkVersion, b[0] == deferredLinkVersion
	if l.IsExcused {
		fields = append(fields, &timerSince)
	}
	rest := b[2:]
	for _, field := range fields {
		n, size := binary.Uvarint(rest)
		if size <= 0 {
			return Link{}, errMalformed
		}
		*field, rest = n, rest[size:]
	}
	if len(rest) > 0 || hold > uint64(Waiting) || b[1]&linkHasRank != 0 && l.Rank == 0 {
		return Link{}, errMalformed
	}
	l.Hold, l.At, l.SawClose, l.Trimmed = Hold(hold), stream.Time(at), b[1]&linkSawClose != 0, b[1]&linkTrimmed != 0
	l.SliceEnd, l.TimerSince = stream.Time(sliceEnd), stream.Time(timerSince)
	return l, nil
}
