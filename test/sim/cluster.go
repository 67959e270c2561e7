package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/httpapi"
	"mainstem/storage/datadir"
	"mainstem/storage/scrub"
	"mainstem/storage/tier"
)

// Options configures a cluster. The zero value of each field, except Dir, is a default.
type Options struct {
	Dir    string // for the Raft logs; required
	OnDisk bool   // all data is in Dir, as in production
	Nodes  int    // 0: three
	Seed   uint64
	Delay  time.Duration // maximum random delay between nodes; 0: none
	Log    *slog.Logger  // nil: discarded

	IsStopped bool // New starts no node, so that a test can prepare their directories.

	// ChecksTails compares the tail notes with the records at each start, and after each received snapshot. Before
	// each own snapshot, it does the same for the caches and filters of the state machine.
	ChecksTails bool
	// With DeleteRetention, state streams are compacted without a minimum age.
	DeleteRetention time.Duration
	// Subscriptions enables subscriptions. Tests use pull-wake, because webhooks need a real network.
	Subscriptions bool
	EraseGrace    time.Duration // see node.Config

	Cluster func(*cluster.Config)
	HTTP    func(*httpapi.Config)
	Scrub   func(*scrub.Config)
	Tier    func(*Node, *tier.Config)
	// Consensus and Database replace the interfaces that the HTTP API of a node uses. Tests use
	// them to add faults.
	Consensus func(*Node, httpapi.Consensus) httpapi.Consensus
	Database  func(*Node, httpapi.Database) httpapi.Database
	// Machine wraps the state machine that the Raft log of a node uses.
	Machine func(*Node, cluster.Machine) cluster.Machine
	// Space returns how a node measures its disk. Without it, the disk has no limit.
	Space func(*Node) *datadir.SpaceConfig
	// Replica wraps the data that a snapshot replaces. Tests use it to limit the room on the disk.
	Replica func(*Node, consensus.Replica) consensus.Replica
}

// Cluster is a group of nodes with a simulated network and disks.
type Cluster struct {
	Net *clustertest.Network
	IDs []string // of all nodes, running or not

	t              testing.TB
	opts           Options
	gossip         *clustertest.Gossip
	restored       atomic.Int64 // number of databases that were replaced by a snapshot
	checkedAppends atomic.Int64 // see parts.checkCaches
	checkedStates  atomic.Int64
	checkedIDs     atomic.Int64
	disks          map[string]*disk
	clocks         map[string]*Clock
	moved          map[string]string   // peer addresses that differ from the default, by ID
	link           clustertest.Quality // of all links without a fault

	mu    sync.Mutex // guards the fields below
	rng   *rand.Rand
	nodes map[string]*Node // running nodes, by ID
}

// New starts a cluster and waits until it is ready. The cluster is closed at the end of the test.
func New(t testing.TB, opts Options) *Cluster {
	t.Helper()
	if opts.Nodes == 0 {
		opts.Nodes = 3
	}
	if opts.Log == nil {
		opts.Log = discardLog()
	}
	network := clustertest.NewNetwork()
	c := &Cluster{
		Net: network, t: t, opts: opts, gossip: clustertest.NewGossip(network),
		disks: map[string]*disk{}, clocks: map[string]*Clock{}, nodes: map[string]*Node{},
		moved: map[string]string{}, rng: rand.New(rand.NewPCG(opts.Seed, 1)),
	}
	for i := range opts.Nodes {
		id := fmt.Sprintf("n%d", i+1)
		c.IDs = append(c.IDs, id)
		c.disks[id], c.clocks[id] = c.newDisk(id), &Clock{}
	}
	if opts.Delay > 0 {
		c.link.Jitter = &clustertest.Jitter{Max: opts.Delay, Random: rand.New(rand.NewPCG(opts.Seed, 3))}
	}
	c.resetLinks()
	t.Cleanup(c.Close)
	if opts.IsStopped {
		return c
	}
	for _, id := range c.IDs {
		c.Start(id)
	}
	c.WaitReady()
	return c
}

// Start starts a node with the data on its disk.
func (c *Cluster) Start(id string) *Node {
	c.t.Helper()
	n, err := c.TryStart(id)
	if err != nil {
		c.t.Fatalf("start %s: %v", id, err)
	}
	return n
}

// TryStart is Start for a node that may fail to start.
func (c *Cluster) TryStart(id string) (*Node, error) {
	n, err := openNode(parts{
		id: id, clock: c.clocks[id], addr: c.addr(id), host: newHost(c.Net.HostAt(id, c.addr(id))), disco: c.gossip.Node(id),
		disk: c.disks[id], opts: &c.opts, members: c.IDs, restored: &c.restored, checkedAppends: &c.checkedAppends,
		checkedStates: &c.checkedStates, checkedIDs: &c.checkedIDs,
		fatal: func(err error) { c.t.Errorf("fatal error of %s: %v", id, err) },
	})
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[id] = n
	return n, nil
}

func (c *Cluster) newDisk(id string) *disk {
	if c.opts.OnDisk {
		return newRealDisk(c.opts.Dir, id)
	}
	return newDisk(c.opts.Dir, id)
}

