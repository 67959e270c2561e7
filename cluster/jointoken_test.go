package cluster_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/peer"
	"mainstem/test/tiers"
)

// joinKeys returns a key for each token. The first is used and all are accepted.
func joinKeys(tokens ...string) peer.JoinKeys {
	var keys [][]byte
	for _, token := range tokens {
		keys = append(keys, bytes.Repeat([]byte(token), 32))
	}
	return func() [][]byte { return keys }
}

func TestOnlyNodesWithTheJoinTokenBecomeMembers(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for name, keys := range map[string]peer.JoinKeys{"no token": nil, "another token": joinKeys("b")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := options()
				o.Config = func(id string, cfg *cluster.Config) {
					if cfg.JoinKeys = joinKeys("a"); id == "n4" {
						cfg.JoinKeys = keys
					}
				}
				c := clustertest.Of(t, 3, o)
				submit(t, c.Node("n1"), "secret")
				stranger := c.Start("n4", 1, "n1", "n2", "n3")
				time.Sleep(30 * time.Second)
				if _, err := stranger.Submit(t.Context(), command("x")); err == nil {
					t.Error("it can write")
				}
				if err := stranger.WaitCurrent(t.Context()); err == nil || len(logOf(stranger)) > 0 {
					t.Errorf("it can read: %v, %q", err, logOf(stranger))
				}
				if st := c.Node("n1").Status(t.Context()); len(st.Members) != 3 {
					t.Errorf("%d members, want 3", len(st.Members))
				}
				clusterID := c.Node("n1").Status(t.Context()).ClusterID
				err := cluster.Greet(t.Context(), c.Net.Host("n4"), clustertest.Addr("n1"), "n2", clusterID, keys)
				if err == nil || strings.Contains(err.Error(), clusterID) {
					t.Errorf("the handshake as a member: %v", err)
				}
				submit(t, c.Node("n2"), "through another member")
			})
		})
	}
}

func TestANodeWithTheJoinTokenBecomesAVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		o.Config = func(_ string, cfg *cluster.Config) { cfg.JoinKeys = joinKeys("a") }
		c := clustertest.Of(t, 3, o)
		c.Start("n4", 1, "n1")
		c.WaitReady("n4")
		submit(t, c.Node("n4"), "x")
		if !c.Eventually(func() bool {
			for _, m := range c.Node("n1").Status(t.Context()).Members {
				if m.NodeID == "n4" {
					return m.Voter
				}
			}
			return false
		}) {
			t.Fatal("n4 is not a voter")
		}
	})
}

// The test changes the tokens of one node after the other. Each node has to connect to all others
// after each change.
func TestAJoinTokenIsReplacedWithoutDowntime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex // guards tokens
		tokens := map[string]peer.JoinKeys{}
		set := func(id string, keys peer.JoinKeys) {
			mu.Lock()
			defer mu.Unlock()
			tokens[id] = keys
		}
		o := options()
		o.Config = func(id string, cfg *cluster.Config) {
			cfg.JoinKeys = func() [][]byte {
				mu.Lock()
				defer mu.Unlock()
				return tokens[id]()
			}
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			set(id, joinKeys("a"))
		}
		c := clustertest.Of(t, 3, o)
		written := 0
		for _, keys := range []peer.JoinKeys{joinKeys("a", "b"), joinKeys("b", "a"), joinKeys("b")} {
			for _, id := range c.IDs() {
				set(id, keys)
				c.Net.Kill(id) // breaks its connections
				c.Net.Revive(id)
				for _, through := range c.IDs() {
					written++
					submit(t, c.Node(through), fmt.Sprint(written))
					current(t, c.Node(through))
				}
			}
		}
		if err := cluster.Greet(t.Context(), c.Net.Host("n4"), clustertest.Addr("n1"), "n4", "",
			joinKeys("a")); err == nil {
			t.Fatal("the removed token is still valid")
		}
	})
}
