package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"

	"mainstem/cluster/hosts"
	"mainstem/cluster/peer"
	"mainstem/internal/phase"
	"mainstem/node/settings"
)

// peerNetwork returns the network between the nodes, which uses the peer port of this node.
func (s *server) peerNetwork() peer.Network {
	network := boundNetwork{listener: s.ports.peers}
	network.Hosts = hosts.NewCache(net.DefaultResolver)
	if err := s.cfg.RefusesPeers(); err != nil {
		network.MayDial = func(netip.Addr) error { return err }
	} else if !s.cfg.Peers.Authenticated() {
		network.MayDial = (&localPeers{log: s.log}).mayDial
	}
	if s.credentials.peerTLS == nil {
		return network
	}
	return s.credentials.peerTLS.Wrap(network)
}

// refuse ends Run, because this node must not run beside another member.
func (s *server) refuse(reason error) {
	select {
	case s.refusal <- phase.Join.In(reason):
	default: // The first reason is sufficient.
	}
}

// awaitRefusal returns the error of refuse, or nil when ctx ends.
func (s *server) awaitRefusal(ctx context.Context) error {
	select {
	case err := <-s.refusal:
		return err
	case <-ctx.Done():
		return nil
	}
}

// boundNetwork is the TCP network with a listener that is already open. A port that is in use is thus
// found before any file is created.
type boundNetwork struct {
	peer.TCP
	listener net.Listener
}

// Listen implements peer.Network.
func (n boundNetwork) Listen() (net.Listener, error) { return n.listener, nil }

// localPeers permits connections to this machine only. A node uses it if it cannot authenticate other
// nodes.
type localPeers struct {
	log  *slog.Logger
	once sync.Once // logs the first member on another machine
}

var errOtherMachine = errors.New("the node is on another machine, and this node has no join token (cluster.join_token_file)")

// mayDial returns an error for an address of another machine.
func (p *localPeers) mayDial(ip netip.Addr) error {
	if ip.IsLoopback() {
		return nil
	}
	p.once.Do(func() {
		p.log.Error("no connection to a node on another machine: the nodes cannot authenticate each other",
			"ip", ip, "fix", settings.JoinTokenAdvice)
	})
	return errOtherMachine
}
