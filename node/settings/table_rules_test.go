package settings

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/httpapi"
)

func loadRules(t *testing.T, content string) (Loaded, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "mainstem.toml")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return loadServe(t, []string{"--config=" + file}, nil)
}

func TestRulesSurviveConfigShow(t *testing.T) {
	want := []httpapi.StreamRule{{Pattern: "runs/wakes"}, {Pattern: "runs/**", TTL: 24 * time.Hour, TTLAfterClose: 30 * time.Minute,
		RetentionBytes: 1 << 20, RetentionAge: 7 * 24 * time.Hour, CreateOnAppend: true, WaitForCreation: true}}
	content := `[[streams.rules]]
pattern = "runs/wakes"
[[streams.rules]]
pattern = "runs/**"
ttl = "24h"
ttl_after_close = "30m"
retention_bytes = "1MiB"
retention_age = "1w"
create_on_append = true
wait_for_creation = true
`
	for range 2 {
		l, err := loadRules(t, content)
		if err != nil || !slices.Equal(l.HTTP.Rules, want) || len(l.ruleNotes()) > 0 {
			t.Fatalf("got %+v, %v, notes %q; want %+v", l.HTTP.Rules, err, l.Notes, want)
		}
		var shown strings.Builder
		if err := l.WriteTOML(&shown, true); err != nil {
			t.Fatal(err)
		}
		content = shown.String()
	}
}

func TestRulesThatNeverApplyGetANote(t *testing.T) {
	for rules, want := range map[string]string{
		`{pattern = "runs/**"}, {pattern = "a"}, {pattern = "runs/*/log"}`: `rule 3 ("runs/*/log") never applies, because rule 1`,
		`{pattern = "/v1/stream/runs/**"}`:                                 "looks like a path",
		`{pattern = "users/{sub}/**"}`:                                     "only in grants",
		`{pattern = "runs/[0-9]"}`:                                         "only * and ** are wildcards",
		`{pattern = "runs/"}`:                                              "add **",
		`{pattern = "runs "}`:                                              "space",
	} {
		l, err := loadRules(t, "streams.rules = ["+rules+"]")
		if err != nil || !strings.Contains(strings.Join(l.Notes, "\n"), want) {
			t.Errorf("%s: got %q, %v; want %q", rules, l.Notes, err, want)
		}
	}
}

func TestInvalidRulesAreRejected(t *testing.T) {
	for rules, want := range map[string]string{
		`{pattern = "run*"}`:                     "whole segments",
		`{pattern = "a", ttl = "1500ms"}`:        "whole number of seconds",
		`{pattern = "a", ttl = 60}`:              "ttl: 60 has the wrong type",
		strings.Repeat(`{pattern = "a"},`, 1001): "more than 1000 rules",
	} {
		_, err := loadRules(t, "streams.rules = ["+rules+"]")
		wantError(t, err, rulesKey, want)
	}
}
