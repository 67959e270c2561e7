package e2e

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	freezeTime   = 3 * time.Second
	freezes      = 2
	readInterval = 10 * time.Millisecond
)

var failovers = flag.Int("failovers", 3, "how often TestFailoverTime kills the leader")

// TestFailoverTime kills the leader several times under load and logs the longest time without an
// acknowledgement.
func TestFailoverTime(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	l := startLoad(t, c.URLs())
	var gaps []time.Duration
	for range *failovers {
		time.Sleep(loadTime)
		l.WaitAcks(appendsPerStep)
		killed := c.Leader()
		l.Gap.Reset()
		killed.Kill()
		l.WaitAcks(appendsPerStep)
		gaps = append(gaps, l.Gap.Longest())
		killed.Start()
		killed.WaitReady()
	}
	l.finish()
	l.logSummary(*failovers)
	l.check(c.Nodes)
	c.WaitEqual()
	slices.Sort(gaps)
	t.Logf("longest times without an acknowledgement after %d kills of the leader: median %v, max %v, all %v",
		*failovers, gaps[len(gaps)/2], gaps[len(gaps)-1], gaps)
	harness.CheckRatio(t, "the slowest failover", gaps[len(gaps)-1], harness.HeartbeatTimeout, 10)
}

// TestFrozenLeaderReturnsNoOldData pauses the leader under load until the cluster has a new one,
// and resumes it. No append can be lost or duplicated, and a linearizable read from the old leader
// must return all data that was acknowledged before the read.
func TestFrozenLeaderReturnsNoOldData(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	l := startLoad(t, c.URLs())
	for range freezes {
		frozen := c.Leader()
		name := fmt.Sprintf("frozen/%d", time.Now().UnixNano())
		if a, err := frozen.Client().Create(name, harness.Headers("Content-Type", text), "first"); err != nil ||
			a.Status != 201 {
			t.Fatalf("create: %s, %v", a, err)
		}
		reads := startReads(c, frozen, name)
		time.Sleep(loadTime)
		l.WaitAcks(appendsPerStep)
		frozen.Pause()
		time.Sleep(freezeTime)
		l.WaitAcks(appendsPerStep)
		other := c.Nodes[0]
		if other == frozen {
			other = c.Nodes[1]
		}
		a, err := other.Client().Append(name, harness.Headers("Content-Type", text), "second")
		if err != nil || a.Status != 204 {
			t.Fatalf("append while the leader is paused: %s, %v", a, err)
		}
		frozen.Resume()
		fresh, err := frozen.Client().Read(name, "-1", nil)
		// While the node finds no leader, it can return old data, but must mark it as stale.
		marked := err == nil && !fresh.UpToDate() && fresh.Header.Get("Stream-Staleness") != ""
		if err != nil || fresh.Status == 200 && !marked && string(fresh.Body) != "firstsecond" {
			t.Fatalf("read from the old leader after an acknowledged append: %s, %v", fresh, err)
		}
		l.WaitAcks(appendsPerStep)
		t.Logf("paused %s for %v; %s", frozen.ID, freezeTime, reads.stopAndCheck(t))
	}
	l.finish()
	l.logSummary(0)
	l.check(c.Nodes)
	t.Logf("replicas are equal: %+v", c.WaitEqual())
}

// readOrderCheck reads a stream from two nodes in turn. The second read must return at least the
// data of the first one.
type readOrderCheck struct {
	stop chan struct{}
	done chan error
	n    int
}

func startReads(c *harness.Cluster, at *harness.Node, name string) *readOrderCheck {
	r := &readOrderCheck{stop: make(chan struct{}), done: make(chan error, 1)}
	other := c.Nodes[0]
	if other == at {
		other = c.Nodes[1]
	}
	go func() { r.done <- r.run(other.Client(), at.Client(), name) }()
	return r
}

func (r *readOrderCheck) run(first, second *harness.Client, name string) error {
	for {
		select {
		case <-r.stop:
			return nil
		case <-time.After(readInterval):
		}
		before, err := first.Read(name, "-1", nil)
		if err != nil || before.Status != 200 || !before.UpToDate() {
			continue // the cluster has no leader
		}
		after, err := second.Read(name, "-1", nil)
		if err != nil || after.Status != 200 || !after.UpToDate() {
			continue
		}
		r.n++
		if after.Next() < before.Next() {
			return fmt.Errorf("a read returned data up to %s although an earlier read returned data up to %s",
				after.Next(), before.Next())
		}
	}
}

func (r *readOrderCheck) stopAndCheck(t *testing.T) string {
	t.Helper()
	close(r.stop)
	if err := <-r.done; err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d pairs of linearizable reads were in order", r.n)
}
