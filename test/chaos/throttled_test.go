package chaos

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	throttledSync = 500 * time.Millisecond
	// A new data directory needs about 50 fsyncs, and a new cluster 40 more.
	throttledStartMax    = 2 * time.Minute
	throttledFailoverMax = 30 * time.Second
	// A leader with this fsync is slow, but does not count as blocked.
	throttledLeaderSync = 250 * time.Millisecond
)

// TestAClusterWorksOnThrottledDisks delays each fsync of all nodes from their first start on. With the default settings, they
// must create a cluster, and replace a leader that is killed, one that is frozen and one that stops.
func TestAClusterWorksOnThrottledDisks(t *testing.T) {
	tiers.Require(t, tiers.Soak) // Package consensus has these cases in virtual time.
	harness.NeedLinux(t)
	harness.Need(t, "strace")
	c := harness.NewCluster(t, 3)
	for _, n := range c.Nodes { // With -D, the node is the child of the test and gets its signals.
		n.Wrap = []string{"strace", "-D", "-f", "--seccomp-bpf", "-qqq", "-o", os.DevNull, "-e", "signal=none",
			"-e", "trace=fsync,fdatasync", "-e", fmt.Sprintf("inject=fsync,fdatasync:delay_enter=%d", throttledSync.Microseconds())}
	}
	start := func() {
		c.Start()
		for _, n := range c.Nodes {
			n.WaitReadyWithin(throttledStartMax)
		}
	}
	began := time.Now()
	start()
	t.Logf("the cluster was ready after %v", time.Since(began).Round(time.Second))
	for _, fault := range []struct {
		name string
		do   func(*harness.Node)
	}{{"killed", (*harness.Node).Kill}, {"frozen", (*harness.Node).Pause}, {"stopped", (*harness.Node).Stop}} {
		leader, follower, began := c.Leader(), c.Followers()[0], time.Now()
		fault.do(leader)
		harness.Eventually(t, throttledFailoverMax, "a write after the leader was "+fault.name, func() error {
			a, err := follower.Client().Create(fault.name, nil, "x")
			if err == nil && a.Status >= http.StatusMultipleChoices {
				return fmt.Errorf("status %d", a.Status)
			}
			return err
		})
		took := time.Since(began).Round(100 * time.Millisecond)
		t.Logf("a leader that was %s was replaced after %v", fault.name, took)
		if took > throttledFailoverMax {
			t.Fatalf("want at most %v", throttledFailoverMax)
		}
		leader.End()
		start()
	}
	c.WaitEqual()
}

// TestAThrottledLeaderHandsOver delays each fsync of the leader under load. It must transfer the leadership, and then
// serve as a follower on the same disk.
func TestAThrottledLeaderHandsOver(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	harness.NeedLinux(t)
	harness.NeedRoot(t)
	harness.Need(t, "strace")
	// With these timeouts, neither a busy machine nor a write with several fsyncs causes an election.
	cluster := harness.StartCluster(t, 3, append([]string{"--raft-heartbeat-timeout", "2s"}, clientArgs...)...)
	s := newSuite(t, p, cluster)
	s.hasNoTier = true
	for round := range p.pick(1, 2) {
		s.round(round, func(c *clients) {
			slow := cluster.Leader()
			s.fault("throttled disk of the leader")
			defer s.away(slow)()
			defer s.delayFsyncs(slow, throttledLeaderSync)()
			harness.Eventually(t, throttledFailoverMax, "a transfer of the leadership", func() error {
				if cluster.Leader() == slow {
					return errors.New("the slow node leads")
				}
				return nil
			})
			if !strings.Contains(slow.Log(), "much slower than the others") {
				t.Fatalf("%s has lost the leadership for another reason", slow.ID)
			}
			c.waitAcks(acksBetween)
			slow.WaitReady()
		})
	}
}
