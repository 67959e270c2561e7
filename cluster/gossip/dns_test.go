package gossip

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"mainstem/cluster/hosts"
)

// failingResolver answers only its first query.
type failingResolver struct{ hasAnswered atomic.Bool }

func (r *failingResolver) LookupIPAddr(context.Context, string) ([]net.IPAddr, error) {
	if r.hasAnswered.Swap(true) {
		return nil, &net.DNSError{IsTimeout: true}
	}
	return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 1)}}, nil
}

func TestASeedIsContactedAtItsLastKnownAddress(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	open := func(id string) *Discovery {
		d, err := Open(Config{NodeID: id, Bind: "127.0.0.1:0"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = d.Close() })
		if err := d.Publish(Node{NodeID: id, PeerAddr: id + ":1"}); err != nil {
			t.Fatal(err)
		}
		return d
	}
	a, b := open("a"), open("b")
	a.hosts = hosts.NewCache(new(failingResolver))
	_, port, _ := net.SplitHostPort(b.Addr())
	seed := "b..test:" + port // No real resolver accepts this name.
	a.AddSeeds([]string{seed})
	a.toContact()
	for _, addr := range a.toContact() {
		a.contact(addr)
	}
	if nodes, missing := a.Nodes(), a.toContact(); len(nodes) != 1 || len(missing) != 0 {
		t.Fatalf("got the nodes %v and the missing seeds %v, want b and none: %v", nodes, missing, a.SeedFailures())
	}
}
