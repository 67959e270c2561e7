package stream

import (
	"strings"
	"testing"
	"time"
)

func TestTimesAreAcceptedAsPeopleAndProgramsWriteThem(t *testing.T) {
	for text, want := range map[string]string{
		"1985-04-12T23:20:50.52Z":      "1985-04-12T23:20:50.52Z",
		"1937-01-01T12:00:27.87+00:20": "1937-01-01T11:40:27.87Z",
		"1990-12-31T23:59:60Z":         "1991-01-01T00:00:00Z",
		"1990-12-31T15:59:60.5-08:00":  "1991-01-01T00:00:00Z",
		"2030-01-31t12:00:00z":         "2030-01-31T12:00:00Z",
		"2030-01-31 12:00:00+01:00":    "2030-01-31T11:00:00Z",
		"2030-01-31 12:00:00.5+01":     "2030-01-31T11:00:00.5Z",
		"2030-01-31 12:00:00 +0130":    "2030-01-31T10:30:00Z",
		"2030-01-31T12:00:00,25+00:00": "2030-01-31T12:00:00.25Z",
		"2030-01-31 12:00 UTC":         "2030-01-31T12:00:00Z",
		"2030-01-31":                   "2030-01-31T00:00:00Z",
	} {
		at, ok := ParseTime(text)
		if got := at.UTC().Format(time.RFC3339Nano); !ok || got != want {
			t.Errorf("%s: got %s, %v; want %s", text, got, ok, want)
		}
		for _, inQuery := range []string{text, strings.ReplaceAll(text, "+", " ")} {
			if p, err := ParsePosition("time:" + inQuery); err != nil || p.At != TimeOf(at) {
				t.Errorf("position %s: got %+v, %v", inQuery, p, err)
			}
		}
		// Older nodes check the stored text, and clients parse it, as strict RFC 3339.
		l, err := ParseLifetime(nil, &text)
		stored, strictErr := time.Parse(time.RFC3339, l.ExpiresAtText())
		if err != nil || strictErr != nil || !stored.Equal(at) || !rfc3339Format.MatchString(l.text) || !(Policy{Lifetime: l}).isInRange() {
			t.Errorf("lifetime %s: got %+v, %v", text, l, err)
		}
	}
	for _, text := range []string{
		"2030-01-31T12:00:60Z", "2030-01-31T23:59:61Z", "9999-12-31T23:59:60Z", "2030-02-30", "2030-01-31 12:00", "2030-01-31 12:00:00",
		"2030-01-31Z", "2030-1-31",
	} {
		if p, err := ParsePosition("time:" + text); err == nil {
			t.Errorf("%s is accepted as %+v", text, p)
		}
	}
}

func TestPositionsAcceptTheTimesOfEarlierVersions(t *testing.T) {
	for text, want := range map[string]string{
		"2026-12-26T9:00:00Z":             "2026-12-26T09:00:00Z",
		"2026-12-26t9:00:00,5+01:00":      "2026-12-26T08:00:00.5Z",
		"2026-12-26T09:00:00+24:00":       "2026-12-25T09:00:00Z",
		"2026-12-26T09:00:00-01:60":       "2026-12-26T11:00:00Z",
		"2026-12-26T09:00:00.1000000009Z": "2026-12-26T09:00:00.1Z",
	} {
		at, ok := ParseTime(text)
		if got := at.UTC().Format(time.RFC3339Nano); !ok || got != want {
			t.Errorf("%s: got %s, %v; want %s", text, got, ok, want)
		}
		if p, err := ParsePosition("time:" + strings.ReplaceAll(text, "+", " ")); err != nil || p.At != TimeOf(at) {
			t.Errorf("position %s: got %+v, %v", text, p, err)
		}
	}
}
