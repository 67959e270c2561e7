package textfile

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2"
)

const richText = "rich text (RTF); save it as plain text, in TextEdit with Format > Make Plain Text"

func isRichText(text []byte) bool { return bytes.HasPrefix(text, []byte(`{\rtf1`)) }

// CheckSecrets returns an error unless a decoded file of secrets is plain text or random bytes. No parser would notice
// another format, and the first lines of RTF are the same in all files, so anybody could use them.
func CheckSecrets(text []byte) error {
	switch {
	case isRichText(text):
		return errors.New("the file is " + richText)
	case utf8.Valid(text) && bytes.IndexByte(text, 0) >= 0:
		return errors.New("the file contains " + nameOfFirst([]byte{0}))
	}
	return nil
}

// Unusual names the first invisible or typographic character of text, with the remedy. It returns "" if there
// is none.
func Unusual(text []byte) string {
	for i := range string(text) {
		if name := nameOfFirst(text[i:]); name != "" {
			return name
		}
	}
	return ""
}

func nameOfFirst(text []byte) string {
	c, size := utf8.DecodeRune(text)
	named := func(name, remedy string) string { return fmt.Sprintf("%s (%U); %s", name, c, remedy) }
	switch {
	case size == 0, c == '\n', c == '\r', c == '\t', ' ' <= c && c <= '~':
		return ""
	case c == utf8.RuneError && size == 1:
		return "a byte that is not UTF-8; save the file as UTF-8"
	case c == 0:
		return "a null byte, as in binary data, UTF-32, or UTF-16 without a byte order mark; save the file as UTF-8"
	case c == '\uFEFF':
		return named("a byte order mark", "remove it")
	case c == '\u00A0', c == '\u2007', c == '\u202F':
		return named("a no-break space", "replace it with a plain space, or remove it")
	case c == '\u200B':
		return named("a zero-width space", "remove it")
	case c == '\u00AD':
		return named("a soft hyphen", "remove it")
	case unicode.IsControl(c):
		return named("a control character", "remove it")
	case unicode.IsSpace(c):
		return named("a typographic space", "replace it with a plain space, or remove it")
	case unicode.Is(unicode.Cf, c):
		return named("an invisible character", "remove it")
	case unicode.Is(unicode.Quotation_Mark, c):
		return named("a typographic quotation mark", `replace it with ", or remove it`)
	case unicode.Is(unicode.Dash, c):
		return named("a typographic dash", "replace it with - or --")
	case c == '…':
		return named("an ellipsis", "the text may have been shortened")
	}
	return ""
}

// Explain adds the first unusual character of text to the error of a parser that reports no position. It
// returns nil if err is nil.
func Explain(err error, text []byte) error {
	if err == nil {
		return nil
	}
	if isRichText(text) {
		return fmt.Errorf("%w; the file is %s", err, richText)
	}
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if name := Unusual(line); name != "" && len(bytes.TrimSpace(text)) <= len(line) {
			return fmt.Errorf("%w; it contains %s", err, name)
		} else if name != "" {
			return fmt.Errorf("%w; line %d contains %s", err, number, name)
		}
	}
	return err
}

// ExplainPEM is Explain for a PEM file. Package pem silently skips a block that is damaged or indented.
func ExplainPEM(err error, text []byte) error {
	if block, _ := pem.Decode(text); err != nil && block == nil {
		err = fmt.Errorf("%w; PEM needs BEGIN and END on lines of their own, without indentation or quotes", err)
	}
	return Explain(err, text)
}

// SecretWarning returns a warning about the first line of a file with one secret per line that is probably not
// meant as it is written. It returns "" if there is none.
func SecretWarning(text []byte) string {
	for i, line := range bytes.Split(text, []byte("\n")) {
		line = bytes.TrimSpace(line)
		switch name := Unusual(line); {
		case name != "":
			return fmt.Sprintf("the secret in line %d includes %s", i+1, name)
		case len(line) > 1 && strings.ContainsRune(`"'`, rune(line[0])) && line[len(line)-1] == line[0]:
			return fmt.Sprintf("the secret in line %d includes its quotation marks; remove them", i+1)
		case bytes.HasPrefix(line, []byte("# ")):
			return fmt.Sprintf("line %d is a secret, because the file cannot have comments; remove it", i+1)
		}
	}
	return ""
}

