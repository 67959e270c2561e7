package cluster

import (
	"context"
	"log/slog"
	"net"

	"mainstem/cluster/peer"
)

// Greet opens a connection as a member of a cluster and returns the error of the handshake.
func Greet(ctx context.Context, network peer.Network, addr, from, clusterID string, keys peer.JoinKeys) error {
	return GreetNode(ctx, network, peer.Target{Addr: addr}, from, clusterID, keys)
}

// GreetNode is Greet for a caller that also names the node that it expects.
func GreetNode(ctx context.Context, network peer.Network, to peer.Target, from, clusterID string, keys peer.JoinKeys) error {
	e, err := peer.Listen(peer.Config{
		NodeID: from, Network: dialOnly{network}, JoinKeys: keys, Membership: memberOf(clusterID), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	defer e.Close()
	c, err := e.Dial(ctx, peer.KindRPC, to)
	if err != nil {
		return err
	}
	return c.Close()
}

// memberOf is the peer.Membership of a node that only dials.
type memberOf string

func (m memberOf) ClusterID() string           { return string(m) }
func (memberOf) CheckCaller(peer.Hello) string { return "" }
func (memberOf) AddrsOf(string) []string       { return nil }
func (memberOf) RefusedBy(string, string)      {}

// dialOnly is a network on which the node does not listen.
type dialOnly struct{ peer.Network }

func (dialOnly) Listen() (net.Listener, error) { return noListener{}, nil }

type noListener struct{ net.Listener }

func (noListener) Close() error { return nil }

// SendRemovalNotice sends a removal notice to a node.
func (n *Node) SendRemovalNotice(ctx context.Context, id string) {
	n.sendRemovalNotice(ctx, id, n.addresses.addrOf(id))
}

// ForgetSpace makes this node accept new data until it receives the next report about a full disk.
func (n *Node) ForgetSpace() { n.space.full.Store(nil) }

// CheckLevel returns an error if a command with this feature level would be refused.
func (n *Node) CheckLevel(level byte) error { return n.levels.check(level) }

// ForgetLevel makes this node accept all feature levels until it receives the next report.
func (n *Node) ForgetLevel() { n.levels.current.Store(255) }

// BeginDeparture performs only the first step of Drain.
func (n *Node) BeginDeparture() { n.drainer.departure.begin() }

// Polls returns how often ClusterChecks has requested reports.
func (n *Node) Polls() uint64 { return n.poll.count.Load() }
