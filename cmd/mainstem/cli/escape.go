package cli

import (
	"bytes"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// textWriter escapes control characters other than newlines and tabs, so that text from a server cannot control
// the terminal. Each write must consist of complete characters.
type textWriter struct{ out io.Writer }

func (w textWriter) Write(b []byte) (int, error) {
	if _, err := io.WriteString(w.out, escapeControls(string(b), "\n\t")); err != nil {
		return 0, err
	}
	return len(b), nil
}

// escapeControls writes control characters as JSON does, except those in keep. It also replaces invalid UTF-8.
func escapeControls(text, keep string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsControl(r) && !strings.ContainsRune(keep, r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// layoutControl matches the characters that break a line or reorder it, although they are not control characters.
var layoutControl = regexp.MustCompile(`[\x{2028}-\x{202E}\x{2066}-\x{2069}]`)

// cellText escapes text that a client has chosen, so that it stays within its table cell.
func cellText(text string) string {
	return layoutControl.ReplaceAllStringFunc(escapeControls(text, ""), func(c string) string {
		return fmt.Sprintf(`\u%04x`, []rune(c)[0])
	})
}

// dataWriter is textWriter for the data of a stream, whose chunks can end inside a character or after the \r of
// \r\n. Call flush at the end.
type dataWriter struct {
	out  io.Writer
	rest []byte // the end of the last write
}

func (w *dataWriter) Write(b []byte) (int, error) {
	data := append(w.rest, b...)
	end := min(len(bytes.TrimSuffix(data, []byte("\r"))), completeCharacters(data))
	w.rest = bytes.Clone(data[end:])
	if _, err := (textWriter{w.out}).Write(bytes.ReplaceAll(data[:end], []byte("\r\n"), []byte("\n"))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// completeCharacters returns the length of data without an incomplete character of UTF-8 at its end.
func completeCharacters(data []byte) int {
	for i := max(0, len(data)-utf8.UTFMax+1); i < len(data); i++ {
		if utf8.RuneStart(data[i]) && !utf8.FullRune(data[i:]) {
			return i
		}
	}
	return len(data)
}

func (w *dataWriter) flush() error {
	if len(w.rest) == 0 {
		return nil
	}
	_, err := textWriter{w.out}.Write(w.rest)
	return err
}

// nonASCII matches the escapes of characters outside of ASCII.
var nonASCII = regexp.MustCompile(`(%[89A-F][0-9A-F])+`)

// lookalike matches text that can look like another name: a word of Latin and similar letters, an accent without
// a letter, a sign like the slash, and a number next to right-to-left text, which is shown on the same side
// whether it comes before or after it.
var lookalike = regexp.MustCompile(`\p{Latin}[\p{Cyrillic}\p{Greek}]|[\p{Cyrillic}\p{Greek}]\p{Latin}|` +
	`(^|[^\pL\pM])\pM|[\x{2044}\x{2215}\x{2571}\x{29F8}]|[\p{Hebrew}\p{Arabic}]\PL*\pN`)

// nameFor returns the name of a stream as out shows it. Only a terminal gets it decoded, because scripts put
// names into URLs and compare them with those of the server.
func nameFor(out io.Writer, name string) string {
	if isTerminal(out) {
		return displayName(name)
	}
	return escapeControls(name, "")
}

// displayName decodes the characters outside of ASCII in the name of a stream. All commands accept the result
// for the same stream. Escapes such as %2F and %20 remain. So does a whole name that could look like another one,
// because it has an invisible character, a letter and its accent as two characters, or a lookalike.
func displayName(name string) string {
	text := nonASCII.ReplaceAllStringFunc(name, func(escaped string) string {
		text, _ := url.PathUnescape(escaped) // The pattern matches only valid escapes.
		return text
	})
	hidden := func(r rune) bool {
		return !unicode.IsPrint(r) || r == utf8.RuneError || r == brailleBlank ||
			unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
	}
	if strings.ContainsFunc(text, hidden) || !norm.NFKC.IsNormalString(text) || lookalike.MatchString(text) {
		text = name
	}
	return escapeControls(text, "")
}

const brailleBlank = '\u2800'
