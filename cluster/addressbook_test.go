package cluster_test

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/test/tiers"
)

func TestFalseGossipDoesNotDisconnectMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		for _, id := range c.IDs() {
			c.Gossip.Forge(id, clustertest.Addr("nobody"))
		}
		time.Sleep(10 * time.Second)
		check := func() {
			t.Helper()
			for _, id := range c.IDs() {
				submit(t, c.Node(id), "through "+id)
				current(t, c.Node(id))
			}
			for _, m := range c.WaitLeader().Status(t.Context()).Members {
				if m.PeerAddr != clustertest.Addr(m.NodeID) {
					t.Fatalf("the member is %+v", m)
				}
			}
		}
		check()
		for _, id := range c.IDs() { // all nodes, so that none remembers an address
			c.Stop(id)
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Start(id, 3, "n1", "n2", "n3")
		}
		c.WaitReady()
		check()
	})
}

// movable is a cluster of three nodes that can start on other hosts.
type movable struct {
	*clustertest.Cluster
	t     *testing.T
	hosts map[string]string // by node ID; the default is the ID
}

func newMovable(t *testing.T) *movable {
	c := &movable{t: t, hosts: map[string]string{}}
	o := options()
	o.Config = func(id string, cfg *cluster.Config) { cfg.AdvertisePeer = clustertest.Addr(c.host(id)) }
	c.Cluster = clustertest.Of(t, 3, o)
	c.Rehost = c.host
	return c
}

func (c *movable) host(id string) string { return cmp.Or(c.hosts[id], id) }

// move stops nodes and starts them on other hosts.
func (c *movable) move(hosts map[string]string, join ...string) {
	for id := range hosts {
		c.Stop(id)
	}
	maps.Copy(c.hosts, hosts)
	for id := range hosts {
		c.Start(id, 1, join...)
	}
}

// wantVoters waits until all running nodes are voters with their current addresses.
func (c *movable) wantVoters() {
	c.t.Helper()
	c.WaitReady()
	var members []cluster.Member
	settled := c.Eventually(func() bool {
		members = c.WaitLeader().Status(c.t.Context()).Members
		voters := 0
		for _, m := range members {
			if slices.Contains(c.IDs(), m.NodeID) && m.Voter && m.Reachable && m.PeerAddr == clustertest.Addr(c.host(m.NodeID)) {
				voters++
			}
		}
		return voters == len(c.IDs())
	})
	if !settled {
		c.t.Fatalf("the members are %+v, and the hosts %v", members, c.hosts)
	}
	for _, id := range c.IDs() {
		submit(c.t, c.Node(id), "through "+id)
	}
}

func TestMembersTakeOverAddressesOfEachOther(t *testing.T) {
	all := []string{"n1", "n2", "n3"}
	for name, r := range map[string]struct {
		hosts map[string]string
		join  []string
	}{
		"reuse":                   {map[string]string{"n1": "n2", "n2": "fresh", "n3": "n3"}, all},
		"swap":                    {map[string]string{"n1": "n2", "n2": "n1"}, all},
		"rotation":                {map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}, all},
		"rotation without gossip": {map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newMovable(t)
				c.move(r.hosts, r.join...)
				c.wantVoters()
				c.Start("n4", 1, all...)
				c.wantVoters()
			})
		})
	}
}

func TestTheAddressOfAStoppedMemberIsAvailable(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for name, takeOver := range map[string]func(*movable){
		"to a member": func(c *movable) { c.move(map[string]string{"n2": "n1"}, "n3") },
		"to a new node": func(c *movable) {
			c.hosts["n4"] = "n1"
			c.Start("n4", 1, "n3")
		},
		"to a member without its data": func(c *movable) {
			c.Start("n4", 1, "n3")
			c.wantVoters()
			c.Start("n5", 1, "n3")
			c.wantVoters()
			c.Stop("n2")
			c.Wipe("n2")
			c.hosts["n2"] = "n1"
			c.Start("n2", 1, "n3")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newMovable(t)
				c.Stop("n1")
				takeOver(c)
				c.wantVoters()
				index := c.WaitLeader().Status(t.Context()).LastIndex
				time.Sleep(10 * time.Second)
				if got := c.WaitLeader().Status(t.Context()).LastIndex; got != index {
					t.Fatalf("the leader has written %d entries without a change", got-index)
				}
				if !isVoter(c.WaitLeader(), "n1") {
					t.Fatal("the stopped member has lost its vote")
				}
				c.hosts["n1"] = "fresh"
				c.Start("n1", 1, "n3")
				c.wantVoters()
			})
		})
	}
}

func TestANewNodeCannotAdvertiseTheAddressOfARunningMember(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for _, owner := range []string{"n1", "n2", "n3"} {
		synctest.Test(t, func(t *testing.T) {
			c := newMovable(t)
			c.hosts["n4"], c.Rehost = owner, nil
			n4 := c.Start("n4", 1, "n1")
			time.Sleep(10 * time.Second)
			if w := n4.Status(t.Context()).Waiting; w == nil || !strings.Contains(w.Message, "used the peer address") {
				t.Fatalf("a node with the address of %s waits for %+v", owner, w)
			}
		})
	}
}
