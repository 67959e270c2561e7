package cluster_test

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/test/tiers"
)

// oneCluster returns the cluster ID. It fails the test unless all running nodes belong to the same
// cluster.
func oneCluster(t *testing.T, c *clustertest.Cluster, voters int) string {
	t.Helper()
	id := ""
	for _, name := range c.IDs() {
		st := c.Node(name).Status(t.Context())
		if st.ClusterID == "" || id != "" && st.ClusterID != id {
			t.Fatalf("%s is in cluster %q, another in %q", name, st.ClusterID, id)
		}
		id = st.ClusterID
		n := 0
		for _, m := range st.Members {
			if m.Voter {
				n++
			}
		}
		if n != voters {
			t.Fatalf("%s sees %d voters, want %d: %+v", name, n, voters, st.Members)
		}
	}
	return id
}

func TestNewNodesCreateOneCluster(t *testing.T) {
	for name, join := range map[string]map[string][]string{
		"all listed":         {"n1": {"n1", "n2", "n3"}, "n2": {"n1", "n2", "n3"}, "n3": {"n1", "n2", "n3"}},
		"first only":         {"n1": {"n1"}, "n2": {"n1"}, "n3": {"n1"}},
		"a chain":            {"n1": nil, "n2": {"n1"}, "n3": {"n2"}},
		"a chain in reverse": {"n1": {"n2"}, "n2": {"n3"}, "n3": nil},
		"with missing nodes": {"n1": {"n9"}, "n2": {"n1", "n8"}, "n3": {"n1"}},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(6) {
				synctest.Test(t, func(t *testing.T) {
					rng := rand.New(rand.NewPCG(seed, 1))
					c := clustertest.New(t, options())
					for _, i := range rng.Perm(3) {
						id := fmt.Sprintf("n%d", i+1)
						c.Start(id, 3, join[id]...)
						time.Sleep(time.Duration(rng.Int64N(int64(3 * time.Second))))
					}
					c.WaitReady()
					oneCluster(t, c, 3)
					submit(t, c.Node("n2"), "x")
				})
			}
		})
	}
}

func TestAdditionalNewNodesJoin(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 2))
			c := clustertest.New(t, options())
			for _, i := range rng.Perm(5) {
				c.Start(fmt.Sprintf("n%d", i+1), 3, "n1", "n2", "n3", "n4", "n5")
				if rng.IntN(2) == 0 {
					time.Sleep(time.Duration(rng.Int64N(int64(time.Second))))
				}
			}
			c.WaitReady()
			time.Sleep(20 * time.Second) // the additional nodes become voters
			oneCluster(t, c, 5)
			if got := c.Node("n5").Status(t.Context()).FailureTolerance; got != 2 {
				t.Fatalf("failure tolerance %d, want 2", got)
			}
		})
	}
}

func TestBootstrapWaitsForAllExpectedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, options())
		c.Start("n1", 3, "n2", "n3")
		c.Start("n2", 3, "n1", "n3")
		time.Sleep(5 * time.Minute)
		for _, id := range c.IDs() {
			if st := c.Node(id).Status(t.Context()); st.ClusterID != "" {
				t.Fatalf("%s is a member of a cluster with two nodes", id)
			}
		}
		if err := c.Node("n1").Ready(); err == nil {
			t.Fatal("n1 is ready")
		}
	})
}

func TestNodesWithDifferentExpectationsCreateNoCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, options())
		c.Start("n1", 3, "n2", "n3")
		c.Start("n2", 2, "n1", "n3")
		c.Start("n3", 3, "n1", "n2")
		time.Sleep(time.Minute)
		for _, id := range c.IDs() {
			if st := c.Node(id).Status(t.Context()); st.ClusterID != "" {
				t.Fatalf("%s is a member of a cluster", id)
			}
		}
	})
}

