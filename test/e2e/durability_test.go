package e2e

import (
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	singleNodeKills = 4
	allNodesKills   = 3
	leaderKills     = 3
	appendsPerStep  = 300 // appends between two faults
	loadTime        = 500 * time.Millisecond
)

// These tests check that acknowledged data survives when processes are killed. The page cache of
// the kernel survives too, so they do not show that the data is on the disk. The tests in
// fsync_test.go show that.

func TestKillSingleNode(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	// With frequent snapshots, a restart finds a part of the state on disk, and the rest in the log.
	testKills(t, 1, singleNodeKills, func(c *harness.Cluster) {
		c.Kill()
		c.Start()
		c.WaitReady()
	}, "--raft-snapshot-interval", "200ms", "--raft-snapshot-threshold", "64")
}

func TestKillAllNodes(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	testKills(t, 3, allNodesKills, func(c *harness.Cluster) {
		c.Kill()
		c.Start()
		c.WaitReady()
	})
}

func TestKillLeader(t *testing.T) {
	harness.Quick(t, harness.Waiting)
	testKills(t, 3, leaderKills, func(c *harness.Cluster) {
		killed := c.Leader()
		killed.Kill()
		if leader := c.Leader(); leader == killed {
			t.Fatalf("%s is the leader although it was killed", killed.ID)
		}
		killed.Start()
		killed.WaitReady()
	})
}

// testKills calls fault several times while producers, live readers and fixtures use the cluster.
// Then it checks all acknowledged data on every node.
func testKills(t *testing.T, nodes, rounds int, fault func(*harness.Cluster), args ...string) {
	c := harness.StartCluster(t, nodes, append(args, "--long-poll-timeout", "2s")...)
	l := startLoad(t, c.URLs())
	tails := startLiveReaders(t, c, l)
	f := startFixtures(t, c.URLs())
	for range rounds {
		time.Sleep(loadTime)
		f.waitForSet()
		l.WaitAcks(appendsPerStep)
		fault(c)
	}
	l.WaitAcks(appendsPerStep)
	l.finish()
	f.finish()
	l.logSummary(rounds)

	sum := c.WaitEqual()
	t.Logf("%d replicas are equal after the load: %+v", len(c.Nodes), sum)
	l.check(c.Nodes)
	tails.check()
	f.check(c.Nodes)

	// Check again after a restart of all nodes.
	c.Kill()
	c.Start()
	c.WaitReady()
	l.check(c.Nodes)
	t.Logf("%d replicas are equal after the restart: %+v", len(c.Nodes), c.WaitEqual())
}