// DataDir returns the data directory of a node.
func (c *Cluster) DataDir(id string) datadir.Dir { return c.disks[id].dir }

// resetLinks gives all links the quality that Options.Delay describes.
func (c *Cluster) resetLinks() {
	for _, from := range c.IDs {
		for _, to := range c.Others(from) {
			c.Net.SetQuality(from, to, c.link)
		}
	}
}

// Add starts another node, which joins the cluster.
func (c *Cluster) Add(id string) *Node {
	c.t.Helper()
	c.IDs = append(c.IDs, id)
	c.disks[id], c.clocks[id] = c.newDisk(id), &Clock{}
	c.resetLinks()
	return c.Start(id)
}

// Clock returns the clock of a node. It continues while the node does not run.
func (c *Cluster) Clock(id string) *Clock { return c.clocks[id] }

// Node returns a running node, or nil.
func (c *Cluster) Node(id string) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[id]
}

// Running returns all running nodes.
func (c *Cluster) Running() []*Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []*Node
	for _, id := range c.IDs {
		if n := c.nodes[id]; n != nil {
			out = append(out, n)
		}
	}
	return out
}

// Crash cuts the power of some nodes at the same time. Data that they have not synced is lost.
func (c *Cluster) Crash(ids ...string) {
	c.t.Helper()
	var all sync.WaitGroup
	for _, id := range ids {
		n := c.remove(id)
		if n == nil {
			continue
		}
		all.Go(func() {
			if err := n.crash(); err != nil {
				c.t.Errorf("close %s after its crash: %v", id, err)
			}
		})
	}
	all.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		if err := c.disks[id].powerCut(c.rng); err != nil {
			c.t.Errorf("cut the power of %s: %v", id, err)
		}
	}
}

// Stop stops a node as SIGTERM does.
func (c *Cluster) Stop(id string) {
	c.t.Helper()
	if n := c.remove(id); n != nil {
		if err := n.terminate(); err != nil {
			c.t.Errorf("stop %s: %v", id, err)
		}
	}
}

func (c *Cluster) remove(id string) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[id]
	delete(c.nodes, id)
	return n
}

// Close stops all nodes.
func (c *Cluster) Close() {
	c.t.Helper()
	c.Net.Heal()
	var all sync.WaitGroup
	for _, id := range c.IDs {
		all.Go(func() {
			if n := c.remove(id); n != nil {
				if err := n.crash(); err != nil {
					c.t.Errorf("close %s: %v", id, err)
				}
			}
		})
	}
	all.Wait()
}

// Eventually reports whether cond becomes true before a timeout.
func (c *Cluster) Eventually(cond func() bool) bool { return clustertest.Eventually(cond) }

// WaitReady waits until all running nodes are ready.
func (c *Cluster) WaitReady() {
	c.t.Helper()
	for _, n := range c.Running() {
		var err error
		if !c.Eventually(func() bool { err = n.Cluster.Ready(); return err == nil }) {
			c.t.Fatalf("%s is not ready: %v", n.ID, err)
		}
	}
}

// WaitLeader waits until the nodes with these IDs, or all running nodes, have the same leader among
// them.
func (c *Cluster) WaitLeader(ids ...string) *Node {
	c.t.Helper()
	if len(ids) == 0 {
		for _, n := range c.Running() {
			ids = append(ids, n.ID)
		}
	}
	leader := ""
	agreed := c.Eventually(func() bool {
		leader = ""
		for _, id := range ids {
			l, _, known := c.Node(id).Cluster.Leader()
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

// Others returns the IDs of all nodes except one.
func (c *Cluster) Others(id string) []string {
	return slices.DeleteFunc(slices.Clone(c.IDs), func(other string) bool { return other == id })
}

// CompareDatabases waits until all nodes have applied the same entries, and returns an error if
// their databases differ.
func (c *Cluster) CompareDatabases() error {
	sums := map[string]string{}
	var failed error
	same := c.Eventually(func() bool {
		clear(sums)
		applied := map[uint64]bool{}
		for _, n := range c.Running() {
			applied[n.Machine.AppliedIndex()] = true
			sum, err := n.Engine.Checksum(context.Background())
			failed = errors.Join(failed, err)
			sums[n.ID] = fmt.Sprintf("%d keys, %d bytes, %s", sum.Keys, sum.Bytes, sum.Hash)
		}
		return len(applied) == 1 || failed != nil
	})
	switch {
	case failed != nil:
		return fmt.Errorf("checksum: %w", failed)
	case !same:
		return errors.New("the nodes have not applied the same entries")
	}
	for _, sum := range sums {
		if sum != sums[c.IDs[0]] {
			return fmt.Errorf("databases differ: %v", sums)
		}
	}
	return nil
}

// WaitEqual fails the test if CompareDatabases returns an error.
func (c *Cluster) WaitEqual() {
	c.t.Helper()
	if err := c.CompareDatabases(); err != nil {
		c.t.Fatal(err)
	}
}

// isolate interrupts all connections of a node.
func (c *Cluster) isolate(id string) { c.Net.Isolate(id, c.IDs...) }
