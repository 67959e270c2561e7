package settings

import (
	"errors"
	"net"
	"slices"
	"strings"

	"mainstem/cluster/peer/peertls"
)

// JoinTokenAdvice explains how an operator makes nodes authenticate each other.
const JoinTokenAdvice = "run `mainstem cluster new-token --file join-token` once, copy the file to every node, " +
	"and start every node with --join-token-file join-token (cluster.join_token_file)"

// JoinTokenFileVariable is the environment variable of cluster.join_token_file.
const JoinTokenFileVariable = "DS_CLUSTER__JOIN_TOKEN_FILE"

// Authenticated reports whether this node has a join token. With it, nodes authenticate each other
// and encrypt all that they exchange. Without it, this node accepts at most nodes on the same machine.
func (p Peers) Authenticated() bool { return p.JoinTokenFile != "" }

var errCredentialsWithoutJoinToken = errors.New("a node that requires credentials from clients admits members only with " +
	"a join token, because a member can read all data; " + JoinTokenAdvice)

// RefusesPeers returns the reason why this node can have no other members, or nil.
func (c *Config) RefusesPeers() error {
	if !c.Peers.Authenticated() && (c.Auth.required() || c.TLS.Mode == ModeMTLS) {
		return errCredentialsWithoutJoinToken
	}
	return nil
}

// Bind returns the address at which this node listens for other nodes, given the configured one.
func (p Peers) Bind(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || p.Authenticated() || isLoopback(host) {
		return addr
	}
	return net.JoinHostPort("127.0.0.1", port)
}

// Host returns the host with which other nodes connect to this one.
func (p Peers) Host() string {
	if p.advertiseHost != "" {
		return p.advertiseHost
	}
	host, _, _ := net.SplitHostPort(p.Addr)
	return host
}

// Advertised returns the address with which other nodes reach a listener of this node. bound is the
// address of the listener. Its port differs from the configured one if that is 0.
func (p Peers) Advertised(bound net.Addr) string {
	_, port, err := net.SplitHostPort(bound.String())
	if err != nil { // neither TCP nor UDP
		return bound.String()
	}
	return net.JoinHostPort(p.Host(), port)
}

// AdvertisedGossip returns the address with which other nodes reach the gossip port, or "" if
// package gossip must determine it.
func (p Peers) AdvertisedGossip() string {
	_, port, err := net.SplitHostPort(p.GossipAddr)
	if err != nil || port == "0" || p.advertiseHost == "" {
		return ""
	}
	return net.JoinHostPort(p.advertiseHost, port)
}

// Dialable reports whether a program can connect to a host. "" and 0.0.0.0 mean all interfaces of
// this machine, so they are valid only for listeners.
func Dialable(host string) bool {
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return host != "" && (ip == nil || !ip.IsUnspecified())
}

// isLoopback reports whether a host is this machine by its name or its address. Names are not
// resolved.
func isLoopback(host string) bool {
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// validatePeers checks the settings of the connections between nodes.
func (c *Config) validatePeers() (problems []error) {
	p, check := c.Peers, checkInto(&problems, "cluster.advertise_host", "cluster.peer_address")
	check(Dialable(p.Host()), "cluster.advertise_host (--advertise-host): other nodes cannot connect to %q, "+
		"the host of --peer-addr; set the host name or the IP address of this machine", p.Host())
	check = checkInto(&problems, "server.bind_address", "server.admin_address", "cluster.peer_address", "cluster.gossip_address")
	check(!collide(c.Server.Addr, p.Addr), "cluster.peer_address (--peer-addr): %s is also --addr", p.Addr)
	check(!collide(c.Server.Addr, p.GossipAddr), "cluster.gossip_address (--gossip-addr): %s is also --addr", p.GossipAddr)
	check(!collide(p.Addr, p.GossipAddr), "cluster.gossip_address (--gossip-addr): %s is also --peer-addr", p.GossipAddr)
	for _, other := range [][2]string{{"addr", c.Server.Addr}, {"peer-addr", p.Addr}, {"gossip-addr", p.GossipAddr}} {
		check(c.Server.AdminAddr == "" || !collide(c.Server.AdminAddr, other[1]),
			"server.admin_address (--admin-addr): %s is also --%s", c.Server.AdminAddr, other[0])
	}
	check = checkInto(&problems, "cluster.tls.")
	tls := p.TLS.Mode != peertls.Off
	for _, file := range []struct{ key, path string }{
		{"cert_path (--peer-tls-cert)", p.TLS.CertPath},
		{"key_path (--peer-tls-key)", p.TLS.KeyPath},
		{"ca_path (--peer-tls-ca)", p.TLS.CAPath},
	} {
		check(tls || file.path == "", "cluster.tls.%s: cluster.tls.mode is off; set it to permissive or required", file.key)
		check(!tls || file.path != "", "cluster.tls.%s: cluster.tls.mode %s needs this file", file.key, p.TLS.Mode)
	}
	if p.Authenticated() {
		return problems
	}
	remote := slices.IndexFunc(c.Cluster.Join, func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return !isLoopback(host)
	})
	check = checkInto(&problems, "cluster.join", "cluster.tls.mode")
	switch refusal := c.RefusesPeers(); {
	case refusal != nil && len(c.Cluster.Join) > 0:
		check(false, "cluster.join (--join): %v", refusal)
	case refusal != nil && c.Cluster.BootstrapExpect > 1:
		check(false, "cluster.bootstrap_expect (--bootstrap-expect): %v", refusal)
	case remote >= 0:
		check(false, "cluster.join (--join): %s is not a loopback address, "+
			"and nodes on different machines have to authenticate each other; %s", c.Cluster.Join[remote], JoinTokenAdvice)
	}
	check(!tls, "cluster.tls.mode (--peer-tls): TLS between nodes needs a join token; %s", JoinTokenAdvice)
	return problems
}

// collide reports whether two listeners need the same port. Addresses of two different interfaces
// can have the same port.
func collide(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	return portA == portB && portA != "0" && (hostA == hostB || !Dialable(hostA) || !Dialable(hostB))
}
