package cluster_test

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/test/tiers"
)

func wantSummary(t *testing.T, m *clustertest.Member, level cluster.Severity, parts ...string) cluster.Summary {
	t.Helper()
	s := m.Status(t.Context()).Summary
	for _, part := range parts {
		if s.Level != level || !strings.Contains(fmt.Sprint(s), part) {
			t.Fatalf("%s: got %+v, want %s and %q", m.ID, s, level, part)
		}
	}
	return s
}

func passesClusterChecks(m *clustertest.Member) bool {
	return !slices.ContainsFunc(m.ClusterChecks(), func(c cluster.Check) bool { return c.Err != nil })
}

func TestSummaryFollowsFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		time.Sleep(10 * time.Second)
		leader, lost, at := c.WaitLeader(), c.Follower().ID, time.Now()
		wantSummary(t, leader, cluster.SeverityOK, "accepts writes, and 1 of 3 nodes may fail")
		c.Crash(lost)
		crash := time.Since(at) // The network can deliver a last report until Crash returns.
		time.Sleep(30 * time.Second)
		s := wantSummary(t, leader, cluster.SeverityWarning, "no node may fail", lost+" is unreachable")
		if delay := s.Since.Sub(at); delay < 0 || delay > crash+5*time.Second {
			t.Fatalf("got a change %v after the failure, want the time of its detection", delay)
		}
		c.Crash(c.Follower().ID)
		time.Sleep(10 * time.Second)
		wantSummary(t, leader, cluster.SeverityCritical, "accepts no writes", "1 of 3 voters and needs 2")
	})
}

func TestSummaryNamesAMajorityThatHasReturnedEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		survivor := c.WaitLeader()
		lost := slices.DeleteFunc(c.IDs(), func(id string) bool { return id == survivor.ID })
		for _, id := range lost {
			c.Crash(id)
			c.Wipe(id)
		}
		c.Start(lost[0], 3, survivor.ID)
		time.Sleep(10 * time.Second)
		wantSummary(t, survivor, cluster.SeverityCritical, lost[0]+" runs without its data", lost[1]+" is unreachable")
		c.Start(lost[1], 3, survivor.ID)
		time.Sleep(10 * time.Second)
		wantSummary(t, survivor, cluster.SeverityCritical, lost[1]+" runs without its data", "A majority is lost")
		wantSummary(t, c.Node(lost[0]), cluster.SeverityCritical, "A majority is lost")
	})
}

func TestClusterChecksFailDuringARestart(t *testing.T) {
	for name, stop := range map[string]func(*clustertest.Cluster, string){
		"crashed":  (*clustertest.Cluster).Crash,
		"stopped":  (*clustertest.Cluster).Stop,
		"stopping": func(c *clustertest.Cluster, id string) { c.Node(id).BeginDeparture() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Of(t, 5, options())
				leader := c.WaitLeader()
				if !c.Eventually(func() bool { return passesClusterChecks(leader) }) {
					t.Fatalf("before the restart: %v", leader.ClusterChecks())
				}
				stop(c, c.Follower().ID)
				for _, id := range c.IDs() {
					if passesClusterChecks(c.Node(id)) {
						t.Fatalf("%s allows the stop of a second node", id)
					}
				}
			})
		})
	}
}

func TestClientsCannotCauseManyPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.Of(t, 3, options()).WaitLeader()
		end := time.Now().Add(time.Second)
		var clients sync.WaitGroup
		for range 100 {
			clients.Go(func() {
				for time.Now().Before(end) {
					n.ClusterChecks()
				}
			})
		}
		clients.Wait()
		if got := n.Polls(); got > 13 {
			t.Fatalf("got %d polls in a second, want about 10", got)
		}
	})
}

func TestTransferNamesTheUnreachableTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		lost := c.Follower().ID
		c.Crash(lost)
		err, want := c.Follower().Transfer(t.Context(), lost), fmt.Sprintf("node %q is unreachable", lost)
		if !cluster.Refused(err) || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	})
}

func TestOutagesAreLoggedOncePerMinute(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		var log warnings
		o := options()
		o.Log = slog.New(slog.NewTextHandler(&log, nil))
		c := clustertest.Of(t, 3, o)
		// Two nodes miss one member. Then one node misses two members and the leader.
		for _, want := range []int{2, 3} {
			c.Crash(c.Follower().ID)
			time.Sleep(20 * time.Second)
			before := log.count("\n")
			time.Sleep(65 * time.Second)
			if got := log.count("\n") - before; got != want {
				c.Close()
				t.Fatalf("got %d lines in a minute, want %d:\n%s", got, want, log.String())
			}
		}
	})
}

func TestNodesWithoutBootstrapExpectWarn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const advice = "--bootstrap-expect 3"
		var log warnings
		o := options()
		o.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		c, ids := clustertest.New(t, o), []string{"n1", "n2", "n3"}
		for _, id := range ids {
			c.Start(id, 1, ids...)
		}
		for i, want := range []int{0, 3, 3, 6} {
			time.Sleep(25 * time.Second)
			if got := log.count(advice); got != want {
				t.Fatalf("got %d warnings after %d s, want %d", got, 25*(i+1), want)
			}
		}
		wantSummary(t, c.Node("n1"), cluster.SeverityCritical, "not a member", advice)
	})
}

func TestAllMembersReportADuplicateNodeID(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		o := options()
		o.Config = func(id string, cfg *cluster.Config) {
			if id == "copy" {
				cfg.NodeID = "n2"
			}
		}
		c := clustertest.Of(t, 3, o)
		time.Sleep(3 * time.Second)
		c.Start("copy", 1, "n1")
		time.Sleep(15 * time.Second)
		c.Stop("copy")
		for _, id := range c.IDs() {
			wantSummary(t, c.Node(id), cluster.SeverityWarning, clustertest.Addr("copy")+` uses the node ID "n2", and so does the node at `+clustertest.Addr("n2"))
		}
		time.Sleep(35 * time.Second)
		wantSummary(t, c.Node("n3"), cluster.SeverityOK, "accepts writes")
	})
}
