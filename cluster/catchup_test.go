package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/test/tiers"
)

// slowMachine needs one second for each entry with the data "slow".
type slowMachine struct{ cluster.Machine }

func (m slowMachine) ApplyBatch(logs []*raft.Log) (results []any) {
	for _, l := range logs {
		if strings.Contains(string(l.Data), "slow") {
			time.Sleep(time.Second)
		}
		results = append(results, m.Machine.Apply(l))
	}
	return results
}

// withSlowNode returns a cluster in which a node "slow" has a slowMachine.
func withSlowNode(t *testing.T) *clustertest.Cluster {
	o := options()
	o.Machine = func(id string, hook func(index, term uint64)) cluster.Machine {
		if id == "slow" {
			return slowMachine{clustertest.NewCounter(hook)}
		}
		return clustertest.NewCounter(hook)
	}
	return clustertest.Of(t, 3, o)
}

// The node misses few entries, but needs a long time for them.
func TestANodeIsReadyOnlyWhenItHasCaughtUp(t *testing.T) {
	tiers.Require(t, tiers.CI)
	join := func(c *clustertest.Cluster) { c.Start("slow", 1, "n1") }
	for name, r := range map[string]struct {
		leave, comeBack func(*clustertest.Cluster)
	}{
		"join":    {nil, join},
		"restart": {func(c *clustertest.Cluster) { c.Stop("slow") }, join},
		"short partition": {func(c *clustertest.Cluster) {
			c.Net.Isolate("slow", c.IDs()...)
			time.Sleep(1500 * time.Millisecond)
		}, func(c *clustertest.Cluster) { c.Net.Heal() }},
		"slow disk": {func(*clustertest.Cluster) {}, func(*clustertest.Cluster) { time.Sleep(5 * time.Second) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := withSlowNode(t)
				leader := c.WaitLeader()
				if r.leave != nil {
					join(c)
					c.WaitReady()
					r.leave(c)
				}
				for range 10 {
					submit(t, leader, "slow")
				}
				index := leader.Machine.AppliedIndex()
				r.comeBack(c)
				c.WaitReady("slow")
				if got := c.Node("slow").Machine.AppliedIndex(); got < index {
					t.Fatalf("the node is ready at entry %d, want at least %d", got, index)
				}
			})
		})
	}
}

func TestANodeVotesOnlyWhenItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withSlowNode(t)
		leader := c.WaitLeader()
		for range 10 {
			submit(t, leader, "slow")
		}
		index := leader.Machine.AppliedIndex()
		slow := c.Start("slow", 1, "n1")
		if !c.Eventually(func() bool { return isVoter(leader, "slow") }) {
			t.Fatal("the node has not become a voter")
		}
		if got := slow.Machine.AppliedIndex(); got < index {
			t.Fatalf("the node is a voter at entry %d, want at least %d", got, index)
		}
	})
}

func isVoter(leader *clustertest.Member, id string) bool {
	members := leader.Group().Members()
	return slices.ContainsFunc(members, func(m consensus.Member) bool { return m.ID == id && m.Voter })
}

// Writes do not interrupt the readiness of followers that keep up.
func TestAFollowerStaysReadyDuringWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		leader, follower := c.WaitLeader(), c.Follower()
		for range 200 {
			submit(t, leader, "x")
			time.Sleep(50 * time.Millisecond)
			if err := follower.Ready(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
