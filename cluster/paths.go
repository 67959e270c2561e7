package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/internal/netfault"
	"mainstem/internal/tasks"
)

// probeInterval is the time between two probes of the ports of a member.
const probeInterval = 5 * time.Second

// pathProbe opens new connections to each member that sends reports. The reports do not show a blocked port: they use
// open connections, and one direction is enough for them.
type pathProbe struct {
	peers     *peer.Endpoint
	discovery Discovery
	addresses *addressBook
	reports   *reportTable

	mu     sync.Mutex            // guards faults
	faults map[string]pathFaults // of the last probe, by member
}

// pathFaults has a fault for each port of a member that this node cannot use.
type pathFaults struct{ peer, gossip []conditions.Fault }

func (p *pathProbe) watch(list *conditions.List) {
	list.Watch(conditions.PeerPortBlocked, func() []conditions.Fault { return p.current().peer })
	list.Watch(conditions.GossipBlocked, func() []conditions.Fault { return p.current().gossip })
}

// current omits the members that have become unreachable, because the status explains these.
func (p *pathProbe) current() (all pathFaults) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(p.faults)) {
		if _, ok := p.reports.recent(id); ok {
			all.peer, all.gossip = append(all.peer, p.faults[id].peer...), append(all.gossip, p.faults[id].gossip...)
		}
	}
	return all
}

// run probes all members at each probeInterval until ctx ends.
func (p *pathProbe) run(ctx context.Context) {
	for tasks.Sleep(ctx, probeInterval) == nil {
		reports := p.reports.allRecent()
		results := make([]pathFaults, len(reports))
		var probes sync.WaitGroup
		for i, r := range reports {
			probes.Go(func() { results[i] = p.probe(ctx, r.report) })
		}
		probes.Wait()
		p.mu.Lock()
		p.faults = map[string]pathFaults{}
		for i, r := range reports {
			p.faults[r.NodeID] = results[i]
		}
		p.mu.Unlock()
	}
}

func (p *pathProbe) probe(ctx context.Context, r report) (faults pathFaults) {
	id, addr := r.NodeID, p.addresses.addrOf(r.NodeID)
	if r.leaving() || p.reports.hasOtherJoinToken(id) { // The status explains both.
		return faults
	}
	if c, err := p.peers.Dial(ctx, peer.KindRPC, peer.Target{ID: id, Addr: addr}); err != nil {
		why := explainContact(err)
		faults.peer = []conditions.Fault{{Subject: id, Cause: fmt.Sprintf("%s at %s: %s", id, addr, why.Cause)}}
	} else {
		c.Close()
	}
	if r.GossipAddr == "" || ctx.Err() != nil {
		return faults
	}
	if err := p.discovery.Probe(ctx, id, r.GossipAddr); err != nil {
		faults.gossip = []conditions.Fault{{Subject: id, Cause: fmt.Sprintf("%s at %s: %v", id, r.GossipAddr, err)}}
	}
	return faults
}

// explainContact says why a connection or a request to a member has failed.
func explainContact(err error) netfault.Fault {
	if _, ok := errors.AsType[*peer.HandshakeError](err); !ok {
		if fault, ok := netfault.Of(err); ok {
			return fault
		}
	}
	return netfault.Fault{Cause: conditions.OneLine(err.Error()),
		Remedy: "read the logs of both nodes, and compare their addresses, join tokens and TLS settings"}
}
