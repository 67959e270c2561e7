package hosts_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster/hosts"
)

// answer is the response of a nameServer. Without addresses, it is an error.
type answer struct {
	after time.Duration
	ips   []string
}

type nameServer struct {
	answer  atomic.Pointer[answer]
	queries atomic.Int64
}

func (s *nameServer) set(after time.Duration, ips ...string) { s.answer.Store(&answer{after, ips}) }

func (s *nameServer) LookupIPAddr(context.Context, string) (addrs []net.IPAddr, _ error) {
	s.queries.Add(1)
	a := s.answer.Load()
	time.Sleep(a.after)
	if len(a.ips) == 0 {
		return nil, &net.DNSError{IsNotFound: true}
	}
	for _, ip := range a.ips {
		addrs = append(addrs, net.IPAddr{IP: net.ParseIP(ip)})
	}
	return addrs, nil
}

type fakeConn struct {
	net.Conn
	addr string
}

const silentIP, closedIP = "2001:db8::1", "192.0.2.99"

func fakeDial(ctx context.Context, _, addr string) (net.Conn, error) {
	switch ip, _, _ := net.SplitHostPort(addr); {
	case ip == silentIP || ctx.Err() != nil:
		<-ctx.Done()
		return nil, ctx.Err()
	case ip == closedIP:
		return nil, syscall.ECONNREFUSED
	}
	return fakeConn{addr: addr}, nil
}

func wantDial(t *testing.T, c *hosts.Cache, ip string, after time.Duration) {
	t.Helper()
	began := time.Now()
	conn, err := c.Dial(t.Context(), fakeDial, "a.test:1")
	if took := time.Since(began); err != nil || conn != (fakeConn{addr: ip + ":1"}) || took != after {
		t.Fatalf("got %v, %v after %v, want %s after %v", conn, err, took, ip, after)
	}
}

func TestDialUsesTheLastKnownAddressOnlyWhileDNSFailsOrIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dns nameServer
		c := hosts.NewCache(&dns)
		dns.set(time.Second, "192.0.2.1")
		wantDial(t, c, "192.0.2.1", time.Second)
		dns.set(0, "192.0.2.2")
		wantDial(t, c, "192.0.2.2", 0)
		dns.set(0)
		wantDial(t, c, "192.0.2.2", 0)

		dns.set(5*time.Second, "192.0.2.3")
		wantDial(t, c, "192.0.2.2", 50*time.Millisecond)
		wantDial(t, c, "192.0.2.2", 0)
		time.Sleep(5 * time.Second)
		if got := dns.queries.Load(); got != 4 {
			t.Fatalf("got %d queries, want 4", got)
		}
		dns.set(0)
		wantDial(t, c, "192.0.2.3", 0)
	})
}

func TestDialTriesAllAddressesOfAHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dns nameServer
		dns.set(0, silentIP, closedIP, "192.0.2.1", "192.0.2.2")
		wantDial(t, hosts.NewCache(&dns), "192.0.2.1", 100*time.Millisecond)
	})
}

func TestDialReportsEachCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dns nameServer
		c := hosts.NewCache(&dns)
		wantError := func(ctx context.Context, isOfDNS, isRefused bool) {
			t.Helper()
			_, err := c.Dial(ctx, fakeDial, "a.test:1")
			if errors.As(err, new(*net.DNSError)) != isOfDNS || errors.Is(err, syscall.ECONNREFUSED) != isRefused {
				t.Fatalf("got %v, want a DNS error: %v, and a refusal: %v", err, isOfDNS, isRefused)
			}
		}
		dns.set(0)
		wantError(t.Context(), true, false)
		dns.set(0, closedIP)
		wantError(t.Context(), false, true)
		dns.set(0)
		wantError(t.Context(), true, true)
		wantError(hosts.WithoutFallback(t.Context()), true, false)
	})
}
