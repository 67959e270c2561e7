// Package textfiletest saves a text in the ways of editors and shells, for the tests of each kind of file.
package textfiletest

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Variants returns files with the same meaning as text, by name. The lines of text end with \n.
func Variants(text string) map[string]string {
	const mark = "\uFEFF"
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"clean":              text,
		"mark":               mark + text,
		"CRLF":               windows,
		"mark and CRLF":      mark + windows,
		"no final newline":   strings.TrimSuffix(text, "\n"),
		"blank lines":        text + "\n  \n",
		"trailing spaces":    strings.ReplaceAll(text, "\n", " \n"),
		"UTF-16":             toUTF16(mark+windows, binary.LittleEndian),
		"UTF-16, big-endian": toUTF16(mark+text, binary.BigEndian),
	}
}

// Unsupported returns files in encodings that no byte order mark of UTF-8 or UTF-16 announces. A program must refuse them.
func Unsupported(text string) map[string]string {
	var utf32 []byte
	for _, c := range "\uFEFF" + text {
		utf32 = binary.LittleEndian.AppendUint32(utf32, uint32(c))
	}
	return map[string]string{"UTF-16 without a mark": toUTF16(text, binary.LittleEndian), "UTF-32": string(utf32)}
}

func toUTF16(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}
