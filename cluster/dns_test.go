package cluster_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/hosts"
	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

// nameService gives the host nX the address 192.0.2.X.
type nameService struct {
	isDown   atomic.Bool
	isReused atomic.Bool // n3 has taken over the address of n2
}

func (s *nameService) LookupIPAddr(_ context.Context, host string) ([]net.IPAddr, error) {
	if s.isDown.Load() {
		return nil, &net.DNSError{IsTimeout: true}
	}
	return []net.IPAddr{{IP: net.ParseIP("192.0.2." + host[1:])}}, nil
}

// namedNetwork connects to the addresses of a nameService.
type namedNetwork struct {
	peer.Network
	names *nameService
	hosts *hosts.Cache
}

func (n namedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.hosts.Dial(ctx, func(ctx context.Context, _, resolved string) (net.Conn, error) {
		to := "n" + resolved[len("192.0.2."):]
		if to == clustertest.Addr("n2") && n.names.isReused.Load() {
			to = clustertest.Addr("n3")
		}
		return n.Network.Dial(ctx, to)
	}, addr)
}

func namedCluster(t *testing.T) (_ *clustertest.Cluster, _ *nameService, ofN1 *conditions.List) {
	names, list := new(nameService), conditions.New(conditions.Config{})
	o := clustertest.DefaultOptions()
	o.Network = func(_ string, n peer.Network) peer.Network { return namedNetwork{n, names, hosts.NewCache(names)} }
	o.Config = func(id string, cfg *cluster.Config) {
		if id == "n1" {
			cfg.Conditions = list
		}
	}
	c := clustertest.Of(t, 3, o)
	time.Sleep(2 * time.Second) // Each node sends a report to each other one.
	return c, names, list
}

func TestElectionsAndForwardingNeedNoDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, names, _ := namedCluster(t)
		names.isDown.Store(true)
		leader := c.WaitLeader().ID
		c.Net.Reset(c.Follower().ID)
		c.Crash(leader)
		for _, id := range c.IDs() {
			clustertest.Submit(t, c.Node(id), "x")
		}
	})
}

func TestAnotherNodeAtTheLastKnownAddressIsNotTakenForTheMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, names, _ := namedCluster(t)
		names.isDown.Store(true)
		names.isReused.Store(true)
		c.Crash("n2")
		time.Sleep(5 * time.Second) // The old connections time out.
		_, err := c.Node("n1").Describe(t.Context(), "n2", "any")
		if refused, ok := errors.AsType[*peer.HandshakeError](err); !ok || refused.NodeID != "n3" {
			t.Fatalf("got %v, want a refusal of n3", err)
		}
		time.Sleep(5 * time.Second) // The reports get the same refusal.
		for _, m := range c.Node("n1").Status(t.Context()).Members {
			if m.MayRun {
				t.Errorf("%s may run, although the cause is: %s", m.NodeID, m.UnreachableCause)
			}
		}
	})
}

func TestTheLastKnownAddressesDoNotHideADNSOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, names, list := namedCluster(t)
		conditionstest.Cycle(t, conditions.PeerPortBlocked, conditionstest.Checked(list),
			func() { names.isDown.Store(true) }, func() { names.isDown.Store(false) })
	})
}
