package peer

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"mainstem/cluster/hosts"
)

// Network opens the peer port of this node and connects to the peer ports of other nodes.
type Network interface {
	Listen() (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

const keepAlive = 15 * time.Second

// TCP is a Network over TCP. It resolves host names for each connection, so the IP address of another
// node may change.
type TCP struct {
	Bind string // HOST:PORT on which the node listens

	// MayDial returns an error for an IP address to which this node must not connect. nil allows all.
	MayDial func(ip netip.Addr) error
	// Hosts supplies the last known address of a node while DNS is unavailable. nil: the connection fails.
	Hosts *hosts.Cache
}

// Listen opens the peer port.
func (t TCP) Listen() (net.Listener, error) {
	l, err := net.Listen("tcp", t.Bind)
	if err != nil {
		return nil, fmt.Errorf("listen for other nodes on %s: %w", t.Bind, err)
	}
	return l, nil
}

// Dial connects to a peer port.
func (t TCP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAlive: keepAlive}
	if t.MayDial != nil {
		d.Control = func(_, resolved string, _ syscall.RawConn) error {
			to, err := netip.ParseAddrPort(resolved)
			if err != nil {
				return err
			}
			return t.MayDial(to.Addr().Unmap())
		}
	}
	if t.Hosts != nil {
		return t.Hosts.Dial(ctx, d.DialContext, addr)
	}
	return d.DialContext(ctx, "tcp", addr)
}
