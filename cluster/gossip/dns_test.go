package gossip

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"mainstem/cluster/hosts"
	"mainstem/test/tiers"
)

// failingResolver answers only its first query.
type failingResolver struct {
	hasAnswered atomic.Bool
	err         error
}

func (r *failingResolver) LookupIPAddr(context.Context, string) ([]net.IPAddr, error) {
	if r.hasAnswered.Swap(true) {
		return nil, r.err
	}
	return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 1)}}, nil
}

// seedWithFailingDNS returns a node a whose seed b has resolved once, and now fails with lookupErr.
func seedWithFailingDNS(t *testing.T, lookupErr error) (a, b *Discovery) {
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
	a, b = open("a"), open("b")
	a.hosts = hosts.NewCache(&failingResolver{err: lookupErr})
	_, port, _ := net.SplitHostPort(b.Addr())
	seed := "b..test:" + port // No real resolver accepts this name.
	a.AddSeeds([]string{seed})
	a.toContact()
	return a, b
}

func TestASeedFailureNamesDNS(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for name, isDeleted := range map[string]bool{"a deleted name is not dialled": true, "the last address fails too": false} {
		t.Run(name, func(t *testing.T) {
			a, b := seedWithFailingDNS(t, &net.DNSError{IsNotFound: isDeleted})
			if !isDeleted {
				_ = b.Close()
			}
			for err := error(nil); err == nil; { // A lookup can end in the background.
				_, err = a.hosts.Lookup(t.Context(), "b..test")
			}
			a.contact(a.seeds[0])
			want := []string{a.seeds[0] + ": its name does not resolve in DNS"}
			if got := a.SeedFailures(); !slices.Equal(got, want) {
				t.Fatalf("got %q, want %q", got, want)
			}
		})
	}
}

func TestASeedIsContactedAtItsLastKnownAddress(t *testing.T) {
	tiers.Require(t, tiers.CI)
	a, _ := seedWithFailingDNS(t, &net.DNSError{IsTimeout: true})
	for _, addr := range a.toContact() {
		a.contact(addr)
	}
	if nodes, missing := a.Nodes(), a.toContact(); len(nodes) != 1 || len(missing) != 0 {
		t.Fatalf("got the nodes %v and the missing seeds %v, want b and none: %v", nodes, missing, a.SeedFailures())
	}
}
