package hosts

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"
)

// attemptDelay is the head start of each address of a host over the next one.
const attemptDelay = 100 * time.Millisecond

// DialFunc is the signature of net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Dial opens a TCP connection to HOST:PORT, at one of the addresses that Lookup returns.
func (c *Cache) Dial(ctx context.Context, dial DialFunc, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || net.ParseIP(host) != nil {
		return dial(ctx, "tcp", addr)
	}
	addrs, lookupErr := c.Lookup(ctx, host)
	if len(addrs) == 0 {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: lookupErr}
	}
	conn, err := dialAny(ctx, dial, addrs, port)
	if err != nil && lookupErr != nil {
		return nil, fmt.Errorf("%w; at the last known address: %w", lookupErr, err)
	}
	return conn, err
}

// dialAny returns the first connection, or the first error. The attempts overlap, so that a host with a broken IPv6
// route is reached over IPv4 in time.
func dialAny(ctx context.Context, dial DialFunc, addrs []net.IPAddr, port string) (conn net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type attempt struct {
		conn net.Conn
		err  error
	}
	results := make(chan attempt, len(addrs))
	for _, ip := range addrs {
		headStart, done := context.WithTimeout(ctx, attemptDelay)
		go func() {
			defer done()
			c, err := dial(ctx, "tcp", net.JoinHostPort(ip.String(), port))
			if err == nil {
				cancel()
			}
			results <- attempt{c, err}
		}()
		<-headStart.Done()
	}
	for range addrs {
		switch a := <-results; {
		case a.err != nil:
			err = cmp.Or(err, a.err)
		case conn == nil:
			conn = a.conn
		default:
			a.conn.Close()
		}
	}
	if conn == nil {
		return nil, err
	}
	return conn, nil
}
