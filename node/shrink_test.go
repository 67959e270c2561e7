package node

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
)

func TestNodeShrinksOnlyWhenIdleAndWorthIt(t *testing.T) {
	const mib = 1 << 20
	for name, tc := range map[string]struct {
		earlier, now storedBytes
		shrunk       uint64
		want         bool
	}{
		"idle":           {storedBytes{8 * mib, 3 * mib}, storedBytes{8 * mib, 3 * mib}, 2 * mib, true},
		"appends":        {storedBytes{0, mib}, storedBytes{1, mib}, 0, false},
		"steady runs":    {storedBytes{0, mib}, storedBytes{0, 2 * mib}, 0, false},
		"shrunk before":  {storedBytes{0, 3 * mib}, storedBytes{0, 3 * mib}, 2*mib + 1, false},
		"much data left": {storedBytes{9 * mib, mib}, storedBytes{9 * mib, mib}, 0, false},
	} {
		if got := tc.now.isShrinkDue(tc.earlier, tc.shrunk); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

func TestShrinkYieldsToALoadWithPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var present, begun, running, finished atomic.Uint64
		var isPermitted atomic.Bool
		go shrinker{
			stored:    func() storedBytes { return storedBytes{present.Load(), shrinkBytesMin} },
			canShrink: func(context.Context) bool { return isPermitted.Load() },
			shrink: func(ctx context.Context) error {
				begun.Add(1)
				running.Store(1)
				defer running.Store(0)
				select {
				case <-time.After(time.Minute):
					finished.Add(1)
				case <-ctx.Done():
				}
				return ctx.Err()
			},
			log: slog.New(slog.DiscardHandler),
		}.run(t.Context())
		if time.Sleep(time.Minute + time.Millisecond); begun.Load() > 0 {
			t.Fatal("the node shrinks although it must not")
		}
		isPermitted.Store(true)
		for i := range 100 {
			time.Sleep(15 * time.Second)
			present.Add(1)
			if time.Sleep(time.Second); running.Load() > 0 {
				t.Fatalf("the shrink continues after write %d", i)
			}
		}
		if n := begun.Load(); n == 0 || n > 3 {
			t.Errorf("%d shrinks have begun in 100 pauses", n)
		}
		if time.Sleep(time.Hour); finished.Load() != 1 {
			t.Errorf("%d shrinks have finished after the load, want 1", finished.Load())
		}
	})
}

func TestShrinkKeepsTheLogForMembersThatNeedIt(t *testing.T) {
	for name, tc := range map[string]struct {
		leader           string
		other            cluster.Member
		isDiskFull, want bool
	}{
		"healthy":        {"a", cluster.Member{Voter: true, Reachable: true}, false, true},
		"no leader":      {"", cluster.Member{Voter: true, Reachable: true}, false, false},
		"full disk":      {"a", cluster.Member{Voter: true, Reachable: true}, true, false},
		"voter away":     {"a", cluster.Member{Voter: true}, false, false},
		"voter behind":   {"a", cluster.Member{Voter: true, Reachable: true, Lag: 1}, false, false},
		"new member":     {"a", cluster.Member{}, false, false},
		"replica behind": {"a", cluster.Member{ReadReplica: true, Reachable: true, Lag: 1}, false, false},
		"replica away":   {"a", cluster.Member{ReadReplica: true, Lag: 1}, false, true},
	} {
		status := cluster.Status{Leader: tc.leader, Members: []cluster.Member{{Voter: true, Reachable: true}, tc.other}}
		if got := canShrink(status, tc.isDiskFull); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
