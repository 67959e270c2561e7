package consensus_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
)

// A leader has acknowledged an entry, and its followers do not know yet that the entry is
// committed. The next leader returns no read index before it knows, although a quorum confirms its
// leadership.
func TestANewLeaderFirstAppliesAcknowledgedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disks := map[string]*block{"n1": {}, "n2": {}, "n3": {}}
		stores := map[string]cluster.Stores{}
		o := options()
		o.Config = func(_ string, cfg *cluster.Config) { cfg.CommitTimeout = time.Hour }
		// without commit notifications
		o.Machine = func(string, func(uint64, uint64)) cluster.Machine { return clustertest.NewCounter(nil) }
		o.Stores = func(id string) cluster.Stores {
			if _, ok := stores[id]; !ok {
				stores[id] = clustertest.NewStores()
			}
			s := stores[id]
			s.Log = slowLog{s.Log, disks[id], 0}
			return s
		}
		c := clustertest.New(t, o) // The followers apply nothing, so they do not become ready.
		for id := range disks {
			c.Start(id, 3, "n1", "n2", "n3")
		}
		old := c.WaitLeader()
		// The followers apply the first entry when they receive the second one. Without it, their commit index
		// could be that of an entry of Raft, for which each read waits.
		submit(t, old, "earlier")
		time.Sleep(10 * time.Millisecond)
		// The next leader must be in the quorum. Otherwise it can receive the entry with its commit index.
		next := c.Follower()
		for id, disk := range disks {
			t.Cleanup(disk.open)
			if id != next.ID && id != old.ID {
				disk.close()
			}
		}
		submit(t, old, "acknowledged")
		if len(logOf(next)) > 1 {
			t.Fatal("the follower has already applied the entry, so this test checks nothing")
		}
		// The old leader can vote, which uses another store, but not store entries. So the first
		// entry of the next leader is not committed.
		disks[old.ID].close()
		if err := old.Transfer(t.Context(), next.ID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := next.WaitCurrent(ctx); err == nil && len(logOf(next)) < 2 {
			t.Error("the new leader allowed a read without the acknowledged entry")
		}
		for _, disk := range disks {
			disk.open()
		}
		current(t, next)
		if got := logOf(next); len(got) != 2 {
			t.Fatalf("the new leader has applied %v", got)
		}
	})
}
