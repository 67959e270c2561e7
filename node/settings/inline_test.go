package settings

import (
	"strings"
	"testing"
)

func TestServeInlinesMessagesOnlyOnRequest(t *testing.T) {
	for environ, want := range map[string]bool{
		"":                              false,
		"DS_HTTP__INLINE_MESSAGES=true": true,
	} {
		if l, err := loadServe(t, nil, strings.Fields(environ)); err != nil || l.HTTP.InlineMessages != want {
			t.Errorf("%q: got %v and error %v, want %v", environ, l.HTTP.InlineMessages, err, want)
		}
	}
}
