package e2e

import (
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/writers"
)

const (
	rollingRounds = 2                      // number of restarts of each node
	gapGoal       = 500 * time.Millisecond // on a machine without other load
	stopTimeout   = 20 * time.Second
)

// TestRollingRestart restarts all nodes one after the other under load. The clients behave like a
// load balancer: they use another node if a node closes or refuses the connection. They do not
// repeat appends, so any other error fails the test.
func TestRollingRestart(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	c := harness.StartCluster(t, 3)
	l := writers.StartPlain(t, c.URLs())
	for round := range rollingRounds {
		for _, n := range c.Nodes {
			l.WaitAcks(appendsPerStep)
			leader := c.Leader() == n
			l.Gap.Reset()
			start := time.Now()
			l.Hurry(1 << 40) // during the whole drain
			n.Stop()
			l.Hurry(0)
			stopped := time.Since(start)
			n.Start()
			n.WaitReady()
			ready := time.Since(start)
			l.WaitAcks(appendsPerStep)
			gap := l.Gap.Longest()
			t.Logf("round %d, %s (leader %v): stopped in %v, ready after %v, longest time without an acknowledgement %v (goal %v)",
				round+1, n.ID, leader, stopped.Round(time.Millisecond), ready.Round(time.Millisecond), gap, gapGoal)
			harness.CheckRatio(t, "a pause of the appends", gap, harness.HeartbeatTimeout, 4)
		}
	}
	l.Finish()
	l.Check(c)
}

// TestStopAllNodes stops all nodes at the same time. They cannot wait for each other.
func TestStopAllNodes(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3, waitForQuorum)
	start := time.Now()
	for _, n := range c.Nodes {
		n.Terminate()
	}
	for _, n := range c.Nodes {
		if code := n.Exit(stopAllTimeout); code != 0 {
			t.Errorf("%s: got exit code %d, want 0", n.ID, code)
		}
	}
	t.Logf("three nodes stopped together in %v", time.Since(start).Round(time.Millisecond))
	c.Start()
	c.WaitReady()
}

const stopAllTimeout = 5 * time.Second

// waitForQuorum lets a stopping node wait for a quorum for longer than a test waits for the node.
const waitForQuorum = "--shutdown-timeout=1h"

// TestStopWaitsForQuorum stops a second node while the first one is stopped. The second node must
// continue to serve until the first one is back.
func TestStopWaitsForQuorum(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3, waitForQuorum)
	l := writers.StartPlain(t, c.URLs())
	first, second := c.Nodes[0], c.Nodes[1]
	first.Stop()
	time.Sleep(failureDetectionTime)
	l.WaitAcks(appendsPerStep)
	second.Terminate()
	time.Sleep(observationTime)
	if !second.Running() {
		t.Fatalf("%s stopped although the cluster then has no quorum", second.ID)
	}
	l.WaitAcks(appendsPerStep)
	first.Start()
	if code := second.Exit(stopTimeout); code != 0 {
		t.Fatalf("exit code %d, want 0", code)
	}
	first.WaitReady()
	l.WaitAcks(appendsPerStep)
	second.Start()
	second.WaitReady()
	l.Finish()
	l.Check(c)
	t.Logf("longest gap between acknowledgements %v", l.Gap.Longest())
}

// failureDetectionTime is longer than the time in which a node treats two stopping nodes as one
// shutdown of the cluster.
const failureDetectionTime = 4 * time.Second

func TestSecondSignalStopsImmediately(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3, waitForQuorum)
	c.Nodes[0].Kill()
	c.Nodes[1].Terminate()
	time.Sleep(observationTime)
	if !c.Nodes[1].Running() {
		t.Fatal("the node did not wait for the quorum")
	}
	c.Nodes[1].Terminate()
	c.Nodes[1].Exit(time.Second)
}
