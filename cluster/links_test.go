package cluster_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/gossip"
	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

// withLists gives each node a list of conditions that runs until the test ends.
func withLists(t *testing.T, opts clustertest.Options) (clustertest.Options, map[string]*conditions.List) {
	lists := map[string]*conditions.List{}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	opts.Config = func(id string, c *cluster.Config) {
		list := conditions.New(conditions.Config{NodeID: id})
		lists[id], c.Conditions = list, list
		running.Go(func() { list.Run(t.Context()) })
	}
	return opts, lists
}

func TestTheLeaderKnowsThatItsFollowersAreApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts, _ := withLists(t, options())
		c := clustertest.Of(t, 3, opts)
		leader := c.WaitLeader()
		others := slices.DeleteFunc(c.IDs(), func(id string) bool { return id == leader.ID })
		current := func() []conditions.Condition { return leader.Status(t.Context()).Conditions }
		conditionstest.Cycle(t, conditions.VotersDisconnected, current, func() { c.Net.Cut(others[0], others[1]) }, func() {
			wantSummary(t, c.Node(leader.ID), cluster.SeverityWarning, "no node may fail")
			c.Net.Heal()
		})
		time.Sleep(10 * time.Second)
		wantSummary(t, c.Node(leader.ID), cluster.SeverityOK, "1 of 3 nodes may fail")
	})
}

func TestTheLeaderDoesNotStopWhileItsFollowersAreApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts, _ := withLists(t, options())
		c := clustertest.Of(t, 3, opts)
		leader := c.WaitLeader()
		others := slices.DeleteFunc(c.IDs(), func(id string) bool { return id == leader.ID })
		c.Net.Cut(others[0], others[1])
		time.Sleep(30 * time.Second)
		if passesClusterChecks(leader) {
			t.Error("the checks for a restart pass")
		}
		time.AfterFunc(10*time.Second, c.Net.Heal)
		if _, took := drain(c, time.Minute, leader.ID); took[leader.ID] < 10*time.Second || took[leader.ID] >= time.Minute {
			t.Errorf("it could stop after %v, want soon after the repair", took[leader.ID])
		}
	})
}

// withoutOutgoing refuses the new connections of the node in blocked.
type withoutOutgoing struct {
	peer.Network
	id      string
	blocked *atomic.Value
}

func (n withoutOutgoing) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.blocked.Load() == n.id {
		return nil, syscall.EPERM
	}
	return n.Network.Dial(ctx, addr)
}

func TestANodeThatCannotConnectToTheLeaderAcceptsNoWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var blocked atomic.Value
		opts, lists := withLists(t, options())
		opts.Network = func(id string, n peer.Network) peer.Network { return withoutOutgoing{n, id, &blocked} }
		c := clustertest.Of(t, 3, opts)
		node := c.Follower()
		blocked.Store(node.ID)
		time.Sleep(30 * time.Second)
		wantSummary(t, node, cluster.SeverityWarning, "accepts writes") // over its open connections
		c.Net.Reset(node.ID)
		time.Sleep(30 * time.Second)
		wantSummary(t, node, cluster.SeverityCritical, "cannot connect to the leader")

		lists[node.ID].Report(conditions.OpenFilesLow, conditions.Fault{})
		time.Sleep(5 * time.Second)
		if got := lists[node.ID].Current(); len(got) != 1 {
			t.Fatalf("got %+v, want only the lack of descriptors", got)
		}
	})
}

func TestLostDatagramsAreNoBlockedPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts, lists := withLists(t, options())
		c := clustertest.Of(t, 2, opts)
		got := conditionstest.Cycle(t, conditions.PacketsLost, lists["n1"].Current,
			func() { c.Gossip.LoseProbes("n2", 2, gossip.ErrNoDatagram) }, func() {
				time.Sleep(time.Minute)
				isBlocked := func(c conditions.Condition) bool { return c.Kind == conditions.GossipBlocked.Name }
				if all := lists["n1"].Current(); slices.ContainsFunc(all, isBlocked) {
					t.Fatalf("got %+v", all)
				}
				c.Gossip.LoseProbes("n2", 0, nil)
			})
		wantPart(t, got.Message, "probes of n2")
	})
}

func TestAStarvedProcessIsNoFaultOfTheNetwork(t *testing.T) {
	for _, starved := range []string{"n1", "n2"} {
		for _, kind := range []*conditions.Kind{conditions.PacketsLost, conditions.LargePacketsLost} {
			synctest.Test(t, func(t *testing.T) {
				var isStarved, tlsTimesOut atomic.Bool
				opts, lists := withLists(t, options())
				opts.Network = func(_ string, n peer.Network) peer.Network {
					return rerouted{n, func(addr string, c net.Conn) (net.Conn, error) {
						if tlsTimesOut.Load() && addr == clustertest.Addr("n2") {
							return nil, peer.ErrTLSTimeout
						}
						return c, nil
					}}
				}
				c := clustertest.Of(t, 2, opts)
				isStarved.Store(true)
				lists[starved].Watch(conditions.ProcessStarved, func() (faults []conditions.Fault) {
					if isStarved.Load() {
						faults = append(faults, conditions.Fault{})
					}
					return faults
				})
				time.Sleep(5 * time.Second)
				if kind == conditions.PacketsLost {
					c.Gossip.LoseProbes("n2", 2, gossip.ErrNoDatagram)
				} else {
					tlsTimesOut.Store(true)
				}
				wantNever(t, kind, lists["n1"].Current)

				isStarved.Store(false)
				time.Sleep(30 * time.Second)
				if all := lists["n1"].Current(); !slices.ContainsFunc(all, func(c conditions.Condition) bool { return c.Kind == kind.Name }) {
					t.Fatalf("%s has the processor again: got %+v, want %s", starved, all, kind.Name)
				}
			})
		}
	}
}

func TestTheMembersCountTheCrashesOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts, _ := withLists(t, options())
		c := clustertest.Of(t, 3, opts)
		for range 3 {
			time.Sleep(5 * time.Second)
			synctest.Wait() // A restart takes no time here, so a report of the new process could overtake one of the old.
			c.Net.Kill("n2")
			c.Stop("n2")
			c.Net.Revive("n2")
			c.Start("n2", 3)
		}
		time.Sleep(10 * time.Second)
		wantSummary(t, c.Node("n1"), cluster.SeverityOK, "accepts writes")
		got := c.Node("n1").Status(t.Context()).Conditions
		if len(got) != 1 || !strings.Contains(got[0].Message, "n2 has started without an orderly stop 3 times") {
			t.Fatalf("got %+v", got)
		}
	})
}
