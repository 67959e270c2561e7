package cluster

import (
	"context"
	"net"

	"mainstem/cluster/peer"
	"mainstem/internal/tasks"
)

// groupPeers implements consensus.Peers.
type groupPeers struct{ *Node }

// Addr implements consensus.Peers.
func (n groupPeers) Addr(id string) string { return n.addresses.addrOf(id) }

// DialRaft implements consensus.Peers.
func (n groupPeers) DialRaft(ctx context.Context, id, addr string) (net.Conn, error) {
	if n.exclusion.isolated.Load() {
		return nil, errIsolated
	}
	return n.peers.Dial(ctx, peer.KindRaw, peer.Target{ID: id, Addr: addr})
}

// Call implements consensus.Peers.
func (n groupPeers) Call(ctx context.Context, id string, lane peer.Lane, method byte, body []byte) ([]byte, error) {
	return n.peers.Call(ctx, peer.Target{ID: id, Addr: n.addresses.addrOf(id)}, lane, method, body)
}

// PortClosed implements consensus.Peers.
func (n groupPeers) PortClosed(ctx context.Context, id string) bool {
	return n.peers.PortClosed(ctx, n.addresses.addrOf(id))
}

// groupMembership implements consensus.Membership.
type groupMembership struct{ *Node }

// CheckCommands implements consensus.Membership.
func (n groupMembership) CheckCommands(envelope []byte) error {
	if err := n.space.check(envelope); err != nil {
		return err
	}
	return n.levels.checkEnvelope(envelope)
}

// Level implements consensus.Membership.
func (n groupMembership) Level() byte { return byte(n.levels.current.Load()) }

// LeaderChanged implements consensus.Membership.
func (n groupMembership) LeaderChanged(id string) {
	last, _ := n.reports.get(id)
	n.tokens.setLeader(id, last.report)
	n.levels.update() // The members can have changed since the last report.
	n.reporter.exchangeSoon()
}

// Lead implements consensus.Membership. It updates the members, and runs the tasks of Local.Lead.
func (n groupMembership) Lead(ctx context.Context) {
	n.reporter.exchangeSoon()
	var running tasks.Group
	running.Go(func() { n.changes.run(ctx) })
	running.Go(func() { n.cfg.Local.Lead(ctx) })
	running.Wait()
}
