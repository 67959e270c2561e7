package consensus_test

import (
	"errors"
	"slices"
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
	"mainstem/internal/diskspace"
)

// meteredLog is a log in memory that counts like a log on a disk: it finds the size of an entry without a read.
type meteredLog struct {
	raft.LogStore
	consensus.MeasuredLog
	writes, readBytes, storedBytes atomic.Int64
	damaged                        atomic.Uint64 // an entry whose header has the term 1
}

var errChecksum = errors.New("wrong checksum")

func (l *meteredLog) GetLog(index uint64, entry *raft.Log) error {
	if index == l.damaged.Load() {
		return errChecksum
	}
	err := l.LogStore.GetLog(index, entry)
	l.readBytes.Add(int64(len(entry.Data)))
	return err
}

func (l *meteredLog) Peek(index uint64) (raft.Log, int, error) {
	entry, bytes, err := l.MeasuredLog.Peek(index)
	if index == l.damaged.Load() {
		entry.Term = 1
	}
	return entry, bytes, err
}

func (l *meteredLog) StoreLogs(entries []*raft.Log) error {
	l.writes.Add(1)
	for _, entry := range entries {
		l.storedBytes.Add(int64(len(entry.Data)))
	}
	return l.LogStore.StoreLogs(entries)
}

func (l *meteredLog) entries() uint64 {
	first, _ := l.FirstIndex()
	last, _ := l.LastIndex()
	return last - first + 1
}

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

// absence is the only voter n1 and read replicas that have stopped.
type absence struct {
	*clustertest.Cluster
	t         *testing.T
	logs      map[string]*meteredLog
	snapshots atomic.Int64 // that the replicas have received
	diskLow   atomic.Bool
}

func startAbsence(t *testing.T, o clustertest.Options, replicas ...string) *absence {
	a := &absence{t: t, logs: map[string]*meteredLog{}}
	stores := map[string]cluster.Stores{}
	for _, id := range append(replicas, "n1") {
		s := clustertest.NewStores()
		a.logs[id] = &meteredLog{LogStore: s.Log, MeasuredLog: consensus.Measured(s.Log)}
		s.Log = a.logs[id]
		if id != "n1" {
			s.Snapshots = countedSnapshots{s.Snapshots, &a.snapshots}
		}
		stores[id] = s
	}
	o.Stores = func(id string) cluster.Stores { return stores[id] }
	configure := o.Config
	o.Config = func(id string, c *cluster.Config) {
		c.ReadReplica, c.BatchGap, c.SnapshotInterval, c.Local = id != "n1", -1, time.Hour, settableDisk{low: &a.diskLow}
		if configure != nil {
			configure(id, c)
		}
	}
	a.Cluster = clustertest.Of(t, 1, o)
	for _, id := range replicas {
		a.Start(id, 1, "n1")
		a.WaitReady(id)
	}
	time.Sleep(2 * time.Second) // They report the ends of their logs.
	for _, id := range replicas {
		a.Stop(id)
	}
	return a
}

func (a *absence) write(appends int, data string) {
	for range appends {
		submit(a.t, a.Node("n1"), data)
	}
}

func (a *absence) snapshot() {
	a.Node("n1").RequestSnapshot()
	time.Sleep(2 * time.Second)
}

// catchUp starts members, and calls observe until they have all appends.
func (a *absence) catchUp(observe func(), ids ...string) {
	a.t.Helper()
	for _, id := range ids {
		a.Start(id, 1, "n1")
	}
	isBehind := func(id string) bool { return a.Node(id).Machine.AppliedIndex() < a.Node("n1").Machine.AppliedIndex() }
	if !a.Eventually(func() bool { observe(); return !slices.ContainsFunc(ids, isBehind) }) {
		a.t.Fatalf("%v have not caught up", ids)
	}
	for _, id := range ids {
		if !slices.Equal(logOf(a.Node(id)), logOf(a.Node("n1"))) {
			a.t.Fatalf("%s has other appends than the leader", id)
		}
	}
}

func TestAMemberReturnsFromTheLogWithFewWrites(t *testing.T) {
	const appends, trailing = 11_000, 10_240
	synctest.Test(t, func(t *testing.T) {
		a := startAbsence(t, options(), "away")
		a.write(appends, "a token")
		a.snapshot()
		before := a.logs["away"].writes.Load()
		a.catchUp(func() {}, "away")
		if writes := a.logs["away"].writes.Load() - before; writes > 6 || a.snapshots.Load() > 0 {
			t.Errorf("got %d writes and %d snapshots, want at most 6 writes", writes, a.snapshots.Load())
		}
		time.Sleep(2 * time.Second)
		a.snapshot()
		if got := a.logs["n1"].entries(); got != trailing {
			t.Errorf("the log keeps %d entries that no member lacks, want %d", got, trailing)
		}
	})
}

