package consensus_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
	"mainstem/test/tiers"
)

// countedSnapshots counts the snapshots that a node begins to store.
type countedSnapshots struct {
	consensus.SnapshotStore
	count *atomic.Int64
}

func (s countedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	s.count.Add(1)
	return s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, t)
}

// slowJoin is a leader with 2 MiB of data, and a new node that needs 8 s for its snapshot. The leader
// takes a snapshot after each 4 KiB of entries.
type slowJoin struct {
	*clustertest.Cluster
	t         *testing.T
	log       consensus.LogStore // of the leader
	snapshots atomic.Int64       // of the new node
}

func startSlowJoin(t *testing.T) *slowJoin {
	j := &slowJoin{t: t}
	o := options()
	o.Stores = func(id string) cluster.Stores { // Each start has a new disk.
		stores := clustertest.NewStores()
		if id == "new" {
			stores.Snapshots = countedSnapshots{stores.Snapshots, &j.snapshots}
		} else {
			j.log = stores.Log
		}
		return stores
	}
	o.Config = func(_ string, c *cluster.Config) {
		c.SnapshotBytes, c.TrailingBytes = 4<<10, 1<<10
		c.StabilizationTime = time.Hour // Writes must not wait for the slow link.
	}
	o.Network = func(id string, n peer.Network) peer.Network {
		if id == "new" {
			return slowNetwork{n, 256 << 10}
		}
		return n
	}
	j.Cluster = clustertest.Of(t, 1, o)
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
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		j := startSlowJoin(t)
		j.write(25 * time.Second)
		if got, all := len(logOf(j.Node("new"))), len(logOf(j.Node("n1"))); got+16 < all {
			t.Fatalf("the new node has %d of %d appends", got, all)
		}
		j.wantLog(false)
	})
}

func TestTheEndOfATransferReleasesItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startSlowJoin(t)
		j.write(5 * time.Second)
		j.wantLog(true)
		group := j.Node("n1").Group()
		if got := group.Transfers(); len(got) != 1 || !got[0].IsSending || got[0].LogBytes < 32<<10 {
			t.Fatalf("got the transfers %+v, want one that keeps the log", got)
		}
		defer group.EndTransfers()()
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

// A node that restarts without a log is removed and added again. The goroutine of Raft for the removed member
// repeats its snapshot after a pause, which grows with the time that the node was down.
func TestANodeThatRestartsDuringItsSnapshotReceivesOneMore(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for _, down := range []time.Duration{13 * time.Second, 25 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			j := startSlowJoin(t)
			time.Sleep(3 * time.Second)
			j.Stop("new")
			time.Sleep(down)
			j.Start("new", 1, "n1")
			time.Sleep(time.Minute)
			if got, all := len(logOf(j.Node("new"))), len(logOf(j.Node("n1"))); got != all {
				t.Fatalf("down for %v: the new node has %d of %d appends", down, got, all)
			}
			if got := j.snapshots.Load(); got != 2 {
				t.Errorf("down for %v: got %d snapshots, want the interrupted one and one more", down, got)
			}
		})
	}
}
