package stream

import (
	"encoding/binary"
	"math/bits"
)

// jsonDepthMax is the maximum nesting of values. encoding/json has the same limit.
const jsonDepthMax = 10000

// jsonScanner validates JSON with the same results as encoding/json and finds the end of each
// value. It reads each byte once, strings in steps of eight bytes, and does not allocate up to a
// nesting of 64.
//
// Its methods take the position at which an element begins and return the position after it. ok is
// false if the input is invalid.
type jsonScanner struct {
	data []byte
	high byte // bitwise OR of all bytes in strings; at least 0x80 if the input is not ASCII
	// controlDigits accepts the bytes 0x10 to 0x19 as digits after \u; see ConvertedFeatureLevel.
	controlDigits bool
	inPlace       bool // the payload can use the memory of data, up to its capacity
	first         int  // position of the first message
}

func (s *jsonScanner) at(i int) byte {
	if i >= len(s.data) {
		return 0 // not valid at the beginning of any element
	}
	return s.data[i]
}

func (s *jsonScanner) skipSpace(i int) int {
	for i < len(s.data) && isSpace(s.data[i]) {
		i++
	}
	return i
}

func isSpace(c byte) bool { return c <= ' ' && (c == ' ' || c == '\n' || c == '\r' || c == '\t') }

// value returns the end of the value that begins at i. depth is the permitted nesting of
// containers.
func (s *jsonScanner) value(i, depth int) (end int, ok bool) {
	if c := s.at(i); c != '{' && c != '[' {
		return s.scalar(i)
	}
	n := nesting{max: depth}
	for {
		// A value begins at i.
		switch c := s.at(i); c {
		case '{', '[':
			if !n.push(c == '{') {
				return 0, false
			}
			i = s.skipSpace(i + 1)
			if s.at(i) != c+2 { // the bracket that closes it
				if c == '{' {
					if i, ok = s.key(i); !ok {
						return 0, false
					}
				}
				continue
			}
			n.pop()
			i++
		default:
			if i, ok = s.scalar(i); !ok {
				return 0, false
			}
		}
		// A value ends at i. The container around it continues, or ends as well.
		for ; ; i++ {
			if n.depth == 0 {
				return i, true
			}
			i = s.skipSpace(i)
			if c := s.at(i); c == ',' {
				break
			} else if n.object() && c != '}' || !n.object() && c != ']' {
				return 0, false
			}
			n.pop()
		}
		i = s.skipSpace(i + 1)
		if n.object() {
			if i, ok = s.key(i); !ok {
				return 0, false
			}
		}
	}
}

// key reads a key and its colon, and returns the position of the value.
func (s *jsonScanner) key(i int) (int, bool) {
	if s.at(i) != '"' {
		return 0, false
	}
	i, ok := s.quoted(i)
	if !ok {
		return 0, false
	}
	if i = s.skipSpace(i); s.at(i) != ':' {
		return 0, false
	}
	return s.skipSpace(i + 1), true
}

func (s *jsonScanner) scalar(i int) (int, bool) {
	switch c := s.at(i); {
	case c == '"':
		return s.quoted(i)
	case c == '-' || '0' <= c && c <= '9':
		return s.number(i)
	case c == 't':
		return s.literal(i, "true")
	case c == 'f':
		return s.literal(i, "false")
	case c == 'n':
		return s.literal(i, "null")
	}
	return 0, false
}

func (s *jsonScanner) literal(i int, word string) (int, bool) {
	end := i + len(word)
	return end, end <= len(s.data) && string(s.data[i:end]) == word
}

const (
	everyByte = 0x0101010101010101
	topBits   = 0x8080808080808080
)

// quoted returns the end of the string whose opening quote is at i.
func (s *jsonScanner) quoted(i int) (int, bool) {
	b, high := s.data, uint64(0)
	for i++; ; {
		for start := i; i+8 <= len(b); { // until one of eight bytes is a quote, a backslash or a control character
			w := binary.LittleEndian.Uint64(b[i:])
			quote, slash := w^'"'*everyByte, w^'\\'*everyByte
			found := ((quote-everyByte)&^quote | (slash-everyByte)&^slash | (w-' '*everyByte)&^w) & topBits
			if found != 0 {
				n := bits.TrailingZeros64(found) / 8
				high |= w & (1<<(8*n) - 1) // the bytes before it
				i += n
				break
			}
			high |= w
			if i += 8; i-start == longStringBytes {
				i += plainBytes(b[i:])
			}
		}
		switch c := s.at(i); {
		case c == '"':
			if high&topBits != 0 {
				s.high |= 0x80
			}
			return i + 1, true
		case c == '\\':
			n := s.escape(i)
			if n == 0 {
				return 0, false
			}
			i += n
		case c < ' ':
			return 0, false
		default:
			s.high |= c
			i++
		}
	}
}

// longStringBytes is the number of plain bytes after which a string is read in larger steps.
const longStringBytes = 32

// plainBytes returns a number of bytes at the start of b that are ASCII and need no check in a string.
func plainBytes(b []byte) (n int) {
	special := func(b []byte) uint64 {
		w := binary.LittleEndian.Uint64(b)
		return (w ^ '"'*everyByte - everyByte) | (w ^ '\\'*everyByte - everyByte) | (w - ' '*everyByte) | w
	}
	for ; len(b) >= 32; b, n = b[32:], n+32 {
		if (special(b)|special(b[8:])|special(b[16:])|special(b[24:]))&topBits != 0 {
			break
		}
	}
	return n
}

// escape returns the length of the escape sequence at i, or 0 if it is invalid.
func (s *jsonScanner) escape(i int) int {
	switch s.at(i + 1) {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return 2
	case 'u':
		for k := i + 2; k < i+6; k++ {
			c := s.at(k)
			if s.controlDigits {
				c |= 0x20
			}
			if !('0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F') {
				return 0
			}
		}
		return 6
	}
	return 0
}

func (s *jsonScanner) number(i int) (int, bool) {
	if s.at(i) == '-' {
		i++
	}
	switch c := s.at(i); {
	case c == '0':
		i++
	case '1' <= c && c <= '9':
		i = s.digits(i)
	default:
		return 0, false
	}
	if s.at(i) == '.' {
		after := s.digits(i + 1)
		if after == i+1 {
			return 0, false
		}
		i = after
	}
	if s.at(i)|0x20 == 'e' {
		i++
		if c := s.at(i); c == '+' || c == '-' {
			i++
		}
		after := s.digits(i)
		if after == i {
			return 0, false
		}
		i = after
	}
	return i, true
}

func (s *jsonScanner) digits(i int) int {
	for i < len(s.data) && '0' <= s.data[i] && s.data[i] <= '9' {
		i++
	}
	return i
}

// nesting stores for each open container whether it is an object, with one bit per level.
type nesting struct {
	depth, max int
	low        uint64
	high       []uint64
}

func (n *nesting) word() *uint64 {
	at := n.depth - 1
	if at < 64 {
		return &n.low
	}
	if at/64 > len(n.high) {
		n.high = append(n.high, 0)
	}
	return &n.high[at/64-1]
}

func (n *nesting) push(object bool) bool {
	if n.depth == n.max {
		return false
	}
	n.depth++
	w, bit := n.word(), uint64(1)<<((n.depth-1)%64)
	*w &^= bit
	if object {
		*w |= bit
	}
	return true
}

func (n *nesting) pop() { n.depth-- }

func (n *nesting) object() bool { return *n.word()>>((n.depth-1)%64)&1 == 1 }
