package consensus_test

import (
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/test/tiers"
)

// A node has voted for itself. After a restart, another node with its address is a candidate in the same term.
func TestAVoteDoesNotPassToTheNextOwnerOfAnAddress(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		stores := map[string]cluster.Stores{
			"n1": clustertest.NewStores(), "n2": clustertest.NewStores(), "n3": clustertest.NewStores(),
		}
		configure := func(string, *cluster.Config) {}
		o := options()
		o.Stores = func(id string) cluster.Stores { return stores[id] }
		o.Config = func(id string, cfg *cluster.Config) { configure(id, cfg) }
		c := clustertest.Of(t, 3, o)
		old, next := c.WaitLeader(), c.Follower().ID
		term := old.Group().Term() + 1
		for _, id := range c.IDs() {
			c.Net.Isolate(id, c.IDs()...) // no transfer of the leadership
		}
		for _, id := range c.IDs() {
			c.Stop(id)
		}
		c.Net.Heal()
		for _, key := range []string{"CurrentTerm", "LastVoteTerm"} {
			if err := stores[old.ID].Stable.SetUint64([]byte(key), term); err != nil {
				t.Fatal(err)
			}
		}
		hosts := map[string]string{next: old.ID, old.ID: next}
		c.Rehost = func(id string) string { return hosts[id] }
		configure = func(id string, cfg *cluster.Config) {
			cfg.AdvertisePeer = clustertest.Addr(hosts[id])
			if id == old.ID { // The other node is the candidate.
				cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Minute, time.Minute
			}
		}
		c.Start(old.ID, 3, "n1", "n2", "n3")
		c.Start(next, 3, "n1", "n2", "n3")
		if leader := c.WaitLeader(); leader.ID != next || leader.Group().Term() <= term {
			t.Fatalf("%s leads term %d, want %s after term %d", leader.ID, leader.Group().Term(), next, term)
		}
	})
}
