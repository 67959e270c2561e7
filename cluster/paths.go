package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"net"
	"slices"
	"sync"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/gossip"
	"mainstem/cluster/hosts"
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

// pathProbe opens new connections to each member. The reports do not show a blocked port: they use open connections, and
// one direction is enough for them.
type pathProbe struct {
	peers     *peer.Endpoint
	discovery Discovery
	addresses *addressBook
	reports   *reportTable
	list      *conditions.List
	group     *consensus.Group

	mu      sync.Mutex            // guards the fields below
	faults  map[string]pathFaults // of the last probe, by member
	address []conditions.Fault    // of probeOwnAddress
}

// pathFaults has a fault for each port of a member that this node cannot use.
type pathFaults struct {
	peer, gossip, loss, large []conditions.Fault
	repeats                   uint16 // a bit for each of the last probes, which is set if only a further attempt has succeeded
}

func (p *pathProbe) watch() {
	p.list.Watch(conditions.PeerPortBlocked, func() []conditions.Fault { return p.current().peer })
	p.list.Watch(conditions.PacketsLost, func() []conditions.Fault { return p.current().loss })
	p.list.Watch(conditions.GossipBlocked, func() []conditions.Fault { return p.current().gossip })
	p.list.Watch(conditions.LargePacketsLost, func() (all []conditions.Fault) {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, f := range p.faults { // This includes unreachable members, because a report can be large.
			all = append(all, f.large...)
		}
		return all
	})
	p.list.Watch(conditions.AddressWrong, func() []conditions.Fault {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.address
	})
}

// onEither returns a condition that stands on this node or in the report of a member.
func onEither(k *conditions.Kind, own []conditions.Condition, r report) (conditions.Condition, bool) {
	for _, list := range [...][]conditions.Condition{own, r.Conditions} {
		if i := slices.IndexFunc(list, func(c conditions.Condition) bool { return c.Kind == k.Name }); i >= 0 {
			return list[i], true
		}
	}
	return conditions.Condition{}, false
}

// current omits the members that have become unreachable, because the status explains these. It also omits what the
// machine of one of the two nodes explains.
func (p *pathProbe) current() (all pathFaults) {
	own, leader := p.list.Current(), p.group.Leader().ID
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(p.faults)) {
		r, ok := p.reports.recent(id)
		if _, lacksFiles := onEither(conditions.OpenFilesLow, own, r.report); !ok || lacksFiles {
			continue
		}
		fix := ""
		if c, ok := onEither(conditions.AddressWrong, own, r.report); ok {
			fix = "first correct the advertised address of " + c.Node
		}
		for _, f := range p.faults[id].peer {
			if id == leader && p.reports.hasFailed(id) { // No open connection is left either.
				f.Severity, f.Cause = conditions.Critical, f.Cause+"; "+id+" is the leader, so all writes through this node fail"
			}
			f.Fix = cmp.Or(f.Fix, fix)
			all.peer = append(all.peer, f)
		}
		for _, f := range p.faults[id].gossip {
			f.Fix = fix
			all.gossip = append(all.gossip, f)
		}
		_, isStarved := onEither(conditions.ProcessStarved, own, r.report)
		if n := bits.OnesCount16(p.faults[id].repeats); n >= repeatsNotice && !isStarved {
			cause := fmt.Sprintf("%d of the last 16 probes of %s had to be repeated", n, id)
			all.loss = append(all.loss, conditions.Fault{Subject: id, Cause: cause})
		}
	}
	return all
}

// run probes all members at each probeInterval until ctx ends.
func (p *pathProbe) run(ctx context.Context) {
	ctx = hosts.WithoutFallback(ctx) // A node forgets the last known addresses when it restarts.
	for tasks.Sleep(ctx, probeInterval) == nil {
		members := p.group.Members()
		before := p.faults // Only this goroutine changes it.
		results := make([]pathFaults, len(members))
		var probes sync.WaitGroup
		for i, m := range members {
			if m.ID != p.addresses.nodeID {
				probes.Go(func() { results[i] = p.probe(ctx, m.ID, before[m.ID]) })
			}
		}
		address := p.probeOwnAddress(ctx)
		probes.Wait()
		p.mu.Lock()
		p.faults, p.address = map[string]pathFaults{}, address
		for i, m := range members {
			results[i].repeats |= before[m.ID].repeats << 1
			p.faults[m.ID] = results[i]
		}
		p.mu.Unlock()
	}
}

