package textfile

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestExplainDecoderNamesTheCause(t *testing.T) {
	for text, want := range map[string]string{
		`[1,]`:       trailingComma,
		"[1 ,\n]":    trailingComma,
		`[1,`:        incomplete,
		`[1,{"a":`:   incomplete,
		`[1, “a”]`:   "typographic quotation",
		`[1, // no`:  "comments",
		`{"name":,}`: "invalid character ','",
		`{"name",}`:  "invalid character ','",
	} {
		d := json.NewDecoder(strings.NewReader(text))
		var err error
		for err == nil {
			_, err = d.Token()
		}
		if got := ExplainDecoder(err, d).Error(); !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
