package sim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/test/tiers"
)

// timerGroup has one stream for each timer. The tests reach a late time by setting all clocks.
type timerGroup struct {
	*testing.T
	c      *Cluster
	random *rand.Rand
}

func newTimerGroup(t *testing.T, opts Options) timerGroup {
	opts.Subscriptions = true
	g := timerGroup{t, New(t, opts), rand.New(rand.NewPCG(1, 2))}
	time.Sleep(5 * time.Second) // for the feature level
	g.send("PUT", queuePath, `{"type":"fetch","pattern":"early/*"}`)
	g.send("POST", queuePath+"/patterns", `{"patterns":["*/*"],"exclude":["other/*"],"from":"now"}`)
	return g
}

func (g timerGroup) send(method, target, body string) string {
	r := requestAnyNode(g.c, g.random, method, target, jsonType, body)
	if r.Status >= 300 {
		g.Errorf("%s %s: %v", method, target, r)
	}
	return r.Body
}

// take leases all ready streams, ends the leases with some members, and returns the number of streams.
func (g timerGroup) take(members string) int {
	var got struct {
		Streams []struct {
			Stream string
			Lease  uint64
		}
	}
	if err := json.Unmarshal([]byte(g.send("POST", queuePath+"/fetch", `{"worker":"w","max_streams":1000,"wait_ms":0}`)), &got); err != nil {
		g.Fatal(err)
	}
	var acks []string
	for _, b := range got.Streams {
		acks = append(acks, fmt.Sprintf(`{"stream":%q,"lease":%d,%s}`, b.Stream, b.Lease, members))
	}
	g.send("POST", queuePath+"/fetch", `{"worker":"w","stop":true,"acks":[`+strings.Join(acks, ",")+`]}`)
	return len(acks)
}

func (g timerGroup) set(folder string, count int, delay time.Duration) {
	g.Helper()
	var creations errgroup.Group
	creations.SetLimit(50)
	for i := range count {
		creations.Go(func() error {
			_, err := g.c.Running()[0].Request("PUT", fmt.Sprint(folder, "/", i), jsonType, "[0]")
			return err
		})
	}
	err := creations.Wait()
	if got := g.take(fmt.Sprint(`"next_index":0,"error":"later","retry_after_ms":`, delay.Milliseconds())); err != nil || got != count {
		g.Fatalf("set %d of %d timers: %v", got, count, err)
	}
}

func (g timerGroup) expectFired(when string, want int) {
	g.Helper()
	got := g.take(`"next_index":1`) // After a jump of the clocks, this command wakes the leader.
	time.Sleep(200 * time.Millisecond)
	if got += g.take(`"next_index":1`); got != want {
		g.Fatalf("%s: %d timers have fired, want %d", when, got, want)
	}
}

// travelTo lets the clocks show a time.
func (g timerGroup) travelTo(at time.Time) { setClocks(g.c, time.Until(at)-2*time.Second) }

func (g timerGroup) restart() {
	g.c.Crash(g.c.IDs...)
	for _, id := range g.c.IDs {
		g.c.Start(id)
	}
	g.c.WaitReady()
}

func TestTimersSurviveElectionsWrongClocksAndARestart(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		const many, delay = 300, 20 * time.Hour // more than one command visits; less than wrongSkew
		g := newTimerGroup(t, Options{Dir: dir, Delay: 3 * time.Millisecond})
		due := time.Now().Add(delay)
		g.set("early", many, delay)

		leader := g.c.WaitLeader().ID
		g.c.Crash(leader)
		g.expectFired("after an election", 0)
		g.c.Start(leader)
		g.c.WaitReady()
		leader = g.c.WaitLeader().ID
		g.c.Clock(leader).Set(wrongSkew)
		time.Sleep(5 * time.Second)
		g.expectFired("with a fast leader", 0)
		setClocks(g.c, 0)
		g.restart()
		g.expectFired("after a restart", 0)

		setClocks(g.c, 10*time.Hour)
		g.set("fast", many, time.Hour)
		setClocks(g.c, 0)
		time.Sleep(5 * time.Second)
		repaired := time.Now()
		g.expectFired("after the repair of all clocks", 0)
		g.travelTo(repaired.Add(time.Hour - 20*time.Second))
		g.expectFired("before the end of the repaired waits", 0)
		g.travelTo(repaired.Add(time.Hour + 2*time.Second))
		g.expectFired("at the end of the repaired waits", many)

		g.travelTo(due.Add(-2 * time.Second))
		g.expectFired("just before their time", 0)
		time.Sleep(4 * time.Second)
		g.expectFired("at their time", many)
		g.c.WaitEqual()
	})
}

func TestTimersAndPatternsSurviveARestore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		g := newTimerGroup(t, Options{Dir: dir, OnDisk: true, Nodes: 1})
		g.set("early", 3, time.Minute)
		due := time.Now().Add(time.Minute)
		restoreInPlace(t, g.c, "n1")
		g.c.Start("n1")
		g.c.WaitReady()
		g.send("PUT", queuePath, `{"type":"fetch","pattern":"early/*"}`)
		g.send("PUT", "other/1", "[0]")
		g.send("PUT", "new/1", "[0]")
		g.expectFired("after the restore", 1)

		var got string
		for !strings.Contains(got, "early/") && time.Until(due) > -time.Minute {
			got = g.send("POST", queuePath+"/fetch", `{"worker":"w","max_streams":9,"wait_ms":2000}`)
		}
		if late := time.Since(due); late < -50*time.Millisecond || late > time.Second || strings.Count(got, `"stream"`) != 3 {
			t.Fatalf("got %s, %v after the time", got, late)
		}
	})
}
