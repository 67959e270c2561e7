package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	"mainstem/storage/datadir"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// longElectionTimeouts are flags for tests that need a node to remain a follower.
var longElectionTimeouts = []string{"--raft-heartbeat-timeout", "3s", "--raft-election-timeout", "3s",
	"--raft-leader-lease-timeout", "2s"}

// TestNormalOperationLogsNoWarnings checks that no node logs a warning when nodes start, restart,
// join and stop.
func TestNormalOperationLogsNoWarnings(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3, append(longElectionTimeouts, waitForQuorum)...)
	if a, err := c.Nodes[0].Client().Create("quiet", harness.Headers("Content-Type", text), "x"); err != nil ||
		a.Status != 201 {
		t.Fatalf("create: %s, %v", a, err)
	}
	for _, n := range c.Nodes {
		n.Stop()
		time.Sleep(failureDetectionTime) // the others must notice that the node was away
		n.Start()
		n.WaitReady()
	}
	fourth := harness.NewNode(t, harness.Dir(t), "n4")
	fourth.Join, fourth.Args = []string{c.Nodes[0].GossipAddr}, longElectionTimeouts
	fourth.Start()
	fourth.WaitReady()
	waitForVoter(t, c.Nodes[0], "n4")
	all := append(c.Nodes, fourth)
	for _, n := range all {
		n.Terminate()
	}
	for _, n := range all {
		n.Exit(stopAllTimeout)
	}
	for _, n := range all {
		log, err := os.ReadFile(n.LogPath)
		if err != nil {
			t.Fatal(err)
		}
		isTransient := datadir.Transient(datadir.Dir(n.Dir)) != "" // This test can run in a container.
		for line := range strings.Lines(string(log)) {
			if isTransient && strings.Contains(line, "the data is lost when this container is replaced") {
				continue
			}
			if strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR") {
				t.Errorf("%s: %s", n.ID, line)
			}
		}
	}
}
