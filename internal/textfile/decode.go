package textfile

import (
	"bytes"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Mark is the byte order mark in UTF-8.
const Mark = "\uFEFF"

// lineEnds also removes the mark that remains at the start of a line when files are joined.
var lineEnds = strings.NewReplacer("\r\n"+Mark, "\n", "\n"+Mark, "\n", "\r\n", "\n", "\r", "\n")

// Read returns the content of a file as Decode does.
func Read(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	return Decode(content), err
}

// Decode is NewReader for a whole file. It also ends each line with \n.
func Decode(content []byte) []byte {
	text, _ := io.ReadAll(NewReader(bytes.NewReader(content))) // Memory has no read errors.
	return []byte(lineEnds.Replace(strings.TrimPrefix(string(text), Mark)))
}

// NewReader removes a byte order mark, and converts the UTF-16 that it announces to UTF-8. All other input stays as it
// is, so a parser can refuse invalid UTF-8, and a position in plain UTF-8 is also the position in the input.
func NewReader(in io.Reader) io.Reader {
	return transform.NewReader(in, undelayed{unicode.BOMOverride(transform.Nop)})
}

// undelayed passes on a first line of one character, after which BOMOverride would wait for a third byte from a pipe.
type undelayed struct{ transform.Transformer }

func (u undelayed) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	return u.Transformer.Transform(dst, src, atEOF || len(src) == 2 && src[0] < utf8.RuneSelf && src[1] == '\n')
}

// HasMark reports whether content begins with the byte order mark of UTF-8 or UTF-16.
func HasMark(content []byte) bool {
	return bytes.HasPrefix(content, []byte(Mark)) || bytes.HasPrefix(content, []byte("\xff\xfe")) ||
		bytes.HasPrefix(content, []byte("\xfe\xff"))
}
