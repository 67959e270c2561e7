package textfile_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/pelletier/go-toml/v2"

	"mainstem/internal/textfile"
	"mainstem/internal/textfile/textfiletest"
)

func TestVariantsGiveTheCleanText(t *testing.T) {
	const text = "a = Zoë 🙂\n\nb\n"
	tidy := strings.NewReplacer(" \n", "\n", "\r\n", "\n")
	for name, content := range textfiletest.Variants(text) {
		slow, err := io.ReadAll(iotest.OneByteReader(textfile.NewReader(iotest.OneByteReader(strings.NewReader(content)))))
		for _, got := range []string{string(textfile.Decode([]byte(content))), string(slow)} {
			if err != nil || strings.TrimRight(tidy.Replace(got), " \n")+"\n" != text {
				t.Fatalf("%s: got %q, %v, want %q", name, got, err, text)
			}
		}
	}
	for content, want := range map[string]string{
		"": "", "1": "1", "a\r\nb\rc\r": "a\nb\nc\n", "\uFEFFa\r\n\uFEFFb": "a\nb", "a\uFEFFb": "a\uFEFFb",
		"Zo\xeb": "Zo\xeb", "\xff\xfea\x00b": "a\uFFFD", "\uFEFFZo\xeb": "Zo\xeb", "\xff\xfe": "",
	} {
		if got := string(textfile.Decode([]byte(content))); got != want {
			t.Errorf("%q: got %q, want %q", content, got, want)
		}
	}
}

// blocked fails the test if it is read, as a pipe without more data would block.
type blocked struct{ t *testing.T }

func (b blocked) Read([]byte) (int, error) {
	b.t.Error("the reader waits for more input")
	return 0, io.EOF
}

func TestReaderDoesNotWaitAfterALine(t *testing.T) {
	for _, content := range []string{"1\n", "\uFEFF1\n", "\xff\xfe1\x00\n\x00"} {
		got := make([]byte, 2)
		_, err := io.ReadFull(textfile.NewReader(io.MultiReader(strings.NewReader(content), blocked{t})), got)
		if err != nil || string(got) != "1\n" {
			t.Errorf("%q: got %q, %v", content, got, err)
		}
	}
}

func TestReaderReturnsErrors(t *testing.T) {
	for _, content := range []string{"", "a", "\xff\xfea\x00"} {
		in := io.MultiReader(strings.NewReader(content), iotest.ErrReader(io.ErrClosedPipe))
		if _, err := io.ReadAll(textfile.NewReader(in)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("%q: got %v", content, err)
		}
	}
}

func TestErrorsNameTheCauseAndNoSecret(t *testing.T) {
	ofTOML := func(text []byte) error { return textfile.ExplainTOML(toml.Unmarshal(text, new(any)), "f", text) }
	ofAny := func(text []byte) error { return textfile.Explain(errors.New("invalid"), text) }
	ofPEM := func(text []byte) error { return textfile.ExplainPEM(errors.New("invalid"), text) }
	ofSecret := func(text []byte) error { return errors.New(textfile.SecretWarning(text)) }
	for _, c := range []struct {
		check      func([]byte) error
		text, want string
	}{
		{ofTOML, "a = True\n", "true or false in small letters"},
		{ofTOML, "a = x7777\n", "a text in quotation marks"},
		{ofTOML, `a = "C:\Users\7777"`, "for a backslash"},
		{ofTOML, `{\rtf1\ansi 7777}`, "rich text"},
		{textfile.CheckJSON, `{\rtf1\ansi 7777}`, "rich text"},
		{ofPEM, `{\rtf1\ansi 7777}`, "rich text"},
		{ofPEM, "-----BEGIN PRIVATE KEY----- 7777 -----END PRIVATE KEY-----\n", "on lines of their own"},
		{textfile.CheckSecrets, `{\rtf1\ansi 7777}`, "rich text"},
		{textfile.CheckSecrets, "7777\x00", "a null byte"},
		{ofTOML, "a = 1\nb = “7777”\n", "f:2:5: found a typographic quotation mark (U+201C)"},
		{ofTOML, "b = \"7777”\n", "a typographic quotation mark (U+201D)"},
		{ofTOML, "a = 1\nb\u00a0= 7777\n", "f:2:2: found a no-break space"},
		{ofTOML, "# Zo\xeb\n", "a byte that is not UTF-8"},
		{ofTOML, "a = 1\nb\x00 \x00=\x00", "a null byte"},
		{ofTOML, "a = 77777777777777777777777777777777\n", "f:1:5: "},
		{ofTOML, "a = 7777e77777777\n", "f:1:5: "},
		{ofTOML, "a = 7777abcdef\n", "f:1:"},
		{ofTOML, "a = 0x77777777777777777777777777777777\n", "f:1:"},
		{textfile.CheckJSON, "{\n\"ë\":\u200b7777}", "line 2, column 5: found a zero-width space"},
		{textfile.CheckJSON, "[\"7777\xeb\"]", "line 1, column 7: found a byte that is not UTF-8"},
		{textfile.CheckJSON, "[–7777]", "found a typographic dash"},
		{textfile.CheckJSON, "[7777,\n]", "line 2, column 1: invalid character ']'"},
		{textfile.CheckJSON, "[7777\n", "line 1, column 6: the JSON is incomplete"},
		{textfile.CheckJSON, "\n", "empty"},
		{ofAny, "7777\u00ad\n", "invalid; it contains a soft hyphen"},
		{ofAny, "7777\n7777\u2003", "invalid; line 2 contains a typographic space"},
		{ofSecret, "a\n\"7777\"\n", "line 2 includes its quotation marks"},
		{ofSecret, "# 7777\n", "cannot have comments"},
		{ofSecret, "7777\u200e\n", "an invisible character (U+200E)"},
	} {
		if err := c.check([]byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) ||
			strings.Contains(err.Error(), "7777") {
			t.Errorf("%q: got %v, want %q", c.text, err, c.want)
		}
	}
	if err := textfile.CheckJSON([]byte(`["“Zoë”"]`)); err != nil {
		t.Errorf("valid JSON: %v", err)
	}
}
