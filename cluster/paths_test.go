package cluster_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

// withListOfN1 gives n1 a list of conditions in addition to the settings of configure, and returns how to read it.
func withListOfN1(opts *clustertest.Options, configure func(string, *cluster.Config)) func() []conditions.Condition {
	var list *conditions.List
	opts.Config = func(id string, c *cluster.Config) {
		if configure(id, c); id == "n1" {
			list = conditions.New(conditions.Config{NodeID: id})
			c.Conditions = list
		}
	}
	return func() []conditions.Condition { return conditionstest.Checked(list)() }
}

func wantPart(t *testing.T, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Fatalf("got %q, want %q in it", got, part)
	}
}

// withoutDNS fails the new connections to n2 while isBroken is true. Open connections continue.
type withoutDNS struct {
	peer.Network
	isBroken *atomic.Bool
}

func (n withoutDNS) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.isBroken.Load() && addr == clustertest.Addr("n2") {
		return nil, &net.DNSError{IsNotFound: true}
	}
	return n.Network.Dial(ctx, addr)
}

func TestBlockedPortsOfRunningMembersAreConditions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isBroken atomic.Bool
		opts := options()
		opts.Network = func(_ string, n peer.Network) peer.Network { return withoutDNS{n, &isBroken} }
		current := withListOfN1(&opts, func(string, *cluster.Config) {})
		c := clustertest.Of(t, 3, opts)
		got := conditionstest.Cycle(t, conditions.PeerPortBlocked, current, func() { isBroken.Store(true) }, func() { isBroken.Store(false) })
		wantPart(t, got.Message, "n2 at "+clustertest.Addr("n2")+": DNS does not know")

		block := func() { c.Gossip.FailProbes("n3", errors.New("UDP is blocked")) }
		got = conditionstest.Cycle(t, conditions.GossipBlocked, current, block, func() { c.Gossip.FailProbes("n3", nil) })
		wantPart(t, got.Message, "n3 at n3: UDP is blocked")
		conditionstest.Cycle(t, conditions.GossipBlocked, current, block, func() { c.Crash("n3") })
	})
}

// rerouted lets a test change the connections that a node opens.
type rerouted struct {
	peer.Network
	change func(addr string, c net.Conn) (net.Conn, error)
}

func (n rerouted) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	changed, err := n.change(addr, c)
	if err != nil {
		c.Close()
	}
	return changed, err
}

// narrowConn loses the first write of more than limit bytes, and all that follow it, as TCP does with a wrong MTU.
type narrowConn struct {
	net.Conn
	limit   *atomic.Int64 // 0: none
	isStuck atomic.Bool
}

func (c *narrowConn) Write(p []byte) (int, error) {
	if limit := c.limit.Load(); c.isStuck.Load() || limit > 0 && int64(len(p)) > limit {
		c.isStuck.Store(true)
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestLostLargePacketsAreACondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit atomic.Int64
		var tlsTimesOut atomic.Bool
		opts := options()
		opts.Network = func(id string, n peer.Network) peer.Network {
			return rerouted{n, func(addr string, c net.Conn) (net.Conn, error) {
				switch {
				case id != "n1" || addr != clustertest.Addr("n2"):
					return c, nil
				case tlsTimesOut.Load():
					return nil, peer.ErrTLSTimeout
				}
				return &narrowConn{Conn: c, limit: &limit}, nil
			}}
		}
		current := withListOfN1(&opts, func(string, *cluster.Config) {})
		c := clustertest.Of(t, 3, opts)
		narrow := func() {
			limit.Store(1400)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, _ = c.Node("n1").Describe(ctx, "n2", strings.Repeat("x", 2000))
		}
		got := conditionstest.Cycle(t, conditions.LargePacketsLost, current, narrow, func() { limit.Store(0) })
		wantPart(t, got.Message, "between n1 and n2, but one of 10 kB")

		got = conditionstest.Cycle(t, conditions.LargePacketsLost, current, func() { tlsTimesOut.Store(true) }, func() { tlsTimesOut.Store(false) })
		wantPart(t, got.Message, "TLS handshake")

		tlsTimesOut.Store(true) // A frozen process does not respond to datagrams either.
		c.Gossip.FailProbes("n2", errors.New("no response"))
		wantNever(t, conditions.LargePacketsLost, current)
	})
}

func wantNever(t *testing.T, k *conditions.Kind, current func() []conditions.Condition) {
	t.Helper()
	for range 40 {
		time.Sleep(time.Second)
		if all := current(); slices.ContainsFunc(all, func(c conditions.Condition) bool { return c.Kind == k.Name }) {
			t.Fatalf("got %+v, want no %s", all, k.Name)
		}
	}
}

