package stream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
)

// An envelope is the encoded form of a batch of commands. Its header has a fixed length, so that the
// leader can set fields in place. Numbers are big endian:
//
//	feature level 1 | time 8 | session 8 | sequence 8 | answered below 8 | stream bytes 8 | total bytes 8
//	count x { length 4 | command }
const (
	timeAt            = 1
	sessionAt         = timeAt + 8
	sequenceAt        = sessionAt + 8
	answeredBelowAt   = sequenceAt + 8
	streamBytesAt     = answeredBelowAt + 8
	totalBytesAt      = streamBytesAt + 8
	envelopeHeaderLen = totalBytesAt + 8
)

// EnvelopeHeader is the decoded header of an envelope.
type EnvelopeHeader struct {
	FeatureLevel  byte   // feature level that a node needs to apply the envelope
	At            Time   // set by the leader when it proposes the envelope
	Session       uint64 // of the node that created the batch; 0 for none
	Sequence      uint64 // number of the batch in its session
	AnsweredBelow uint64 // the node has the results of all batches with lower numbers
	Limits        Limits // set by the leader when it proposes the envelope
}

// NewEnvelope appends an empty envelope to b. AppendToEnvelope adds commands. SetSession, SetTime,
// SetLimits and SetFeatureLevel set the fields of the header.
func NewEnvelope(b []byte) []byte {
	b = append(b, OldestFeatureLevel)
	return append(b, make([]byte, envelopeHeaderLen-1)...)
}

// SetSession sets the session fields of an envelope in place.
func SetSession(envelope []byte, session, sequence, answeredBelow uint64) {
	binary.BigEndian.PutUint64(envelope[sessionAt:], session)
	binary.BigEndian.PutUint64(envelope[sequenceAt:], sequence)
	binary.BigEndian.PutUint64(envelope[answeredBelowAt:], answeredBelow)
}

// AppendToEnvelope adds a command to an envelope.
func AppendToEnvelope(envelope []byte, c Command) []byte {
	at := len(envelope)
	envelope = append(envelope, 0, 0, 0, 0)
	envelope = AppendCommand(envelope, c)
	RaiseFeatureLevel(envelope, RequiredFeatureLevel(c))
	binary.BigEndian.PutUint32(envelope[at:], uint32(len(envelope)-at-4))
	return envelope
}

// SetTime sets the time of a log entry in place, in each envelope if the entry is a bundle.
func SetTime(entry []byte, at Time) error {
	return forEachEnvelope(entry, func(envelope []byte) {
		binary.BigEndian.PutUint64(envelope[timeAt:], uint64(at))
	})
}

// SetLimits sets the limits of a log entry in place.
func SetLimits(entry []byte, l Limits) error {
	return forEachEnvelope(entry, func(envelope []byte) {
		binary.BigEndian.PutUint64(envelope[streamBytesAt:], l.StreamBytes)
		binary.BigEndian.PutUint64(envelope[totalBytesAt:], l.TotalBytes)
	})
}

// forEachEnvelope calls set for the envelope of a log entry, or for each envelope if it is a
// bundle.
func forEachEnvelope(entry []byte, set func(envelope []byte)) error {
	rest, isBundle := Unbundle(entry)
	if !isBundle {
		return setHeader(entry, set)
	}
	for len(rest) > 0 {
		envelope, after, err := NextEnvelope(rest)
		if err != nil {
			return err
		}
		if err := setHeader(envelope, set); err != nil {
			return err
		}
		rest = after
	}
	return nil
}

func setHeader(envelope []byte, set func([]byte)) error {
	if err := checkLevel(envelope); err != nil {
		return err
	}
	if len(envelope) < envelopeHeaderLen || isUnsupported(envelope[0]) {
		return fmt.Errorf("envelope: %w", errTruncated)
	}
	set(envelope)
	return nil
}

// ParseHeader decodes the header of an envelope. It also returns the encoded commands, for
// NextCommand.
func ParseHeader(envelope []byte) (h EnvelopeHeader, commands []byte, err error) {
	if err := checkLevel(envelope); err != nil {
		return EnvelopeHeader{}, nil, err
	}
	if len(envelope) < envelopeHeaderLen {
		return EnvelopeHeader{}, nil, fmt.Errorf("envelope: %w", errTruncated)
	}
	h = EnvelopeHeader{
		FeatureLevel:  envelope[0],
		At:            Time(binary.BigEndian.Uint64(envelope[timeAt:])),
		Session:       binary.BigEndian.Uint64(envelope[sessionAt:]),
		Sequence:      binary.BigEndian.Uint64(envelope[sequenceAt:]),
		AnsweredBelow: binary.BigEndian.Uint64(envelope[answeredBelowAt:]),
		Limits: Limits{
			StreamBytes: binary.BigEndian.Uint64(envelope[streamBytesAt:]),
			TotalBytes:  binary.BigEndian.Uint64(envelope[totalBytesAt:]),
		},
	}
	return h, envelope[envelopeHeaderLen:], nil
}

