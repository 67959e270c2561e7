package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"time"

	"mainstem/cluster/gossip"
	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/internal/netfault"
	"mainstem/internal/tasks"
)

// probeInterval is the time between two probes of the ports of a member.
const probeInterval = 5 * time.Second

const (
	// gossipAttempts must all fail before a port counts as blocked. A lost datagram or a busy process fails only some.
	gossipAttempts = 4
	// repeatsNotice of the last 16 probes must have needed a further attempt for a notice about lost packets.
	repeatsNotice = 3
)

// pathProbe opens new connections to each member that sends reports. The reports do not show a blocked port: they use
// open connections, and one direction is enough for them.
type pathProbe struct {
	peers     *peer.Endpoint
	discovery Discovery
	addresses *addressBook
	reports   *reportTable
	list      *conditions.List
	leader    func() string

	mu     sync.Mutex            // guards faults
	faults map[string]pathFaults // of the last probe, by member
}

// pathFaults has a fault for each port of a member that this node cannot use.
type pathFaults struct {
	peer, gossip, loss []conditions.Fault
	repeats            uint16 // a bit for each of the last probes, which is set if only a further attempt has succeeded
}

func (p *pathProbe) watch() {
	p.list.Watch(conditions.PeerPortBlocked, func() []conditions.Fault { return p.current().peer })
	p.list.Watch(conditions.PacketsLost, func() []conditions.Fault { return p.current().loss })
	p.list.Watch(conditions.GossipBlocked, func() []conditions.Fault { return p.current().gossip })
}

// current omits the members that have become unreachable, because the status explains these. It also omits what the
// machine of one of the two nodes explains.
func (p *pathProbe) current() (all pathFaults) {
	own, leader := p.list.Current(), p.leader()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(p.faults)) {
		r, ok := p.reports.recent(id)
		stands := func(k *conditions.Kind) bool {
			return slices.ContainsFunc(slices.Concat(own, r.Conditions), func(c conditions.Condition) bool { return c.Kind == k.Name })
		}
		if !ok || stands(conditions.OpenFilesLow) {
			continue
		}
		for _, f := range p.faults[id].peer {
			if id == leader && p.reports.hasFailed(id) { // No open connection is left either.
				f.Severity, f.Cause = conditions.Critical, f.Cause+"; "+id+" is the leader, so all writes through this node fail"
			}
			all.peer = append(all.peer, f)
		}
		all.gossip = append(all.gossip, p.faults[id].gossip...)
		if n := bits.OnesCount16(p.faults[id].repeats); n >= repeatsNotice && !stands(conditions.ProcessStarved) {
			cause := fmt.Sprintf("%d of the last 16 probes of %s had to be repeated", n, id)
			all.loss = append(all.loss, conditions.Fault{Subject: id, Cause: cause})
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
		before := p.faults
		p.faults = map[string]pathFaults{}
		for i, r := range reports {
			results[i].repeats |= before[r.NodeID].repeats << 1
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
	err := p.discovery.Probe(ctx, id, r.GossipAddr)
	for attempt := 1; errors.Is(err, gossip.ErrNoDatagram) && attempt < gossipAttempts && ctx.Err() == nil; attempt++ {
		if err = p.discovery.Probe(ctx, id, r.GossipAddr); err == nil {
			faults.repeats = 1
		}
	}
	if err != nil {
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
