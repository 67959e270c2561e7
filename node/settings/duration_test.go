package settings

import (
	"testing"
	"time"
)

func TestShortUnits(t *testing.T) {
	for text, want := range map[string]time.Duration{"1d": 24 * time.Hour, "1.5d": 36 * time.Hour,
		"1d12h": 36 * time.Hour, "-2s": -2 * time.Second, "1w": 168 * time.Hour, "1w1d": 192 * time.Hour,
		"30S": 30 * time.Second, "5 min": 5 * time.Minute, "2 Days 1h": 49 * time.Hour, "1M": 0, "1 month": 0, "500": 0,
		"": 0, "d": 0, "1d1": 0, "1d-1h": 0, "1d1d": 0, "1..d": 0, "106752d": 0, "106751d24h": 0} {
		if got, err := ParseDuration(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: got %s, %v, want %s", text, got, err, want)
		}
	}
}

func TestZeroDaysAreZero(t *testing.T) {
	d := time.Hour
	if err := durationOrZero(&d).set("0d"); err != nil || d != 0 {
		t.Fatalf("got %s, %v, want 0s", d, err)
	}
}
