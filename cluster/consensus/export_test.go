package consensus

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"mainstem/cluster/peer"
)

// CommitNotification is a commitNotification.
type CommitNotification = commitNotification

// watchedSender passes each notification to sent before it sends it.
type watchedSender struct {
	*raftNode
	sent func(*raft.AppendEntriesRequest)
}

func (w watchedSender) sendNotification(to raft.Server, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	w.sent(q)
	return w.raftNode.sendNotification(to, q, a)
}

// WatchNotifications calls before each attempt to send a notification before, which may block, and
// sent with each request.
func (g *Group) WatchNotifications(before func(CommitNotification), sent func(*raft.AppendEntriesRequest)) {
	g.notifier.mu.Lock()
	defer g.notifier.mu.Unlock()
	g.notifier.onSend, g.notifier.sender = before, watchedSender{g.node, sent}
}

// NewestNotification returns the newest notification of this node.
func (g *Group) NewestNotification() CommitNotification {
	n, _ := g.notifier.latest()
	return n
}

// Term returns the current term.
func (g *Group) Term() uint64 { return g.node.term() }

// BecomeCandidate starts an election.
func (g *Group) BecomeCandidate() error { return g.node.startElection() }

// AppendTo sends an AppendEntries request to another node, with this node as the sender.
func (g *Group) AppendTo(to string, q raft.AppendEntriesRequest) error {
	q.RPCHeader, q.Leader = g.node.header(), g.node.address() //nolint:staticcheck // The field is still sent.
	return g.node.current.Load().transport.NetworkTransport.AppendEntries(raft.ServerID(to),
		raft.ServerAddress(g.peers.Addr(to)), &q, new(raft.AppendEntriesResponse))
}

// Forward sends an envelope to the leader without checks, and returns the error of the leader.
func (g *Group) Forward(ctx context.Context, envelope []byte) error {
	_, err := g.peers.Call(ctx, g.leader.get().ID, peer.LaneBatches, methodBatch, envelope)
	return err
}

// Measured is measured.
func Measured(log LogStore) MeasuredLog { return measured(log) }

// RefuseEntries makes this leader refuse each write until the result is called.
func (g *Group) RefuseEntries() (repair func()) {
	g.entries.inProgress.Close()
	return g.entries.inProgress.Open
}

// ForgetReadiness makes this leader one that is not ready.
func (g *Group) ForgetReadiness() { g.node.readyTerm.Store(0) }

// lossyPeers fails each call while isLossy is true.
type lossyPeers struct {
	Peers
	isLossy atomic.Bool
}

func (p *lossyPeers) Call(ctx context.Context, id string, lane peer.Lane, method byte, body []byte) ([]byte, error) {
	if p.isLossy.Load() {
		return nil, peer.NoEffect(net.ErrClosed)
	}
	return p.Peers.Call(ctx, id, lane, method, body)
}

// LoseForwardedBatches keeps the batches of this node from the leader until the result is called. Call it before the first write.
func (g *Group) LoseForwardedBatches() (repair func()) {
	p := &lossyPeers{Peers: g.peers}
	p.isLossy.Store(true)
	g.proposer.peers = p
	return func() { p.isLossy.Store(false) }
}