func TestANodeWithJoinAddressesCreatesNoClusterAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, options())
		c.Start("n2", 1, "n1")
		time.Sleep(time.Minute)
		if st := c.Node("n2").Status(t.Context()); st.ClusterID != "" {
			t.Fatal("n2 has created a cluster")
		}
		c.Start("n1", 1)
		c.WaitReady()
		time.Sleep(10 * time.Second)
		oneCluster(t, c, 2)
	})
}

func TestBootstrapContinuesAfterACrash(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for _, pause := range []time.Duration{0, time.Millisecond, 100 * time.Millisecond, 400 * time.Millisecond,
		time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, options())
				ids := []string{"n1", "n2", "n3"}
				for _, id := range ids {
					c.Start(id, 3, ids...)
				}
				time.Sleep(pause)
				c.Crash("n1")
				time.Sleep(time.Minute) // the votes expire
				c.Start("n1", 3, ids...)
				c.WaitReady()
				time.Sleep(20 * time.Second)
				oneCluster(t, c, 3)
			})
		})
	}
}

func TestTheFirstMembersAreReminded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, options())
		ids := []string{"n1", "n2", "n3"}
		for _, id := range ids {
			c.Start(id, 3, ids...)
		}
		for c.Node("n1").Status(t.Context()).ClusterID == "" {
			time.Sleep(time.Millisecond)
		}
		c.Crash("n1") // after it has created the cluster, and before the other nodes know
		members := map[bool]int{}
		for _, id := range []string{"n2", "n3"} {
			members[c.Node(id).Status(t.Context()).ClusterID != ""]++
		}
		if members[true] != 0 {
			t.Skipf("%d nodes are already members", members[true])
		}
		time.Sleep(time.Minute)
		c.Start("n1", 3, ids...)
		c.WaitReady()
		oneCluster(t, c, 3)
	})
}

func TestAMemberDoesNotJoinAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, options())
		c.Start("a1", 1)
		c.Start("b1", 1)
		c.WaitReady()
		a, b := c.Node("a1").Status(t.Context()).ClusterID, c.Node("b1").Status(t.Context()).ClusterID
		if a == b {
			t.Fatal("two nodes have created clusters with the same ID")
		}
		c.Stop("b1")
		c.Start("b1", 1, "a1") // it is already a member of another cluster
		time.Sleep(30 * time.Second)
		c.WaitReady()
		for id, want := range map[string]string{"a1": a, "b1": b} {
			st := c.Node(id).Status(t.Context())
			if st.ClusterID != want || len(st.Members) != 1 {
				t.Fatalf("%s: %+v", id, st)
			}
		}
	})
}

func TestADataDirectoryBelongsToOneNodeID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		disk := clustertest.NewStores()
		o.Stores = func(string) cluster.Stores { return disk }
		c := clustertest.New(t, o)
		c.Start("n1", 1)
		c.WaitReady()
		c.Stop("n1")
		if _, err := c.TryStart("n2", 1); err == nil {
			t.Fatal("another node ID can use the directory")
		}
	})
}

func TestAVoterWithoutItsDataReturnsAsNonVoter(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		o := options()
		o.Config = func(_ string, cfg *cluster.Config) { cfg.StabilizationTime = 30 * time.Second }
		c := clustertest.Of(t, 3, o)
		submit(t, c.Node("n1"), "x")
		victim := c.Follower().ID
		c.Stop(victim)
		c.Wipe(victim)
		time.Sleep(5 * time.Second)
		c.Start(victim, 3, "n1", "n2", "n3")
		c.WaitReady()
		for _, m := range c.WaitLeader().Status(t.Context()).Members {
			if m.NodeID == victim && m.Voter {
				t.Fatal("the node is a voter before StabilizationTime")
			}
		}
		current(t, c.Node(victim))
		if got := logOf(c.Node(victim)); len(got) != 1 {
			t.Fatalf("it has applied %v", got)
		}
		time.Sleep(time.Minute)
		oneCluster(t, c, 3)
	})
}

