package stream

import "cmp"

// Offset is a position between two appends of one incarnation of a stream (§8).
//
// The text form has a fixed width, so offsets sort as text in the same order as by value. This also
// holds across forks and when a stream is created again, because incarnations are numbered by one
// replicated counter.
type Offset struct {
	Incarnation uint64 // the incarnation that returned the offset
	Pos         uint64 // number of stored bytes before it
	// Base is 0, except during the first read of a compacted stream. The reader then has no row that was
	// deleted before this position. It is a third number in the text form. Only reads use it.
	Base uint64 `json:"-"`
}

const (
	offsetDigits = 16
	offsetLen    = 2*offsetDigits + 1
	offsetMax    = 9_999_999_999_999_999
)

// String returns the text form, for example 0000000000000007_0000000000000300.
func (o Offset) String() string { return string(o.AppendTo(make([]byte, 0, offsetLen))) }

// AppendTo appends the text form to b and returns the extended slice.
func (o Offset) AppendTo(b []byte) []byte {
	b = appendDigits(b, o.Incarnation)
	b = append(b, '_')
	b = appendDigits(b, o.Pos)
	if o.Base != 0 {
		b = appendDigits(append(b, '_'), o.Base)
	}
	return b
}

// IsZero reports whether o is the zero offset, which means the start of any stream.
func (o Offset) IsZero() bool { return o == Offset{} }

// Compare compares two offsets in the order of their text forms.
func (o Offset) Compare(p Offset) int {
	return cmp.Or(cmp.Compare(o.Incarnation, p.Incarnation), cmp.Compare(o.Pos, p.Pos), cmp.Compare(o.Base, p.Base))
}

func appendDigits(b []byte, n uint64) []byte {
	start := len(b)
	b = append(b, "0000000000000000"...)
	for i := len(b) - 1; i >= start; i-- {
		b[i] = byte('0' + n%10)
		n /= 10
	}
	return b
}

// ParseOffset parses the text form. It accepts exactly what String returns.
func ParseOffset(s string) (Offset, error) {
	var base uint64
	if len(s) == offsetLen+1+offsetDigits && s[offsetLen] == '_' {
		if base, _ = parseDigits(s[offsetLen+1:]); base != 0 {
			s = s[:offsetLen]
		}
	}
	if len(s) != offsetLen || s[offsetDigits] != '_' {
		return Offset{}, invalidOffset("is malformed")
	}
	incarnation, ok1 := parseDigits(s[:offsetDigits])
	pos, ok2 := parseDigits(s[offsetDigits+1:])
	if !ok1 || !ok2 {
		return Offset{}, invalidOffset("is malformed")
	}
	return Offset{Incarnation: incarnation, Pos: pos, Base: base}, nil
}

func parseDigits(s string) (n uint64, ok bool) {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return 0, false
		}
		n = n*10 + uint64(s[i]-'0')
	}
	return n, true
}

func invalidOffset(reason string) *Rejection {
	return &Rejection{Code: InvalidOffset,
		Detail: "the offset " + reason + "; use -1, now, or a Stream-Next-Offset of this stream"}
}

// OffsetBeyondTail returns the rejection of a read after the tail.
func OffsetBeyondTail() *Rejection {
	return &Rejection{Code: InvalidOffset, Detail: "the offset is beyond the tail of the stream; " +
		"read from a Stream-Next-Offset of this stream, or start again from -1, which can repeat messages"}
}

// From is the position at which a read begins: the start of the stream, the tail, or an offset. The
// special values "-1" and "now" are represented here, so that an Offset is always a position.
type From struct {
	at   Offset
	kind fromKind
}

type fromKind uint8

const (
	fromStart fromKind = iota
	fromNow
	fromAt
)

// ParseFrom parses the offset parameter of a read (§5.6). "-1" and the zero offset mean the start.
func ParseFrom(s string) (From, error) {
	switch s {
	case "-1":
		return From{}, nil
	case "now":
		return From{kind: fromNow}, nil
	}
	at, err := ParseOffset(s)
	if err != nil {
		return From{}, err
	}
	if at.IsZero() {
		return From{}, nil
	}
	return FromOffset(at), nil
}

// FromOffset returns a From that begins at o.
func FromOffset(o Offset) From { return From{at: o, kind: fromAt} }

// Now reports whether the read begins at the tail ("now").
func (f From) Now() bool { return f.kind == fromNow }

// Offset returns the offset at which the read begins. ok is false for the start and for "now".
func (f From) Offset() (o Offset, ok bool) { return f.at, f.kind == fromAt }
