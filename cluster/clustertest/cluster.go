package clustertest

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
	"mainstem/internal/tasks"
)

// waitMax limits the time for which a test waits.
const waitMax = 60 * time.Second

// Options configure a Cluster. All fields are optional.
type Options struct {
	// Machine creates the machine of a node at each start. The machine must call hook after each
	// applied batch. The default is NewCounter.
	Machine func(id string, hook func(index, term uint64)) cluster.Machine
	// Stores opens the stores of a node at each start. The default stores are in memory and remain
	// after a restart.
	Stores func(id string) cluster.Stores
	// Config changes a node's configuration before it starts.
	Config func(id string, cfg *cluster.Config)
	// Network wraps the network of a node before it starts.
	Network func(id string, n peer.Network) peer.Network
	// Stopped is called after a node is closed.
	Stopped func(id string)
	Log     *slog.Logger
}

// Cluster is a set of nodes in this process.
type Cluster struct {
	Net    *Network
	Gossip *Gossip
	// Rehost returns the host on which a node starts. The default is its node ID.
	Rehost func(id string) string

	t      testing.TB
	opts   Options
	nodes  map[string]*Member
	stores map[string]cluster.Stores
}

// Member is one running node.
type Member struct {
	*cluster.Node
	ID      string
	Machine cluster.Machine
}

// New returns a cluster without nodes. At the end of the test, it closes the nodes that are still
// running.
func New(t testing.TB, opts Options) *Cluster {
	network := NewNetwork()
	c := &Cluster{
		Net: network, Gossip: NewGossip(network),
		t: t, opts: opts, nodes: map[string]*Member{}, stores: map[string]cluster.Stores{},
	}
	if c.opts.Machine == nil {
		c.opts.Machine = func(_ string, hook func(uint64, uint64)) cluster.Machine { return NewCounter(hook) }
	}
	if c.opts.Stores == nil {
		c.opts.Stores = c.memoryStores
	}
	t.Cleanup(c.Close)
	return c
}

// Of starts the nodes n1 to nn, which create a cluster, and waits until they are ready.
func Of(t testing.TB, n int, opts Options) *Cluster {
	c := New(t, opts)
	var ids []string
	for i := range n {
		ids = append(ids, fmt.Sprintf("n%d", i+1))
	}
	for _, id := range ids {
		c.Start(id, n, ids...)
	}
	c.WaitReady(ids...)
	return c
}

func (c *Cluster) memoryStores(id string) cluster.Stores {
	s, ok := c.stores[id]
	if !ok {
		s = NewStores()
		c.stores[id] = s
	}
	return s
}

// Start starts a node with its stores, which are empty for a new node.
func (c *Cluster) Start(id string, expect int, join ...string) *Member {
	c.t.Helper()
	m, err := c.TryStart(id, expect, join...)
	if err != nil {
		c.t.Fatalf("start %s: %v", id, err)
	}
	return m
}

// TryStart is like Start, but returns an error.
func (c *Cluster) TryStart(id string, expect int, join ...string) (*Member, error) {
	var node atomic.Pointer[cluster.Node]
	m := c.opts.Machine(id, func(index, term uint64) {
		if n := node.Load(); n != nil {
			n.Applied(index, term)
		}
	})
	cfg := cluster.Config{
		Config:        consensus.Config{NodeID: id, Log: c.opts.Log},
		AdvertisePeer: Addr(id), AdvertiseHTTP: id + ":4437", Version: "test",
		Join: slices.Clone(join), BootstrapExpect: expect,
	}
	if c.opts.Config != nil {
		c.opts.Config(id, &cfg)
	}
	host := id
	if c.Rehost != nil {
		host = c.Rehost(id)
	}
	var network peer.Network = c.Net.Host(host)
	if c.opts.Network != nil {
		network = c.opts.Network(id, network)
	}
	n, err := cluster.Open(cfg, m, c.opts.Stores(id), network, c.Gossip.Node(host))
	if err != nil {
		return nil, err
	}
	node.Store(n)
	c.nodes[id] = &Member{Node: n, ID: id, Machine: m}
	return c.nodes[id], nil
}

// Node returns a running node.
func (c *Cluster) Node(id string) *Member {
	c.t.Helper()
	m := c.nodes[id]
	if m == nil {
		c.t.Fatalf("node %s does not run", id)
	}
	return m
}

// Stop closes a node, as after SIGTERM.
func (c *Cluster) Stop(id string) {
	c.t.Helper()
	m := c.Node(id)
	delete(c.nodes, id)
	if err := m.Close(); err != nil {
		c.t.Errorf("close %s: %v", id, err)
	}
	if c.opts.Stopped != nil {
		c.opts.Stopped(id)
	}
}

// Crash disconnects a node from all others and then closes it, so that it cannot transfer the
// leadership. Then it restores all connections.
func (c *Cluster) Crash(id string) {
	c.t.Helper()
	c.Net.Isolate(id, c.IDs()...)
	c.Stop(id)
	c.Net.Heal()
}

// Wipe empties the default stores of a stopped node.
func (c *Cluster) Wipe(id string) { delete(c.stores, id) }

// IDs returns the running nodes in order.
func (c *Cluster) IDs() []string { return slices.Sorted(maps.Keys(c.nodes)) }

// Close closes all nodes, the last started first.
func (c *Cluster) Close() {
	c.t.Helper()
	c.Net.Heal()
	for _, id := range slices.Backward(c.IDs()) {
		c.Stop(id)
	}
}

// WaitReady waits until the given nodes are ready, or all running nodes if none are given.
func (c *Cluster) WaitReady(ids ...string) {
	c.t.Helper()
	if len(ids) == 0 {
		ids = c.IDs()
	}
	for _, id := range ids {
		var err error
		if !c.Eventually(func() bool { err = c.Node(id).Ready(); return err == nil }) {
			c.t.Fatalf("%s is not ready: %v", id, err)
		}
	}
}

// WaitLeader waits until the given nodes, or all running nodes, have the same leader, which is one
// of them. It returns the leader.
func (c *Cluster) WaitLeader(ids ...string) *Member {
	c.t.Helper()
	if len(ids) == 0 {
		ids = c.IDs()
	}
	var leader string
	agreed := c.Eventually(func() bool {
		leader = ""
		for _, id := range ids {
			l, _, known := c.Node(id).Leader()
			if !known || !slices.Contains(ids, l) || leader != "" && l != leader {
				return false
			}
			leader = l
		}
		return true
	})
	if !agreed {
		c.t.Fatalf("no leader among %v", ids)
	}
	return c.Node(leader)
}

// Follower returns a running node that is not the leader.
func (c *Cluster) Follower() *Member {
	c.t.Helper()
	leader := c.WaitLeader()
	for _, id := range c.IDs() {
		if id != leader.ID {
			return c.Node(id)
		}
	}
	c.t.Fatal("there is no follower")
	return nil
}

// Eventually waits until cond returns true. It returns false after a timeout.
func (c *Cluster) Eventually(cond func() bool) bool { return Eventually(cond) }

// Eventually waits until cond returns true. It returns false after a timeout.
func Eventually(cond func() bool) bool {
	ctx, cancel := context.WithTimeout(context.Background(), waitMax)
	defer cancel()
	for !cond() {
		if tasks.Sleep(ctx, 5*time.Millisecond) != nil {
			return false
		}
	}
	return true
}
