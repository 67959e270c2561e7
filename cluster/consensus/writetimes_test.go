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
		"often slow":           {slices.Repeat(append(writes(1, tooSlow), writes(30, fast)...), 5), 0, fast, conditions.Advice},
		"a third is slow":      {slices.Repeat(append(writes(1, slow), writes(2, fast)...), 50), 0, fast, conditions.Advice},
		"stalls, few writes":   {slices.Repeat(append(writes(1, tooSlow), writes(4, fast)...), 5), 0, fast, conditions.Notice},
		"a starved machine":    {slices.Repeat(append(writes(1, 5*slow), writes(9, fast)...), 15), 0, fast, ""},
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

func TestPausesOfTheProcessAreNoStallsOfTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w writeTimes
		stallsWith := func(took time.Duration) bool {
			for range writesKept / 4 {
				w.add(took, 1)
				for range 4 {
					w.add(time.Millisecond, 1)
				}
			}
			return len(w.faults()) > 0
		}
		w.addPause(400 * time.Millisecond)
		w.addPause(200 * time.Millisecond)
		if stallsWith(500 * time.Millisecond) {
			t.Error("the disk is blamed for writes as long as a pause")
		}
		if !stallsWith(2 * time.Second) {
			t.Error("a short pause hides long stalls")
		}
		time.Sleep(writeLife)
		if !stallsWith(500 * time.Millisecond) {
			t.Error("an old pause hides stalls")
		}
	})
}
