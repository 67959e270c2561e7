package settings

import (
	"strings"
	"testing"
)

func TestServeInlinesMessagesOnlyOnRequest(t *testing.T) {
	for environ, want := range map[string]bool{
		"":                              false,
		"MAINSTEM_INLINE_MESSAGES=true": true,
		"MAINSTEM_INLINE_MESSAGES=true DS_HTTP__INLINE_MESSAGES=false": false,
	} {
		if l, err := loadServe(t, nil, strings.Fields(environ)); err != nil || l.HTTP.InlineMessages != want {
			t.Errorf("%q: got %v and error %v, want %v", environ, l.HTTP.InlineMessages, err, want)
		}
	}
}
