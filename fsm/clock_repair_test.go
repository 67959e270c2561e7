package fsm_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const (
	oneMinute stream.Time = 60_000
	oneHour               = 60 * oneMinute
	oneDay                = 24 * oneHour
)

// followRewinds runs one round of a Rescheduler at the current time of the node.
func (n *node) followRewinds() {
	ctx, cancel := context.WithTimeout(n.t.Context(), 1500*time.Millisecond)
	defer cancel()
	var mu sync.Mutex
	fsm.Rescheduler{Machine: n.Machine, Now: func() time.Time { return time.UnixMilli(int64(n.now)) },
		Submit: func(_ context.Context, c ...stream.Command) error {
			mu.Lock()
			defer mu.Unlock()
			n.apply(c...)
			return nil
		}}.Run(ctx)
}

// sweepAt sweeps for one second at a time of the log.
func (n *node) sweepAt(now stream.Time) {
	n.now = now
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Second)
	defer cancel()
	var mu sync.Mutex
	n.Sweep(ctx, sweepEvery, func() time.Time { return time.UnixMilli(int64(now)) },
		func(_ context.Context, c ...stream.Command) error {
			mu.Lock()
			defer mu.Unlock()
			n.apply(c...)
			return nil
		})
}

// wantContents compares the data of streams. "gone" stands for a stream that does not exist.
func (n *node) wantContents(want map[stream.Name]string) {
	n.t.Helper()
	for name, text := range want {
		got := "gone"
		if _, exists, _ := n.Info(name); exists {
			_, got = n.readAll(name, 1<<20)
		}
		if got != text {
			n.t.Fatalf("%s after %d minutes: got %q, want %q", name, (n.now-epoch)/oneMinute, got, text)
		}
	}
}

func retainedForAnHour(name stream.Name, text string) stream.Create {
	c := create(name, text)
	c.Retention.Age = 3600
	return c
}

func TestLifetimesEndOnTimeAfterTheLogWasAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.now = epoch + 365*oneDay
		for i := range 300 { // more than one page
			n.must(withTTL(t, stream.Name(fmt.Sprintf("ttl-%03d", i)), "3600"))
		}
		n.must(retainedForAnHour("events", "a"))
		n.now = epoch
		n.must(stream.RepairClock{})
		n.followRewinds()
		n.now = epoch + 30*oneMinute
		n.must(add("events", "b"))

		n.sweepAt(epoch + oneHour - 1)
		if got := len(n.allNames()); got != 301 {
			t.Fatalf("got %d streams before the end of the TTL, want 301", got)
		}
		n.wantContents(map[stream.Name]string{"events": "ab"})
		n.sweepAt(epoch + oneHour)
		n.wantContents(map[stream.Name]string{"ttl-000": "gone", "ttl-299": "gone", "events": "b"})
		n.sweepAt(epoch + 90*oneMinute)
		n.wantContents(map[stream.Name]string{"events": ""})
	})
}

func (n *node) allNames() (names []stream.Name) {
	err := n.List("", "", func(name stream.Name, _ *stream.State) bool {
		names = append(names, name)
		return true
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return names
}

func TestNothingExpiresEarlyAfterTheClockWasBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		session := func(name stream.Name) stream.Create {
			c := create(name, "x")
			c.Lifetime = ttl(t, "3600")
			return c
		}
		n.must(session("old session"))
		n.must(retainedForAnHour("old events", "a"))
		n.now = epoch - oneDay
		n.must(stream.RepairClock{})
		n.followRewinds()
		n.must(session("new session"))
		n.must(retainedForAnHour("new events", "b"))
		n.must(add("old events", "b"))

		n.sweepAt(epoch + oneHour - 1) // The clock is right again.
		n.wantContents(map[stream.Name]string{"old session": "x", "new session": "x", "old events": "ab", "new events": "b"})
		n.sweepAt(epoch + oneHour)
		n.wantContents(map[stream.Name]string{"old session": "gone", "new session": "gone", "old events": "", "new events": ""})
	})
}

func TestCompactionContinuesAfterTheLogWasAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.now = epoch + 365*oneDay
		n.must(stream.Create{Name: "s", ContentType: "application/json", Compact: true})
		n.must(addJSON("s", `{"type":"t","key":"k","headers":{"operation":"delete"}}`))
		n.must(stream.Compact{Name: "s", DeleteRetention: oneHour})
		n.must(addJSON("s", `{"type":"t","key":"l","value":1,"headers":{"operation":"insert"}}`))
		n.now = epoch
		n.must(stream.RepairClock{})
		n.followRewinds()
		if s, _ := n.engine.Stream("s"); s.Compaction.DueAt > epoch+oneHour {
			t.Fatalf("the next step is due after %d minutes", (s.Compaction.DueAt-epoch)/oneMinute)
		}
		n.now = epoch + oneHour
		for range 2 {
			n.must(stream.Compact{Name: "s", MinAge: oneHour, DeleteRetention: oneHour})
		}
		if s, _ := n.engine.Stream("s"); s.Compaction.End != s.End || s.Compaction.DeletesRemovedTo == 0 {
			t.Fatalf("got %+v, want all messages compacted and the delete message removed", s.Compaction)
		}
	})
}

func TestALeaseOfASubscriptionEndsAfterTheLogWasAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.now = epoch + oneDay
		n.subscribe("s", subs.Config{Kind: subs.PullWake, Pattern: "e/*", WakeStream: "wakes", LeaseTTL: time.Minute})
		n.must(create("e/a", "x"))
		if _, rej := n.decide(subs.Claim{ID: "s", Worker: "one", WakeID: "w"}); rej != nil {
			t.Fatal(rej)
		}
		n.now = epoch
		n.must(stream.RepairClock{})
		n.followRewinds()
		if at, _ := n.NextTaskTime(); at != epoch+oneMinute {
			t.Fatalf("the lease ends after %d ms, want one minute", at-epoch)
		}
	})
}

func TestASecondRewindChangesNothing(t *testing.T) {
	n := newNode(t)
	n.must(create("a", "x"))
	for _, n.now = range []stream.Time{epoch - oneDay, epoch - oneDay - 5} {
		n.must(stream.RepairClock{})
	}
	want := stream.ClockRepairs{From: epoch, To: epoch - oneDay}
	if g := n.engine.Globals(); g.ClockRepairs != want || g.Now != want.To {
		t.Fatalf("got %+v, want %+v", g, want)
	}
}

func TestNothingExpiresEarlyOrNeverAfterSeveralRewinds(t *testing.T) {
	const stale = epoch - oneDay
	for name, c := range map[string]struct {
		wasAhead bool
		boots    []stream.Time // the clock at each start; the node then runs for five minutes
	}{
		"the same stale clock twice": {false, []stream.Time{stale, stale}},
		"a later stale clock":        {false, []stream.Time{stale, stale + oneMinute}},
		"an earlier stale clock":     {false, []stream.Time{stale, stale - oneDay}},
		"once after a fast clock":    {true, []stream.Time{stale}},
		"often after a fast clock":   {true, []stream.Time{stale, stale, stale - oneHour, stale, stale, stale, stale, stale}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				if c.wasAhead {
					n.now = epoch + 365*oneDay
					n.must(create("other", "x"))
					n.now = epoch
					n.must(stream.RepairClock{})
				}
				session := create("session", "x")
				session.Lifetime = ttl(t, "3600")
				n.must(session)
				for _, n.now = range c.boots {
					n.must(stream.RepairClock{})
					n.followRewinds()
					n.now += 5 * oneMinute
					n.must(stream.Probe{})
				}
				n.sweepAt(epoch + oneHour - 1) // The clock is right again.
				n.wantContents(map[stream.Name]string{"session": "x"})
				n.sweepAt(epoch + oneHour)
				n.wantContents(map[stream.Name]string{"session": "gone"})
			})
		})
	}
}