// SyntaxError is an error at a position of a text. Lines and columns begin with 1.
type SyntaxError struct {
	Line, Column int
	Cause        string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Cause)
}

// Incomplete reports whether JSON ends before its value is complete.
func (e *SyntaxError) Incomplete() bool { return e.Cause == incomplete }

// syntaxError returns the error for a parser that has stopped at text[at] with a message.
func syntaxError(text []byte, at int, message string) *SyntaxError {
	at = max(0, min(at, len(text)))
	for back := 1; back < utf8.UTFMax && back <= at; back++ { // The parser can stop inside a character.
		if _, size := utf8.DecodeRune(text[at-back:]); size > back {
			at -= back
			break
		}
	}
	start := bytes.LastIndexByte(text[:at], '\n') + 1
	line, _, _ := bytes.Cut(text[start:], []byte("\n"))
	e := &SyntaxError{bytes.Count(text[:at], []byte("\n")) + 1, utf8.RuneCount(text[start:at]) + 1, message}
	switch name := nameOfFirst(text[at:]); {
	case isRichText(text):
		e.Cause = "the input is " + richText
	case name != "":
		e.Cause = "found " + name
	case Unusual(line) != "":
		e.Cause += "; the line contains " + Unusual(line)
	}
	return e
}

const incomplete = "the JSON is incomplete"

// CheckJSON returns a *SyntaxError unless text is one JSON value in UTF-8.
func CheckJSON(text []byte) error {
	if !json.Valid(text) {
		return explainJSON(text)
	}
	if utf8.Valid(text) {
		return nil
	}
	at := 0
	for {
		c, size := utf8.DecodeRune(text[at:])
		if c == utf8.RuneError && size == 1 {
			return syntaxError(text, at, "")
		}
		at += size
	}
}

func explainJSON(text []byte) error {
	var syntax *json.SyntaxError
	if err := json.Unmarshal(text, new(json.RawMessage)); !errors.As(err, &syntax) {
		return err
	}
	at, message := int(syntax.Offset)-1, syntax.Error()
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return &SyntaxError{1, 1, "the text is empty"}
	case strings.HasPrefix(message, "unexpected end"):
		return syntaxError(text, len(bytes.TrimRight(text, "\r\n")), incomplete)
	}
	return syntaxError(text, at, message)
}

// ExplainStream is Explain for the error of a decoder, which has only the text that it has not consumed.
func ExplainStream(err error, d *json.Decoder) error {
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New(incomplete)
	case errors.As(err, new(*json.SyntaxError)):
		rest, _ := io.ReadAll(d.Buffered()) // Memory has no read errors.
		line, _, _ := bytes.Cut(bytes.TrimLeft(rest, ", \t\r\n"), []byte("\n"))
		return Explain(err, line)
	}
	return err
}

// quotedValue matches the part of the text that an error of package strconv repeats.
var quotedValue = regexp.MustCompile(`: strconv\.\w+: parsing ".*"`)

// ExplainTOML returns the error of package toml for the text of a file, with the path and the position.
func ExplainTOML(err error, path string, text []byte) error {
	message := quotedValue.ReplaceAllString(strings.TrimPrefix(err.Error(), "toml: "), "")
	var syntax *toml.DecodeError
	if !errors.As(err, &syntax) {
		return fmt.Errorf("%s: %s", path, message)
	}
	row, column := syntax.Position()
	at := column - 1
	for _, line := range bytes.SplitAfterN(text, []byte("\n"), row)[:row-1] {
		at += len(line)
	}
	switch {
	case strings.HasSuffix(message, "at start of value"): // The message has the first character, which can be secret.
		message = `expected a value; write a text in quotation marks, and true or false in small letters`
	case strings.HasPrefix(message, "cannot decode TOML "), strings.HasPrefix(message, "cannot store "): // They name types of Go.
		message = `this value has the wrong type; write a text as "a", a list as ["a", "b"], and a number or a date without quotation marks`
	case strings.Contains(message, "escape"):
		message += `; write \\ for a backslash, or put the text in single quotation marks`
	}
	e := syntaxError(text, at, message)
	return fmt.Errorf("%s:%d:%d: %s", path, e.Line, e.Column, e.Cause)
}