func TestTheLogForAnAbsentMemberIsLimited(t *testing.T) {
	const appends, size = 100, 10_000
	for name, test := range map[string]struct {
		logs, bytes uint64
		then        func(a *absence)
		want        uint64
	}{
		"by a number of entries": {logs: 30, want: 30},
		"by bytes":               {bytes: 40.5 * (size + 100), want: 40},
		"by both":                {logs: 50, bytes: 40.5 * (size + 100), want: 40},
		"by a tight disk": {bytes: 122 * (size + 100), want: 30, then: func(a *absence) {
			a.diskLow.Store(true)
			time.Sleep(3 * time.Second)
		}},
		"by an erase": {want: 5, then: func(a *absence) {
			group := a.Node("n1").Group()
			if err := group.DropLog(a.t.Context(), group.Status().LastIndex-5); err != nil {
				a.t.Error(err)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := options()
				o.Config = func(_ string, c *cluster.Config) { c.TrailingLogs, c.TrailingBytes = test.logs, test.bytes }
				a := startAbsence(t, o, "away")
				a.write(appends, strings.Repeat("x", size))
				a.snapshot()
				if test.then != nil {
					test.then(a)
				}
				if got := a.logs["n1"].entries(); got != test.want {
					t.Errorf("the log has %d entries, want %d", got, test.want)
				}
				a.catchUp(func() {}, "away")
			})
		})
	}
}

func TestTheLogUsesHalfOfItsBudgetWhileNoMemberIsBehind(t *testing.T) {
	const size = 10_000
	synctest.Test(t, func(t *testing.T) {
		o := options()
		o.Config = func(_ string, c *cluster.Config) { c.TrailingBytes = 81 * (size + 100) }
		a := startAbsence(t, o)
		a.write(100, strings.Repeat("x", size))
		a.snapshot()
		if got := a.logs["n1"].entries(); got != 40 {
			t.Errorf("the log has %d entries, want 40", got)
		}
	})
}

// The leader has restarted, so it has no entry in memory. Its budget has room for one of them.
func TestALeaderReadsLargeEntriesOnceAndWithinItsBudget(t *testing.T) {
	const appends, size, entryBytes = 10, 1100 << 10, 1101 << 10
	synctest.Test(t, func(t *testing.T) {
		o, ids := options(), []string{"a", "b", "c"}
		o.Config = func(_ string, c *cluster.Config) { c.CatchUpBytes = 4 << 20 }
		o.Network = func(_ string, n peer.Network) peer.Network { return slowNetwork{n, 20 << 20} }
		a := startAbsence(t, o, ids...)
		a.write(appends, incompressible(size))
		a.Stop("n1")
		a.Start("n1", 1)
		a.WaitReady("n1")
		if got := len(logOf(a.Node("n1"))); got != appends {
			t.Fatalf("the leader has applied %d appends after its restart, want %d", got, appends)
		}
		read := &a.logs["n1"].readBytes
		read.Store(0)
		time.Sleep(time.Minute)
		if got := read.Load(); got > size {
			t.Errorf("the leader has read %d bytes for members that are away", got)
		}
		var inMemoryMax int64
		a.catchUp(func() {
			inMemory := read.Load()
			for _, id := range ids {
				inMemory -= a.logs[id].storedBytes.Load()
			}
			inMemoryMax = max(inMemoryMax, inMemory)
		}, ids...)
		if got, want := read.Load(), int64(len(ids)*appends*entryBytes); got > want || inMemoryMax > entryBytes {
			t.Errorf("the leader has read %d bytes, and %d at a time; want at most %d and %d", got, inMemoryMax, want, entryBytes)
		}
	})
}

// The member has an entry of term 1 that was never committed, and the leader has one with a damaged term at this index.
func TestADamagedTermDoesNotConfirmAnOutdatedEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startAbsence(t, options(), "away")
		a.write(3, incompressible(100<<10))
		a.Stop("n1")
		leader, away := a.logs["n1"], a.logs["away"]
		last, _ := leader.LastIndex()
		end, _ := away.LastIndex()
		for index := end + 1; index < last; index++ {
			if err := away.StoreLog(&raft.Log{Index: index, Term: 1, Type: raft.LogNoop}); err != nil {
				t.Fatal(err)
			}
		}
		a.Start("n1", 1)
		a.WaitReady("n1")
		leader.damaged.Store(last - 1)
		a.Start("away", 1, "n1")
		time.Sleep(time.Minute)
		if got := a.Node("away").Group().Status(); got.LastIndex >= last || got.CommitIndex > end {
			t.Errorf("the member has continued after the outdated entry %d: %+v", last-1, got)
		}
	})
}
