package gossip_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"mainstem/cluster/gossip"
	"mainstem/test/harness"
)

// memberlist allows 512 bytes of metadata. The cluster ID is longer after a recovery.
func TestTheLongestNodeFitsIntoTheMetadata(t *testing.T) {
	long := strings.Repeat("x", 64)
	b, err := json.Marshal(gossip.Node{
		NodeID: long, ClusterID: strings.Repeat("f", 32) + ".99-abcdefgh", DirectoryID: strings.Repeat("D", 32),
		PeerAddr: strings.Repeat("a", 128), HTTPAddr: strings.Repeat("a", 128), Expect: 99, Version: strings.Repeat("v", 32), Format: 1,
	})
	if err != nil || len(b) > 512 {
		t.Fatalf("got %d bytes, %v", len(b), err)
	}
}

// gossiper is a Discovery on the loopback interface.
type gossiper struct {
	*gossip.Discovery
	me  gossip.Node
	log *harness.LogBuffer
}

// startGossip opens the gossip port of a node. See newKeyring for keys.
func startGossip(t *testing.T, id, keys string) *gossiper {
	t.Helper()
	g := &gossiper{log: &harness.LogBuffer{}, me: gossip.Node{NodeID: id, PeerAddr: id + ":1", HTTPAddr: "first"}}
	var err error
	g.Discovery, err = gossip.Open(gossip.Config{NodeID: id, Bind: "127.0.0.1:0", Keyring: newKeyring(t, keys),
		Log: slog.New(slog.NewTextHandler(g.log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Errorf("close gossip of %s: %v", id, err)
		}
	})
	return g
}

// meets starts both nodes and changes their metadata. The first metadata is sent over TCP, the
// changed metadata also over UDP.
func (g *gossiper) meets(t *testing.T, other *gossiper, want bool) {
	t.Helper()
	for _, one := range []*gossiper{g, other} {
		if err := one.Start(one.me, []string{other.Addr()}); err != nil {
			t.Fatal(err)
		}
	}
	if !want {
		return
	}
	saw := func(one, of *gossiper, http string) {
		t.Helper()
		harness.Eventually(t, 15*time.Second, one.me.NodeID+" receives "+http, func() error {
			for _, p := range one.Nodes() {
				if p.NodeID == of.me.NodeID && p.HTTPAddr == http {
					return nil
				}
			}
			return fmt.Errorf("it has %+v", one.Nodes())
		})
	}
	saw(g, other, "first")
	saw(other, g, "first")
	for _, one := range []*gossiper{g, other} {
		one.me.HTTPAddr = "second"
		if err := one.Publish(one.me); err != nil {
			t.Fatal(err)
		}
	}
	saw(g, other, "second")
	saw(other, g, "second")
}

// While the join token is replaced, two nodes can have different first keys.
func TestNodesWithACommonKeyCommunicate(t *testing.T) {
	for _, c := range []struct{ one, other string }{{"", ""}, {"a", "a"}, {"a", "ab"}, {"ab", "ba"}, {"ba", "b"}} {
		t.Run(c.one+" and "+c.other, func(t *testing.T) {
			t.Parallel()
			a, b := startGossip(t, "a", c.one), startGossip(t, "b", c.other)
			a.meets(t, b, true)
			if log := a.log.String() + b.log.String(); strings.Contains(log, "cannot be read") {
				t.Errorf("warnings: %s", log)
			}
		})
	}
}

func TestUnreadableGossipIsLoggedOnceWithASolution(t *testing.T) {
	for name, c := range map[string]struct {
		one, other string // keys
		want       string // in the log of the other
	}{
		"different keys":     {"a", "b", "the two nodes have no join token in common"},
		"plain to encrypted": {"", "a", "it is not encrypted, because the other node has no join token"},
		"encrypted to plain": {"a", "", "it is encrypted, and this node has no join token"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := startGossip(t, "a", c.one), startGossip(t, "b", c.other)
			a.meets(t, b, false)
			harness.Eventually(t, 15*time.Second, "a warning", func() error {
				if !strings.Contains(b.log.String(), c.want) {
					return fmt.Errorf("the log is %q", b.log.String())
				}
				return nil
			})
			time.Sleep(2500 * time.Millisecond) // longer than seekInterval
			if !strings.Contains(b.log.String(), "from=127.0.0.1 ") {
				t.Errorf("the warning does not contain the host: %s", b.log.String())
			}
			if n := strings.Count(b.log.String(), c.want); n != 1 {
				t.Errorf("logged %d times, want once: %s", n, b.log.String())
			}
			if len(a.Nodes())+len(b.Nodes()) > 0 {
				t.Errorf("the nodes have found each other: %v, %v", a.Nodes(), b.Nodes())
			}
		})
	}
}

func TestGossipRefusesOtherCluster(t *testing.T) {
	t.Parallel()
	addrs := map[string]string{}
	for _, id := range []string{"a1", "a2", "b1", "fresh"} {
		addrs[id] = harness.FreeAddr(t)
	}
	open := func(id, clusterID string, seeds ...string) *gossip.Discovery {
		g, err := gossip.Open(gossip.Config{NodeID: id, Bind: addrs[id]})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { g.Close() })
		if err := g.Start(gossip.Node{NodeID: id, ClusterID: clusterID, PeerAddr: id + ":1"}, seeds); err != nil {
			t.Fatal(err)
		}
		return g
	}
	a1 := open("a1", "A")
	a2 := open("a2", "A", addrs["a1"])
	b1 := open("b1", "B", addrs["a1"])
	fresh := open("fresh", "", addrs["a1"])
	see := func(g *gossip.Discovery) map[string]bool {
		out := map[string]bool{}
		for _, p := range g.Nodes() {
			out[p.NodeID] = true
		}
		return out
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	for len(see(a1)) < 2 || len(see(a2)) < 2 || len(see(fresh)) < 2 {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("a1 sees %v, a2 %v, fresh %v", see(a1), see(a2), see(fresh))
		}
	}
	time.Sleep(time.Second)
	if see(a1)["b1"] || see(a2)["b1"] || len(see(b1)) > 0 && (see(b1)["a1"] || see(b1)["a2"]) {
		t.Fatalf("nodes of different clusters have found each other: a1 sees %v, a2 %v, b1 %v", see(a1), see(a2), see(b1))
	}
	if !a1.IsSelf(addrs["a1"]) || a1.IsSelf(addrs["a2"]) {
		t.Fatal("IsSelf is wrong")
	}
}

func TestUnresolvedAdvertisedNameIsNotFatal(t *testing.T) {
	g, err := gossip.Open(gossip.Config{NodeID: "n", Bind: harness.FreeAddr(t), Advertise: "no.such.host.invalid:1"})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Start(gossip.Node{NodeID: "n", PeerAddr: "n:1"}, nil); err != nil {
		t.Fatal(err)
	}
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
}
