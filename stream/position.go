package stream

import "strings"

// PositionKind is the text before the colon of a Position.
type PositionKind string

// The kinds of positions.
const (
	TailPosition       PositionKind = "tail"
	IndexPosition      PositionKind = "index"
	KeyPosition        PositionKind = "key"
	TimePosition       PositionKind = "time"
	CheckpointPosition PositionKind = "checkpoint"
)

// Position describes a place in a stream for which a client has no offset. A server resolves it to
// the offset at the start of an append.
type Position struct {
	Kind       PositionKind
	Number     uint64 // of messages before the tail, or of one message
	At         Time
	Checkpoint string
	// Incarnation is the Info.NewestIncarnation to which an index refers, or 0 for the current one. For a
	// key, it is that of the message.
	Incarnation uint64
	Stream      Name // of a key
}

// ParsePosition parses a value of the parameter offset. It returns nil if the value has no colon, as
// offsets have none.
func ParsePosition(s string) (*Position, error) {
	kind, value, found := strings.Cut(s, ":")
	if !found {
		return nil, nil
	}
	p, ok := &Position{Kind: PositionKind(kind)}, false
	example := "tail:100, index:4200, time:2026-12-26T10:00:00Z or checkpoint:NAME"
	switch p.Kind {
	case TailPosition, IndexPosition:
		p.Number, ok = ParseInteger(value)
		example = "a whole number from 0, for example " + kind + ":100"
	case KeyPosition:
		*p, ok = ParseMessageKey(value)
		example = "the key exactly as a consumer received it, for example key:orders/1:7:4200"
	case TimePosition:
		p.At, ok = parseQueryTime(value)
		example = "a time with its zone or a date, for example time:2026-12-26T10:00:00Z"
	case CheckpointPosition:
		p.Checkpoint, ok = value, isCheckpointName(value)
		example = "1 to 64 letters, digits, dots, hyphens or underscores, for example checkpoint:last-answer"
	}
	if !ok {
		return nil, &Rejection{Code: InvalidOffset, Detail: "the position is malformed; use " + example}
	}
	return p, nil
}

// ParseMessageKey parses the key that a consumer gets with a message: NAME:INCARNATION:INDEX. A name can contain colons.
func ParseMessageKey(key string) (p Position, ok bool) {
	var numbers [2]uint64
	for i := range numbers {
		colon := strings.LastIndexByte(key, ':')
		if numbers[i], ok = ParseInteger(key[colon+1:]); !ok || colon < 0 {
			return Position{}, false
		}
		key = key[:colon]
	}
	return Position{Kind: KeyPosition, Stream: Name(key), Number: numbers[0], Incarnation: numbers[1]}, true
}

// parseQueryTime is ParseTime for a query, which turns the plus sign of a zone into a space.
func parseQueryTime(text string) (Time, bool) {
	at, ok := ParseTime(text)
	if i := strings.LastIndexByte(text, ' '); !ok && i >= 0 {
		at, ok = ParseTime(text[:i] + "+" + text[i+1:])
	}
	return TimeOf(at), ok
}

// Page selects the appends that contain the last messages before an offset.
type Page struct {
	Before   From
	Messages uint64
	BytesMax int // A page has fewer messages if they exceed this size, but at least one append.
}

// AppendInfo describes one append without its data.
type AppendInfo struct {
	From, Next Offset
	Index      Index // of its first message
	Messages   uint64
	At         Time
}
