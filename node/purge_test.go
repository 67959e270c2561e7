package node

import (
	"testing"
	"time"
)

// A client that may delete one folder can request purges without end.
func TestRepeatedPurgesLeaveTheNodeItsTime(t *testing.T) {
	const period = 100 * time.Hour
	for name, run := range map[string]purgeRun{
		"short":  {took: 100 * time.Millisecond, compacted: 10 * time.Millisecond},
		"long":   {took: time.Hour, compacted: time.Hour},
		"failed": {took: time.Hour, compacted: time.Hour, failed: true},
	} {
		pacer, runs := newPurgePacer(), time.Duration(0)
		for at := time.Duration(0); at < period; runs++ {
			at += run.took
			at += pacer.pauseAfter(run, time.Unix(0, int64(at)))
		}
		if runs*run.compacted > period/5 || runs > period/purgeSpacing+purgeBurst+1 {
			t.Errorf("%s purges: %d runs in %v", name, runs, period)
		}
	}
}

func TestRarePurgesAreNotDelayed(t *testing.T) {
	pacer, now := newPurgePacer(), time.Unix(0, 0)
	for range purgeBurst {
		if got := pacer.pauseAfter(purgeRun{took: time.Millisecond}, now); got != purgeInterval {
			t.Fatalf("got a pause of %v after a short purge", got)
		}
	}
	if got := pacer.pauseAfter(purgeRun{took: 5 * time.Hour}, now); got != purgePauseMax {
		t.Errorf("got a pause of %v after a purge that has waited for a backup", got)
	}
}
