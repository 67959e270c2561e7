package subscriptions

import (
	"errors"
	"math"
	"slices"
	"time"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/request"
	"mainstem/internal/jsonfields"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const (
	// fetchBodyMax has room for subs.StreamsMax acknowledgements with errors.
	fetchBodyMax = 4 << 20
	// A worker that asks for nothing else gets so little that it needs no heartbeat.
	defaultStreams, defaultMessages = 1, 10
	messagesMax                     = 100_000
)

// fetchRequest is the body of a fetch.
type fetchRequest struct {
	Worker       string
	Seq          uint64
	Acks         []leaseAck
	MaxStreams   int
	MaxMessages  uint64
	WholeAppends bool
	Wait         uint32
	Exclusive    bool
	Stop         bool
	Token        string
}

// Field implements jsonfields.Object.
func (q *fetchRequest) Field(name []byte) any {
	switch string(name) {
	case "worker":
		return &q.Worker
	case "seq":
		return &q.Seq
	case "acks":
		return jsonfields.List(&q.Acks)
	case "max_streams":
		return &q.MaxStreams
	case "max_messages":
		return &q.MaxMessages
	case "whole_appends":
		return &q.WholeAppends
	case "wait_ms":
		return &q.Wait
	case "exclusive":
		return &q.Exclusive
	case "stop":
		return &q.Stop
	case "token":
		return &q.Token
	}
	return nil
}

type leaseAck struct {
	Stream     string
	Lease      uint64
	NextIndex  *uint64
	Error      *string
	Keep       bool
	RetryAfter *uint64
}

// Field implements jsonfields.Object.
func (k *leaseAck) Field(name []byte) any {
	switch string(name) {
	case "stream":
		return &k.Stream
	case "lease":
		return &k.Lease
	case "next_index":
		return &k.NextIndex
	case "error":
		return &k.Error
	case "keep":
		return &k.Keep
	case "retry_after_ms":
		return &k.RetryAfter
	}
	return nil
}

// parseFetch refuses unknown members, because a misspelt keep or error would silently end a lease.
func parseFetch(c *request.Context) (*fetchRequest, error) {
	text, err := readJSON(c, fetchBodyMax)
	if err != nil {
		return nil, err
	}
	q := &fetchRequest{MaxStreams: defaultStreams, MaxMessages: defaultMessages, Wait: math.MaxUint32}
	switch err := jsonfields.Parse(text, q); {
	case err != nil:
		return nil, invalidJSON(err)
	case q.MaxStreams < 0 || q.MaxStreams > subs.StreamsMax:
		return nil, invalidRequest("max_streams is out of range; use a whole number from 0 to 1000")
	case q.MaxMessages < 1 || q.MaxMessages > messagesMax:
		return nil, invalidRequest("max_messages is out of range; use a whole number from 1 to 100000")
	case len(q.Acks) > subs.StreamsMax:
		return nil, invalidRequest("there are more than 1000 acks; send one for each lease")
	}
	if _, rejection := subs.ParseWorker(q.Worker); rejection != nil {
		return nil, rejection
	}
	return q, nil
}

func (q *fetchRequest) wait() time.Duration { return time.Duration(q.Wait) * time.Millisecond }

// fetchCommand returns the command for a request. The local database then has each lease that the request mentions.
func (a *API) fetchCommand(c *request.Context, sub *subs.Subscription, q *fetchRequest) (cmd subs.Fetch, err error) {
	cmd = subs.Fetch{Number: sub.Number, Worker: q.Worker, Seq: q.Seq, StreamsMax: q.MaxStreams, IsExclusive: q.Exclusive, Stop: q.Stop,
		IsBinary: true}
	if sub.Config.Kind == subs.Webhook {
		if cmd.Generation, err = a.Webhooks.VerifyToken(c.Ctx(), q.Token, sub.Number); err != nil {
			return cmd, signingKeyError(err)
		}
	}
	// A request without acks may propose nothing, and must still find the leases of a lost response.
	mustWait, mentioned := len(q.Acks) == 0, make(map[uint64]bool, len(q.Acks))
	cmd.Acks = slices.Grow(cmd.Acks, len(q.Acks))
	for _, ack := range q.Acks {
		parsed, err := ack.parse()
		if err != nil {
			return cmd, err
		}
		if mentioned[ack.Lease] {
			return cmd, invalidRequest("two acks have the same lease; send one for each lease")
		}
		cmd.Acks, mentioned[ack.Lease] = append(cmd.Acks, parsed), true
		mustWait = mustWait || ack.Lease > sub.Group.Version
	}
	for isComplete := false; !isComplete && err == nil; mustWait = true {
		if mustWait {
			if err := a.Replica.WaitBeforeWrite(c.Ctx()); err != nil {
				return cmd, err
			}
		}
		isComplete, err = admit.Do(c.Ctx(), &c.Permit, admit.Read, func() (bool, error) { return a.findCursors(q.Acks, cmd.Acks, mustWait) })
	}
	return cmd, err
}

func (k *leaseAck) parse() (subs.LeaseAck, error) {
	name, rejection := subs.ParsePath(k.Stream)
	switch {
	case k.Stream == "" || k.Lease == 0 || k.NextIndex == nil || *k.NextIndex > stream.IntegerMax:
		return subs.LeaseAck{}, invalidRequest("an ack lacks stream, lease or next_index; copy the first two from the response, " +
			"and set next_index to the index of the first message that is not done")
	case rejection != nil:
		return subs.LeaseAck{}, rejection
	case k.Error != nil && k.Keep:
		return subs.LeaseAck{}, invalidRequest("an ack has both error and keep; a failure ends the lease, so omit keep")
	case k.Error == nil && k.RetryAfter != nil:
		return subs.LeaseAck{}, invalidRequest("an ack has retry_after_ms without error; add an error that says why the message must wait")
	}
	ack := subs.LeaseAck{Lease: subs.Lease{Stream: name, Token: k.Lease}, Keep: k.Keep}
	if k.Error != nil {
		ack.Error = errorText(*k.Error, k.RetryAfter != nil)
	}
	if k.RetryAfter != nil {
		ms := min(*k.RetryAfter, uint64(subs.RetryAfterMax.Milliseconds()))
		ack.RetryAfter = max(time.Duration(ms)*time.Millisecond, subs.RetryAfterMin)
	}
	return ack, nil
}

// findCursors translates the indexes of acknowledgements. It returns false if it needs a current database.
//
// An index that makes no sense becomes a failure of its stream, and does not fail the request: only the log knows whether the lease
// is still valid, or whether another stream has taken the name.
func (a *API) findCursors(acks []leaseAck, into []subs.LeaseAck, isCurrent bool) (bool, error) {
	defer a.Groups.ReuseIterators()()
	for i := range into {
		ack, failure := &into[i], ""
		hasText := ack.Error != "" && ack.Error != subs.UnexplainedError // It needs the check below. A plain timer has none.
		if to, ok := a.sent.find(ack.Token, *acks[i].NextIndex); ok && !hasText {
			ack.To = to
			continue
		}
		to, done, err := a.Groups.FindMessage(ack.Stream, *acks[i].NextIndex)
		switch {
		case err == nil:
			ack.To, ack.Done = to, done
		case whyNoIndexes(err) != "":
			failure = whyNoIndexes(err)
		case !isRejection(err):
			return false, err
		case !errors.Is(err, &stream.Rejection{Code: stream.InvalidOffset}):
			if ack.Error != "" { // The text can quote a message that was erased, so it must not reach the log.
				failure = "the handler has failed on a message that was removed"
			}
		case !isCurrent:
			return false, nil
		default:
			failure = "next_index is beyond the end of the stream"
		}
		if failure != "" && !ack.Keep {
			ack.Error = failure
		}
	}
	return true, nil
}

func isRejection(err error) bool { return errors.As(err, new(*stream.Rejection)) }

// whyNoIndexes returns a text if the error means that the messages of a stream have no indexes.
func whyNoIndexes(err error) string {
	switch {
	case errors.Is(err, stream.ErrAwaitsNumbers):
		return "the messages of the stream have no indexes yet; they get them shortly after the upgrade"
	case errors.Is(err, &stream.Rejection{Code: stream.NoNumbers}):
		return "the stream is compacted, so consumers cannot read it; exclude it with `mainstem subscription set-patterns`, " +
			"which asks before it drops the stream's backlog"
	}
	return ""
}