func TestTheNodeIDOfALiveMemberIsNotReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		members := func() (out []string) {
			for _, m := range c.WaitLeader().Status(t.Context()).Members {
				out = append(out, fmt.Sprint(m.NodeID, m.PeerAddr, m.Voter))
			}
			return out
		}
		before := members()
		// another node with the node ID of a follower
		victim := c.Follower()
		stores := clustertest.NewStores()
		n, err := cluster.Open(cluster.Config{Config: consensus.Config{NodeID: victim.ID},
			AdvertisePeer: clustertest.Addr("duplicate"), Join: []string{"n1", "n2", "n3"}},
			clustertest.NewCounter(nil), stores, c.Net.Host("duplicate"), c.Gossip.Node("duplicate"))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		time.Sleep(30 * time.Second)
		if err := n.Ready(); err == nil {
			t.Fatal("the duplicate is a member")
		}
		if after := members(); fmt.Sprint(after) != fmt.Sprint(before) {
			t.Fatalf("the members have changed from %v to %v", before, after)
		}
		submit(t, victim, "still a member")
	})
}

func TestTheAddressOfAMovedMemberIsUpdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		moved := map[string]string{}
		o := options()
		var log warnings
		o.Log = slog.New(slog.NewTextHandler(&log, nil))
		o.Config = func(id string, cfg *cluster.Config) {
			if host := moved[id]; host != "" {
				cfg.AdvertisePeer = clustertest.Addr(host)
			}
		}
		c := clustertest.Of(t, 3, o)
		c.Rehost = func(id string) string {
			if host := moved[id]; host != "" {
				return host
			}
			return id
		}
		id := c.Follower().ID
		c.Stop(id)
		c.Start(id, 3, "n1", "n2", "n3") // at the same address
		c.WaitReady()
		c.Stop(id)
		moved[id] = id + "-new"
		c.Start(id, 3, "n1", "n2", "n3")
		c.WaitReady()
		time.Sleep(10 * time.Second)
		for _, m := range c.WaitLeader().Status(t.Context()).Members {
			if m.NodeID == id && (m.PeerAddr != clustertest.Addr(id+"-new") || !m.Voter) {
				t.Fatalf("the member is %+v", m)
			}
		}
		submit(t, c.Node(id), "x")
		if got := log.count("last used at another address"); got != 1 {
			t.Fatalf("got %d warnings, want 1", got)
		}
	})
}

func TestANodeWithoutItsVotesDoesNotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		disk := clustertest.NewStores()
		o.Stores = func(string) cluster.Stores { return disk }
		c := clustertest.New(t, o)
		c.Start("n1", 1)
		c.WaitReady()
		c.Stop("n1")
		disk.Stable = clustertest.NewStores().Stable
		if _, err := c.TryStart("n1", 1); err == nil {
			t.Fatal("the node has started")
		}
	})
}

func TestBootstrapContinuesAfterAFailedIdentitySave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		disk := clustertest.NewStores()
		broken := &brokenIdentity{IdentityStore: disk.Identity}
		disk.Identity = broken
		o.Stores = func(string) cluster.Stores { return disk }
		c := clustertest.New(t, o)
		c.Start("n1", 1)
		time.Sleep(time.Second)
		if c.Node("n1").Ready() == nil {
			t.Fatal("the node is ready, but its identity is not durable")
		}
		c.Stop("n1")
		broken.repaired = true
		c.Start("n1", 1) // the log exists already
		c.WaitReady()
		submit(t, c.Node("n1"), "x")
	})
}

// brokenIdentity cannot save a cluster ID until it is repaired.
type brokenIdentity struct {
	cluster.IdentityStore
	repaired bool
}

func (b *brokenIdentity) Save(id cluster.Identity) error {
	if id.ClusterID != "" && !b.repaired {
		return errors.New("input/output error")
	}
	return b.IdentityStore.Save(id)
}
