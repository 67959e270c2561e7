package consensus_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
	"mainstem/internal/diskspace"
)

// settableDisk is a disk that has space until low is set.
type settableDisk struct {
	cluster.DefaultLocal
	low *atomic.Bool
}

func (d settableDisk) Disk() cluster.Disk {
	if d.low.Load() {
		return cluster.Disk{Level: diskspace.Low}
	}
	return cluster.Disk{Level: diskspace.OK}
}

// slowJoin is a leader with 2 MiB of data, and a new node that needs 8 s for its snapshot. The leader
// takes a snapshot after each 4 KiB of entries.
type slowJoin struct {
	*clustertest.Cluster
	t       *testing.T
	log     consensus.LogStore // of the leader
	diskLow atomic.Bool
}

func startSlowJoin(t *testing.T) *slowJoin {
	j := &slowJoin{t: t}
	stores := map[string]cluster.Stores{"n1": clustertest.NewStores(), "new": clustertest.NewStores()}
	o := options()
	o.Stores = func(id string) cluster.Stores { return stores[id] }
	o.Config = func(_ string, c *cluster.Config) {
		c.SnapshotBytes, c.TrailingBytes, c.Local = 4<<10, 1<<10, settableDisk{low: &j.diskLow}
		c.StabilizationTime = time.Hour // Writes must not wait for the slow link.
	}
	o.Network = func(id string, n peer.Network) peer.Network {
		if id == "new" {
			return slowNetwork{n, 256 << 10}
		}
		return n
	}
	j.Cluster, j.log = clustertest.Of(t, 1, o), stores["n1"].Log
	submit(t, j.Node("n1"), strings.Repeat("x", 2<<20))
	j.write(2 * time.Second)
	j.Start("new", 1, "n1")
	return j
}

// write appends 8 KiB per second.
func (j *slowJoin) write(d time.Duration) {
	for range 16 * d / time.Second {
		submit(j.t, j.Node("n1"), strings.Repeat("x", 512))
		time.Sleep(time.Second / 16)
	}
}

// wantLog checks whether the log of the leader has more entries than its limits allow without a transfer.
func (j *slowJoin) wantLog(kept bool) {
	j.t.Helper()
	first, _ := j.log.FirstIndex()
	last, _ := j.log.LastIndex()
	if entries := last - first + 1; entries > 50 != kept {
		j.t.Fatalf("the log has %d entries; want it kept for the new node: %v", entries, kept)
	}
}

// During one snapshot, the log grows by 16 times SnapshotBytes.
func TestALargeNodeCatchesUpUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startSlowJoin(t)
		j.write(25 * time.Second)
		if got, all := len(logOf(j.Node("new"))), len(logOf(j.Node("n1"))); got+16 < all {
			t.Fatalf("the new node has %d of %d appends", got, all)
		}
		j.wantLog(false)
	})
}

func TestTheLogForANewNodeDoesNotFillTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startSlowJoin(t)
		j.write(5 * time.Second)
		j.wantLog(true)
		j.diskLow.Store(true)
		time.Sleep(2 * time.Second)
		j.wantLog(false)
	})
}

// The kept entries can contain erased data. They are removed also if nothing is written any more.
func TestTheLogIsNotKeptForANodeThatHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startSlowJoin(t)
		j.write(5 * time.Second)
		j.wantLog(true)
		j.Stop("new")
		time.Sleep(30 * time.Second)
		j.wantLog(false)
	})
}