func TestAnAdvertisedAddressThatLeadsElsewhereIsACondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ip atomic.Value
		var isBlocked atomic.Bool
		ip.Store("192.0.2.99")
		opts := options()
		opts.Network = func(id string, n peer.Network) peer.Network {
			return rerouted{n, func(addr string, c net.Conn) (net.Conn, error) {
				if (id == "n1" || isBlocked.Load()) && addr == clustertest.Addr("n1") {
					return nil, &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: net.ParseIP(ip.Load().(string))}, Err: errors.New("no route")}
				}
				return c, nil
			}}
		}
		lists := map[string]*conditions.List{}
		opts.Config = func(id string, c *cluster.Config) {
			lists[id] = conditions.New(conditions.Config{NodeID: id})
			c.Conditions = lists[id]
		}
		c := clustertest.Of(t, 3, opts)
		current := func() []conditions.Condition {
			lists["n2"].Check()
			return conditionstest.Checked(lists["n1"])()
		}
		wantNever(t, conditions.AddressWrong, current) // Behind NAT, only the node itself fails.
		c.Gossip.FailProbes("n1", errors.New("no route"))
		wantNever(t, conditions.AddressWrong, current) // The members still reach its peer port.
		c.Gossip.FailProbes("n1", nil)

		block := func() { isBlocked.Store(true) }
		got := conditionstest.Cycle(t, conditions.AddressWrong, current, block, func() { isBlocked.Store(false) })
		wantPart(t, got.Message, "no interface of its machine has the address 192.0.2.99")

		ip.Store("127.0.0.1") // A firewall blocks an address of this machine.
		block()
		wantNever(t, conditions.AddressWrong, current)
	})
}

func TestTheStatusSaysWhyAMemberIsUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		wantCause := func(want string) {
			t.Helper()
			time.Sleep(10 * time.Second)
			for _, m := range c.Node("n1").Status(t.Context()).Members {
				if m.NodeID != "n2" {
					continue
				}
				if wantPart(t, m.UnreachableCause, want); (m.UnreachableFix == "") != (want == "") {
					t.Fatalf("got the fix %q for the cause %q", m.UnreachableFix, m.UnreachableCause)
				}
			}
		}
		wantCause("")
		c.Node("n2").AnnounceFailure("the log\x1b is gone")
		c.Net.Kill("n2")
		c.Stop("n2")
		c.Net.Revive("n2")
		wantCause("its storage failed: the log  is gone")
		c.Start("n2", 3)
		wantCause("")
		c.Crash("n2")
		wantCause("port is closed")
		c.Start("n2", 3)
		wantCause("")
		synctest.Wait() // A report in flight has the same clock as those of the drain, and could replace them.
		c.Node("n2").Drain(t.Context())
		c.Stop("n2")
		wantCause("was stopped")
		var failed cluster.Config
		failed.NodeID = "n2"
		cluster.AnnounceFailedStart(t.Context(), failed, c.Net.Host("n2"), "its port\x1b is in use")
		wantCause("its last start failed: its port  is in use")
		c.Start("n2", 3)
		wantCause("")
		c.Crash("n2")
		wantCause("port is closed")
	})
}

func TestDifferentKeysAreACondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var digestOfN2 atomic.Value
		digestOfN2.Store("a")
		opts := options()
		current := withListOfN1(&opts, func(id string, c *cluster.Config) {
			c.KeyDigests = func() map[string]string {
				return map[string]string{"API keys": map[string]string{"n1": "a", "n2": digestOfN2.Load().(string), "n3": "a"}[id]}
			}
		})
		clustertest.Of(t, 3, opts)
		got := conditionstest.Cycle(t, conditions.KeysDiffer, current, func() { digestOfN2.Store("b") }, func() { digestOfN2.Store("a") })
		wantPart(t, got.Message, "the API keys of n1, n3 differ from those of n2")
	})
}

func TestAnOldClusterWithALeaderIsACondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := options()
		current := withListOfN1(&opts, func(string, *cluster.Config) {})
		c := clustertest.Of(t, 1, opts)
		greet := func() {
			_ = cluster.Greet(t.Context(), c.Net.Host("n9"), clustertest.Addr("n1"), "n9", c.Node("n1").ClusterID()+".1", nil)
		}
		wantPart(t, conditionstest.Cycle(t, conditions.OldClusterRuns, current, greet, func() {}).Message, "n9 is in cluster")
	})
}
