package body

import "bytes"

// HasMoreValues reports whether the arrays and objects of a JSON text have more than n commas between their values. Call it before
// a decoder, which needs a hundred times the size of a list of tiny values. It allocates nothing, and accepts invalid text.
func HasMoreValues(text []byte, n int) bool {
	if bytes.Count(text, []byte{','}) <= n {
		return false
	}
	isInString := false
	for i := 0; i < len(text) && n >= 0; i++ {
		switch c := text[i]; {
		case c == '"':
			isInString = !isInString
		case c == '\\':
			i++
		case c == ',' && !isInString:
			n--
		}
	}
	return n < 0
}
