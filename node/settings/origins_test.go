package settings

import (
	"strings"
	"testing"
)

// The entries stay in the list, because an empty list selects the default, which permits all pages.
func TestOriginsThatMatchNothingGetANote(t *testing.T) {
	l, err := loadServe(t, []string{"--cors-origins", "https://*.com,https://*.example.com,https://app-*.example.com"}, nil)
	if err != nil || len(l.HTTP.CORSOrigins) != 3 || len(l.Notes) != 2 ||
		!strings.HasPrefix(l.Notes[0], `http.cors_origins: "https://*.com" matches no page`) {
		t.Fatalf("got %q, notes %q, %v", l.HTTP.CORSOrigins, l.Notes, err)
	}
}
