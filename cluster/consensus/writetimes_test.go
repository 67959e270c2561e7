package consensus

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/conditions"
)

func TestWriteTimes(t *testing.T) {
	const fast, slow, tooSlow = time.Millisecond, 30 * time.Millisecond, 500 * time.Millisecond
	writes := func(n int, took time.Duration) []time.Duration { return slices.Repeat([]time.Duration{took}, n) }
	tests := map[string]struct {
		writes   []time.Duration
		idle     time.Duration
		expected time.Duration
		severity conditions.Severity
	}{
		"no write":             {},
		"fast":                 {writes(200, fast), 0, fast, ""},
		"one slow write":       {append(writes(200, fast), tooSlow), 0, tooSlow, ""},
		"one, long ago":        {append(writes(200, fast), tooSlow), time.Minute, fast, ""},
		"a few at the start":   {writes(4, tooSlow), 0, tooSlow, ""},
		"has become too slow":  {append(writes(200, fast), writes(5, tooSlow)...), time.Minute, tooSlow, conditions.Critical},
		"slow":                 {writes(130, slow), 0, slow, conditions.Advice},
		"slow, few writes":     {writes(99, slow), 0, slow, conditions.Notice},
		"one busy moment":      {append(writes(2000, fast), writes(9, slow)...), 0, slow, conditions.Notice},
		"often slow":           {slices.Repeat(append(writes(1, tooSlow), writes(2, fast)...), 50), 0, fast, conditions.Advice},
		"a starved machine":    {slices.Repeat(append(writes(1, tooSlow), writes(9, fast)...), 15), 0, fast, ""},
		"recovered":            {append(writes(20, tooSlow), writes(5, fast)...), 0, fast, ""},
		"no write for a while": {writes(200, tooSlow), 6 * time.Minute, 0, ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var w writeTimes
				for _, took := range tt.writes {
					w.add(stableSyncs*took, stableSyncs)
				}
				time.Sleep(tt.idle)
				var severity conditions.Severity
				for _, f := range w.faults() {
					if severity = f.Severity; severity == "" {
						severity = conditions.SlowDisk.Severity
					}
				}
				if got := w.expected(); got != tt.expected || severity != tt.severity {
					t.Fatalf("got %v and %q, want %v and %q", got, severity, tt.expected, tt.severity)
				}
			})
		})
	}
}