// probe sends large packets only if something has failed that they could explain.
func (p *pathProbe) probe(ctx context.Context, id string, before pathFaults) (faults pathFaults) {
	r, isReachable := p.reports.recent(id)
	if isReachable && r.leaving() || p.reports.hasOtherJoinToken(id) { // The status explains both.
		return faults
	}
	to := peer.Target{ID: id, Addr: p.addresses.addrOf(id)}
	isSuspect := p.peers.TakeUnanswered(id) || r.Stalled != "" || before.large != nil
	c, err := p.peers.Dial(ctx, peer.KindRPC, to)
	if err == nil {
		c.Close()
	}
	pair := pairOf(p.addresses.nodeID, id)
	switch {
	case err == nil && isSuspect && p.peers.LosesLargePackets(ctx, to, methodEcho):
		faults.large = []conditions.Fault{{Subject: pair, IsOfCluster: true,
			Cause: "small messages pass between " + pair + ", but one of 10 kB gets no response"}}
	case errors.Is(err, peer.ErrTLSTimeout) && p.respondsAtOnce(ctx, r.report):
		faults.large = []conditions.Fault{{Subject: pair, IsOfCluster: true,
			Cause: "small messages pass between " + pair + ", but the TLS handshake, which has large ones, times out"}}
	}
	if !isReachable {
		return faults
	}
	if err != nil {
		faults.peer = []conditions.Fault{{Subject: id, Cause: fmt.Sprintf("%s at %s: %s", id, to.Addr, explainContact(err).Cause)}}
		if faults.large != nil {
			faults.peer[0].Fix = conditions.LargePacketsLost.Fix
		} else if isRefusal(err) || errors.Is(err, peer.ErrNoTLS) || errors.As(err, new(*net.DNSError)) {
			faults.peer[0].Fix = explainContact(err).Remedy
		}
	}
	faults.gossip, faults.repeats = p.probeGossip(ctx, r.report)
	return faults
}

// respondsAtOnce reports whether a member responds to one datagram, and both nodes have the descriptors and the CPU time for
// a connection.
func (p *pathProbe) respondsAtOnce(ctx context.Context, r report) bool {
	own := p.list.Current()
	_, lacksFiles := onEither(conditions.OpenFilesLow, own, r)
	_, isStarved := onEither(conditions.ProcessStarved, own, r)
	return !lacksFiles && !isStarved && r.GossipAddr != "" && p.discovery.Probe(ctx, r.NodeID, r.GossipAddr) == nil
}

// probeGossip returns the fault of the gossip port, and the lowest bit of pathFaults.repeats.
func (p *pathProbe) probeGossip(ctx context.Context, r report) (faults []conditions.Fault, repeats uint16) {
	id := r.NodeID
	if r.GossipAddr == "" || ctx.Err() != nil {
		return nil, 0
	}
	err := p.discovery.Probe(ctx, id, r.GossipAddr)
	for attempt := 1; errors.Is(err, gossip.ErrNoDatagram) && attempt < gossipAttempts && ctx.Err() == nil; attempt++ {
		if err = p.discovery.Probe(ctx, id, r.GossipAddr); err == nil {
			repeats = 1
		}
	}
	if err != nil {
		faults = []conditions.Fault{{Subject: id, Cause: fmt.Sprintf("%s at %s: %v", id, r.GossipAddr, err)}}
	}
	return faults, repeats
}

// explainContact says why a connection or a request to a member has failed.
func explainContact(err error) netfault.Fault {
	if errors.Is(err, peer.ErrNoTLS) {
		return netfault.Fault{Cause: "it closes the TLS handshake, as a node without TLS does, or a proxy in front of a stopped node",
			Remedy: "if the node runs, give it the join token and the version of the others, and compare cluster.tls.mode " +
				"(docs/guides/tls.md); otherwise start it"}
	}
	if _, ok := errors.AsType[*peer.HandshakeError](err); !ok {
		if fault, ok := netfault.Of(err); ok {
			return fault
		}
	}
	return netfault.Fault{Cause: conditions.OneLine(err.Error()),
		Remedy: "read the logs of both nodes, and compare their addresses, join tokens and TLS settings"}
}
