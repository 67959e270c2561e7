package clustertest

import (
	"context"
	"slices"
	"sync"

	"mainstem/cluster/gossip"
	"mainstem/internal/tasks"
)

// Gossip is a discovery in memory. Nodes find each other if their join addresses connect them,
// directly or through other nodes, and if the network between them works.
type Gossip struct {
	network *Network
	// DuringStart, if not nil, is called at the beginning of Discovery.Start.
	DuringStart func(*Discovery)

	mu       sync.Mutex // guards the fields below
	nodes    map[string]*Discovery
	forged   map[string]string // false peer addresses, by node ID
	failures map[string]error  // of probes, by name
	passEach map[string]int    // by name: each nth probe succeeds in spite of failures
	probes   int
}

// NewGossip returns a Gossip that uses the connections of a network.
func NewGossip(n *Network) *Gossip {
	return &Gossip{network: n, nodes: map[string]*Discovery{}, failures: map[string]error{}, passEach: map[string]int{}}
}

// FailProbes makes the probes of a node return err, which can be nil.
func (g *Gossip) FailProbes(name string, err error) { g.LoseProbes(name, 0, err) }

// LoseProbes is FailProbes, but each nth probe succeeds. With 0, none does.
func (g *Gossip) LoseProbes(name string, nth int, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failures[name], g.passEach[name] = err, nth
}

// Forge makes all nodes receive a false peer address of a node.
func (g *Gossip) Forge(id, peerAddr string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.forged == nil {
		g.forged = map[string]string{}
	}
	g.forged[id] = peerAddr
	g.notify()
}

// Discovery is the cluster.Discovery of one node. Its gossip address is its name.
type Discovery struct {
	gossip  *Gossip
	name    string
	changed tasks.Trigger

	// guarded by the lock of gossip
	self  gossip.Node
	seeds []string
}

// Node returns the Discovery of a node.
func (g *Gossip) Node(name string) *Discovery {
	return &Discovery{gossip: g, name: name, changed: tasks.NewTrigger()}
}

// Start implements cluster.Discovery.
func (d *Discovery) Start(self gossip.Node, seeds []string) error {
	g := d.gossip
	if g.DuringStart != nil {
		g.DuringStart(d)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	d.self, d.seeds = self, slices.Clone(seeds)
	g.nodes[d.name] = d
	g.notify()
	return nil
}

// Publish implements cluster.Discovery.
func (d *Discovery) Publish(self gossip.Node) error {
	d.gossip.mu.Lock()
	defer d.gossip.mu.Unlock()
	d.self = self
	d.gossip.notify()
	return nil
}

// Published returns the information that the node has published last.
func (d *Discovery) Published() gossip.Node {
	d.gossip.mu.Lock()
	defer d.gossip.mu.Unlock()
	return d.self
}

// AddSeeds implements cluster.Discovery.
func (d *Discovery) AddSeeds(addrs []string) {
	d.gossip.mu.Lock()
	defer d.gossip.mu.Unlock()
	for _, a := range addrs {
		if !slices.Contains(d.seeds, a) {
			d.seeds = append(d.seeds, a)
		}
	}
}

// Nodes implements cluster.Discovery.
func (d *Discovery) Nodes() []gossip.Node {
	g := d.gossip
	g.mu.Lock()
	defer g.mu.Unlock()
	seen := map[string]bool{d.name: true}
	var out []gossip.Node
	for next := []*Discovery{d}; len(next) > 0; next = next[1:] {
		for name, o := range g.nodes {
			if seen[name] || !g.linked(next[0], o) {
				continue
			}
			seen[name] = true
			next = append(next, o)
			p := o.self
			p.GossipAddr = name
			if forged, ok := g.forged[p.NodeID]; ok {
				p.PeerAddr = forged
			}
			if d.self.ClusterID == "" || p.ClusterID == "" || d.self.ClusterID == p.ClusterID {
				out = append(out, p)
			}
		}
	}
	return out
}

// Probe implements cluster.Discovery.
func (d *Discovery) Probe(_ context.Context, _, addr string) error {
	d.gossip.mu.Lock()
	defer d.gossip.mu.Unlock()
	if nth := d.gossip.passEach[addr]; nth > 0 {
		d.gossip.probes++
		if d.gossip.probes%nth == 0 {
			return nil
		}
	}
	return d.gossip.failures[addr]
}

// OtherClusterAt implements cluster.Discovery.
func (d *Discovery) OtherClusterAt(_ context.Context, addr string) string {
	g := d.gossip
	g.mu.Lock()
	defer g.mu.Unlock()
	if o := g.nodes[addr]; o != nil && o.self.ClusterID != d.self.ClusterID && g.network.reachable(d.name, addr) {
		return o.self.ClusterID
	}
	return ""
}

// SeedFailures implements cluster.Discovery.
func (d *Discovery) SeedFailures() []string { return nil }

// linked reports whether two nodes communicate directly. The caller holds mu.
func (g *Gossip) linked(a, b *Discovery) bool {
	if a.self.ClusterID != "" && b.self.ClusterID != "" && a.self.ClusterID != b.self.ClusterID {
		return false
	}
	return (slices.Contains(a.seeds, b.name) || slices.Contains(b.seeds, a.name)) && g.network.reachable(a.name, b.name)
}

// notify informs all nodes of a change. The caller holds mu.
func (g *Gossip) notify() {
	for _, d := range g.nodes {
		d.changed.Request()
	}
}

// Conflicts implements cluster.Discovery. It detects none.
func (d *Discovery) Conflicts() []gossip.Conflict { return nil }

// Changed implements cluster.Discovery.
func (d *Discovery) Changed() <-chan struct{} { return d.changed }

// Addr implements cluster.Discovery.
func (d *Discovery) Addr() string { return d.name }

// IsSelf implements cluster.Discovery.
func (d *Discovery) IsSelf(addr string) bool { return addr == d.name }

// Close implements cluster.Discovery.
func (d *Discovery) Close() error {
	g := d.gossip
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.nodes[d.name] == d {
		delete(g.nodes, d.name)
		g.notify()
	}
	return nil
}