// CheckEntryLevel returns an error that wraps ErrNewerLevel if a log entry comes from a newer version.
func CheckEntryLevel(entry []byte) error {
	if err := forEachEnvelope(entry, func([]byte) {}); errors.Is(err, ErrNewerLevel) {
		return err
	}
	return nil
}

// checkLevel precedes all other checks, because the header of a higher level can have another length.
func checkLevel(envelope []byte) error {
	if len(envelope) == 0 || envelope[0] <= FeatureLevel {
		return nil
	}
	return fmt.Errorf("an envelope has feature level %d, and this version of "+
		"mainstem supports levels %d to %d: %w; start the version that wrote it, or upgrade this node",
		envelope[0], OldestFeatureLevel, FeatureLevel, ErrNewerLevel)
}

func isUnsupported(level byte) bool { return level < OldestFeatureLevel || level > FeatureLevel }

// EnvelopeAddsData reports whether the envelope contains a command that adds data. It returns true
// for a malformed envelope.
func EnvelopeAddsData(envelope []byte) bool {
	_, commands, err := ParseHeader(envelope)
	if err != nil {
		return true
	}
	for len(commands) > 0 {
		first, rest, err := cutCommand(commands)
		if err != nil || len(first) == 0 || commandKind(first[0]).addsData() {
			return true
		}
		commands = rest
	}
	return false
}

// EntryAddsData is EnvelopeAddsData for a log entry.
func EntryAddsData(entry []byte) (adds bool) {
	err := forEachEnvelope(entry, func(envelope []byte) { adds = adds || EnvelopeAddsData(envelope) })
	return adds || err != nil
}

// WithoutData returns a copy of the envelope without the commands that add data. positions[i] is the
// new position of command i, or -1 if it was removed. The envelope must be a result of
// AppendToEnvelope.
func WithoutData(envelope []byte) (rest []byte, positions []int) {
	return removeCommands(envelope, func(command []byte) bool { return commandKind(command[0]).addsData() })
}

// WithoutCommandsAbove is like WithoutData, but removes the commands that require a higher feature
// level than the given one.
func WithoutCommandsAbove(envelope []byte, level byte) (rest []byte, positions []int) {
	rest, positions = removeCommands(envelope, func(command []byte) bool {
		c, err := DecodeCommand(command)
		return err != nil || RequiredFeatureLevel(c) > level
	})
	rest[0] = min(rest[0], max(level, OldestFeatureLevel))
	return rest, positions
}

func removeCommands(envelope []byte, remove func(command []byte) bool) (rest []byte, positions []int) {
	rest = bytes.Clone(envelope[:envelopeHeaderLen])
	kept := 0
	for at := envelopeHeaderLen; at < len(envelope); {
		end := at + 4 + int(binary.BigEndian.Uint32(envelope[at:]))
		if remove(envelope[at+4 : end]) {
			positions = append(positions, -1)
		} else {
			rest = append(rest, envelope[at:end]...)
			positions = append(positions, kept)
			kept++
		}
		at = end
	}
	return rest, positions
}

// CommandCount returns the number of commands in an envelope, or 0 if it is malformed.
func CommandCount(envelope []byte) (n int) {
	rest := envelope[min(len(envelope), envelopeHeaderLen):]
	for ; len(rest) > 0; n++ {
		var err error
		if _, rest, err = cutCommand(rest); err != nil {
			return 0
		}
	}
	return n
}

// CommandStreams returns the stream name of each command in an envelope, and whether the command is an append. It
// ends before a malformed command.
func CommandStreams(envelope []byte) iter.Seq2[[]byte, bool] {
	return func(yield func([]byte, bool) bool) {
		first, rest, err := cutCommand(envelope[min(len(envelope), envelopeHeaderLen):])
		for ; err == nil; first, rest, err = cutCommand(rest) {
			d := decoder{b: first}
			isAppend := commandKind(d.byte()) == kindAppend
			if !yield(d.bytes(), isAppend) {
				return
			}
		}
	}
}

// NextCommand decodes the first command and returns the rest. Payloads refer to the memory of
// commands.
func NextCommand(commands []byte) (c Command, rest []byte, err error) {
	return nextCommand(commands, false)
}

// NextCheckedCommand is NextCommand for commands that have passed CheckEnvelope. It does not decompress a
// packed body, because a replica rarely needs the bytes.
func NextCheckedCommand(commands []byte) (c Command, rest []byte, err error) {
	return nextCommand(commands, true)
}

func nextCommand(commands []byte, keepsPacked bool) (c Command, rest []byte, err error) {
	first, rest, err := cutCommand(commands)
	if err != nil {
		return nil, nil, err
	}
	c, err = decodeCommand(decoder{b: first, keepsPacked: keepsPacked})
	return c, rest, err
}

// cutCommand returns the encoding of the first command, and the rest.
func cutCommand(commands []byte) (first, rest []byte, err error) {
	if len(commands) < 4 {
		return nil, nil, errTruncated
	}
	n := binary.BigEndian.Uint32(commands)
	commands = commands[4:]
	if uint64(n) > uint64(len(commands)) {
		return nil, nil, errTruncated
	}
	return commands[:n:n], commands[n:], nil
}
