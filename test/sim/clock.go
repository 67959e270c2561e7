package sim

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"time"
)

// Clock is the clock of a node. It can differ from the true time.
type Clock struct {
	skew atomic.Int64
	held atomic.Pointer[chan struct{}] // closed by the function that Hold returned; nil: not held
}

// Now returns the time of this clock.
func (c *Clock) Now() time.Time { return time.Now().Add(c.Skew()) }

// Skew returns how far the clock is ahead.
func (c *Clock) Skew() time.Duration { return time.Duration(c.skew.Load()) }

// Set changes how far the clock is ahead of the true time. A negative skew sets it back.
func (c *Clock) Set(skew time.Duration) { c.skew.Store(int64(skew)) }

// Hold stops the next goroutine that reads the clock for an entry of the Raft log, as if it got no processor. It
// continues when release is called.
func (c *Clock) Hold() (release func()) {
	held := make(chan struct{})
	c.held.Store(&held)
	return func() {
		c.held.Store(nil)
		close(held)
	}
}

// forEntries returns the time after the end of Hold.
func (c *Clock) forEntries() time.Time {
	if held := c.held.Load(); held != nil && proposes() {
		<-*held
	}
	return c.Now()
}

// proposes reports whether the calling goroutine is about to store an entry.
func proposes() bool {
	var callers [16]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	for {
		f, more := frames.Next()
		if strings.HasSuffix(f.Function, ".(*entryWriter).send") || !more {
			return more
		}
	}
}

// wrongSkew is the error of a clock that would end all lifetimes.
const wrongSkew = 24 * time.Hour

// clockFault is one wrong clock in a cluster.
type clockFault struct {
	name     string
	skew     time.Duration
	restarts bool // all nodes start again, the one with the wrong clock first
	oneDown  bool // another node does not run
}

var clockFaults = []clockFault{
	{"fast at the start", wrongSkew, true, false},
	{"fast at the start with a node down", wrongSkew, true, true},
	{"jump ahead", wrongSkew, false, false},
	{"jump ahead with a node down", wrongSkew, false, true},
	{"slow at the start", -wrongSkew, true, false},
	{"slow at the start with a node down", -wrongSkew, true, true},
	{"jump back with a node down", -wrongSkew, false, true},
}

// wrongClock makes a node with a wrong clock the leader. No lifetime and no retention may end early,
// neither of streams that exist before nor of those that this leader creates.
func (t *trials) wrongClock(id string, f clockFault) {
	c, clock := t.cluster, t.cluster.Clock(id)
	right, others := clock.Skew(), c.Others(id)
	names := t.createMortal(f.name, "before", c.Node(id))
	if f.oneDown {
		c.Crash(others[0])
	}
	clock.Set(right + f.skew)
	if f.restarts {
		c.Crash(c.IDs...)
		c.Start(id)
		time.Sleep(2 * time.Second)
		for i, other := range others {
			if i > 0 || !f.oneDown {
				c.Start(other)
			}
		}
	}
	if !c.Eventually(func() bool {
		_ = c.Node(id).Cluster.Transfer(context.Background(), id) // The result is checked below.
		return c.WaitLeader().ID == id
	}) {
		t.history.Errorf("clock %s: %s has not become the leader", f.name, id)
	}
	names = append(names, t.createMortal(f.name, "during", c.Node(id))...)
	time.Sleep(2 * time.Second)
	clock.Set(right)
	if f.oneDown {
		c.Start(others[0])
	}
	c.WaitReady()
	time.Sleep(2 * time.Second)
	for _, name := range names {
		if r := t.expect("clock "+f.name, c.Node(id), "GET", name+"?offset=-1", nil, "", 200); string(r.Body) != "x" {
			t.history.Errorf("clock %s: %s has lost its data", f.name, name)
		}
		t.expect("clock "+f.name, c.Node(id), "DELETE", name, nil, "", 204)
	}
}

// createMortal creates a stream for each way in which time removes data, and returns their names.
func (t *trials) createMortal(trial, prefix string, n *Node) (names []string) {
	for _, h := range [][2]string{
		{"Stream-TTL", "50"}, {"Stream-Retention-Age", "50"},
		{"Stream-Expires-At", time.Now().Add(2 * time.Minute).UTC().Format(time.RFC3339)},
	} {
		name := fmt.Sprintf("trial-clock-%s-%s", prefix, h[0])
		t.expect("clock "+trial, n, "PUT", name, Headers{"Content-Type": "text/plain", h[0]: h[1]}, "x", 201)
		names = append(names, name)
	}
	return names
}
