package consensus_test

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/test/tiers"
)

func TestARequestedSnapshotIsTakenSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stores := clustertest.NewStores()
		opts := options()
		opts.Stores = func(string) cluster.Stores { return stores }
		c := clustertest.Of(t, 1, opts)
		m := c.WaitLeader()
		submit(t, m, "x")
		snapshots := func() int {
			time.Sleep(5 * time.Second)
			list, err := stores.Snapshots.List()
			if err != nil {
				t.Fatal(err)
			}
			return len(list)
		}
		if n := snapshots(); n != 0 {
			t.Fatalf("%d snapshots without a request", n)
		}
		m.RequestSnapshot()
		if n := snapshots(); n != 1 {
			t.Fatalf("%d snapshots after a request, want 1", n)
		}
	})
}

// A log with few large entries is truncated because of its size. A member that was away receives
// the snapshot and the entries after it.
func TestTheLogIsLimitedByBytes(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		stores := map[string]cluster.Stores{}
		opts := options()
		opts.Stores = func(id string) cluster.Stores {
			if _, ok := stores[id]; !ok {
				stores[id] = clustertest.NewStores()
			}
			return stores[id]
		}
		opts.Config = func(_ string, c *cluster.Config) { c.SnapshotBytes, c.TrailingBytes = 1<<20, 256<<10 }
		c := clustertest.Of(t, 3, opts)
		away := c.Follower().ID
		c.Stop(away)
		m := c.WaitLeader()
		body := incompressible(100 << 10)
		const appends = 40
		for range appends {
			submit(t, m, body)
			time.Sleep(300 * time.Millisecond)
		}
		first, _ := stores[m.ID].Log.FirstIndex()
		last, _ := stores[m.ID].Log.LastIndex()
		if kept := (last - first + 1) * 100 << 10; kept > 2<<20 {
			t.Fatalf("the log has %d entries, about %d bytes", last-first+1, kept)
		}
		c.Start(away, 1)
		c.WaitReady(away)
		current(t, c.Node(away))
		if got := len(logOf(c.Node(away))); got != appends {
			t.Fatalf("the member that was away has %d commands, want %d", got, appends)
		}
	})
}

// incompressible returns a body that needs its whole size in the log.
func incompressible(size int) string {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return string(b)
}
