package consensus_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
)

const (
	gib, hugeEntryBytes = 1 << 30, 32 << 20
	baseEntries         = consensus.BaseTrailingBytes / hugeEntryBytes
)

// hugeLog counts each entry as hugeEntryBytes.
type hugeLog struct{ *meteredLog }

func (l hugeLog) FirstWithin(bytes uint64) (uint64, error) {
	last, err := l.LastIndex()
	return last + 1 - min(bytes/hugeEntryBytes, l.entries()), err
}

// hugeReplica has 4 GiB of data.
type hugeReplica struct {
	fillableReplica
	room atomic.Int64
}

func (r *hugeReplica) Room(bool) int64 { return r.room.Load() }
func (*hugeReplica) DataBytes() int64  { return 4 * gib }

// hugeCluster has voters whose logs and databases seem to have gigabytes. One of them is away.
type hugeCluster struct {
	*clustertest.Cluster
	t       *testing.T
	away    string
	others  []string
	stores  map[string]cluster.Stores
	metrics map[string]*prometheus.Registry
	replica hugeReplica
	diskLow atomic.Bool
	copies  atomic.Int64 // that the absent voter has begun to receive
}

func startHugeCluster(t *testing.T, size int, change ...func(*cluster.Config)) *hugeCluster {
	c := &hugeCluster{t: t, stores: map[string]cluster.Stores{}, metrics: map[string]*prometheus.Registry{}}
	c.replica.room.Store(60 * gib)
	o := options()
	o.Stores = func(id string) cluster.Stores {
		s, ok := c.stores[id]
		if !ok {
			s = clustertest.NewStores()
			s.Log = hugeLog{&meteredLog{LogStore: s.Log, MeasuredLog: consensus.Measured(s.Log)}}
			c.stores[id] = s
		}
		if id == c.away {
			s.Snapshots = receivedSnapshots{s.Snapshots, &c.copies}
		}
		return s
	}
	o.Config = func(id string, cfg *cluster.Config) {
		c.metrics[id] = prometheus.NewRegistry()
		cfg.Replica, cfg.Local, cfg.Metrics = &c.replica, settableDisk{low: &c.diskLow}, c.metrics[id]
		cfg.SnapshotInterval, cfg.RestoreOnStart = time.Hour, true
		for _, f := range change {
			f(cfg)
		}
	}
	c.Cluster = clustertest.Of(t, size, o)
	c.away = c.Follower().ID
	time.Sleep(2 * time.Second) // It reports the end of its log.
	c.Stop(c.away)
	c.others = c.IDs()
	return c
}

func (c *hugeCluster) write(bytes int) {
	leader := c.WaitLeader(c.others...)
	for range bytes / hugeEntryBytes {
		submit(c.t, leader, "x")
	}
	time.Sleep(2 * time.Second)
}

func (c *hugeCluster) snapshot(ids ...string) {
	for _, id := range ids {
		c.Node(id).RequestSnapshot()
	}
	time.Sleep(2 * time.Second)
}

func (c *hugeCluster) start(id string) { c.Start(id, len(c.others)+1, c.others...) }

func (c *hugeCluster) restartOthers() {
	for _, id := range c.others {
		c.Stop(id)
		c.start(id)
		c.WaitReady(c.others...)
	}
}

func (c *hugeCluster) wantLongLogs(want bool) {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	for _, id := range c.others {
		if got := c.stores[id].Log.(hugeLog).entries(); got > baseEntries+4 != want { // Some entries follow the snapshot.
			c.t.Fatalf("the log of %s has %d entries; want more than the base budget: %v", id, got, want)
		}
	}
}

func (c *hugeCluster) wantReturned(copies int64) {
	c.t.Helper()
	c.WaitReady()
	allCurrent(c.t, c.Cluster)
	if !slices.Equal(logOf(c.Node(c.away)), logOf(c.WaitLeader())) || c.copies.Load() != copies {
		c.t.Fatalf("the voter has %d appends after %d snapshots, want all after %d", len(logOf(c.Node(c.away))), c.copies.Load(), copies)
	}
}

func TestEachVoterKeepsALogThatIsCheaperThanACopy(t *testing.T) {
	for name, meanwhile := range map[string]func(*hugeCluster){
		"while it runs":     func(*hugeCluster) {},
		"through a restart": (*hugeCluster).restartOthers,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startHugeCluster(t, 3)
				for range 2 {
					c.write(gib)
					c.snapshot(c.others...)
					meanwhile(c)
				}
				c.wantLongLogs(true)
				c.start(c.away)
				c.wantReturned(0)
				c.wantLongLogs(false)
			})
		})
	}
}

func TestALongLogShrinksWithoutARegularSnapshot(t *testing.T) {
	for name, then := range map[string]func(*hugeCluster){
		"a copy is cheaper":                 func(c *hugeCluster) { c.write(3 * gib) },
		"a copy is cheaper after a restart": func(c *hugeCluster) { c.restartOthers(); c.write(5 * gib) },
		"the room is not ample":             func(c *hugeCluster) { c.replica.room.Store(3 * gib) },
		"a disk is low":                     func(c *hugeCluster) { c.diskLow.Store(true) },
		"the member is removed": func(c *hugeCluster) {
			if err := c.WaitLeader().Remove(c.t.Context(), c.away); err != nil {
				c.t.Fatal(err)
			}
			c.write(hugeEntryBytes)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startHugeCluster(t, 3)
				c.write(2 * gib)
				c.snapshot(c.others...)
				c.wantLongLogs(true)
				then(c)
				c.wantLongLogs(false)
			})
		})
	}
}

func TestAnExplicitBudgetIsNotExtended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startHugeCluster(t, 3, func(cfg *cluster.Config) { cfg.TrailingBytes = consensus.BaseTrailingBytes })
		c.write(2 * gib)
		c.snapshot(c.others...)
		c.wantLongLogs(false)
	})
}

func TestALogStaysWithinTheLimitOfOpenFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startHugeCluster(t, 3, func(cfg *cluster.Config) { cfg.ExtendedBytesMax = 2 * gib })
		c.write(gib)
		c.snapshot(c.others...)
		c.wantLongLogs(true)
		c.write(2 * gib)
		c.wantLongLogs(false)
	})
}

// beginCopy lets the absent voter return through a snapshot that takes half a minute. The followers no longer have the
// entries after the snapshot that the leader took last.
func (c *hugeCluster) beginCopy(hasNewVolume bool) (leader, follower *clustertest.Member) {
	leader, follower = c.WaitLeader(), c.Follower()
	submit(c.t, leader, strings.Repeat("x", 2<<20))
	c.write(5 * gib)
	c.snapshot(c.others...)
	c.write(gib)
	c.snapshot(slices.DeleteFunc(c.IDs(), func(id string) bool { return id == leader.ID })...)
	if hasNewVolume {
		delete(c.stores, c.away)
	}
	c.start(c.away)
	if !c.Eventually(func() bool { return c.copies.Load() > 0 }) {
		c.t.Fatal("the voter receives no snapshot")
	}
	time.Sleep(3 * time.Second)
	return leader, follower
}

// receivedSnapshots counts snapshots, and stores them at 64 KiB/s.
type receivedSnapshots countedSnapshots

func (s receivedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := countedSnapshots(s).Create(version, index, term, configuration, configurationIndex, t)
	return pacedSink{sink}, err
}

type pacedSink struct{ raft.SnapshotSink }

func (s pacedSink) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * time.Second / (64 << 10))
	return s.SnapshotSink.Write(p)
}

func TestACopySurvivesAnElection(t *testing.T) {
	for name, tt := range map[string]struct {
		hasNewVolume bool
		budget       uint64
		written      int // during the copy, before the election
	}{
		"old volume":                 {false, 0, gib},
		"new volume":                 {true, 0, gib},
		"beyond an explicit budget":  {false, consensus.BaseTrailingBytes, gib},
		"beyond the extended budget": {true, 0, 6 * gib},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startHugeCluster(t, 3, func(cfg *cluster.Config) { cfg.TrailingBytes = tt.budget })
				leader, _ := c.beginCopy(tt.hasNewVolume)
				c.write(tt.written)
				c.snapshot(c.others...)
				if err := leader.StepDown(t.Context()); err != nil {
					t.Fatal(err)
				}
				c.write(gib)
				c.snapshot(c.others...)
				time.Sleep(time.Minute)
				c.wantReturned(1)
				c.wantLongLogs(false)
			})
		})
	}
}

func TestAStopWaitsForACopy(t *testing.T) {
	for name, tt := range map[string]struct {
		size     int
		isSender bool
	}{"leader of three": {3, true}, "follower of three": {3, false}, "leader of five": {5, true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startHugeCluster(t, tt.size)
				stays, stops := c.beginCopy(true)
				if tt.isSender {
					stays, stops = stops, stays
				}
				if !stops.Drain(t.Context()) {
					t.Fatal("the others cannot continue without the node")
				}
				if got := c.Node(c.away).Group().Status().Incoming; got.TotalBytes > 0 {
					t.Fatalf("the node stops during the copy: %+v", got)
				}
				c.Stop(stops.ID)
				submit(t, stays, "x")
				c.wantReturned(1)
			})
		})
	}
}

// After a restore, the only voter sends each new node its snapshot.
func TestTheOnlyVoterFinishesACopyBeforeItStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startHugeCluster(t, 3)
		leader, follower := c.beginCopy(true)
		if err := leader.Remove(t.Context(), follower.ID); err != nil {
			t.Fatal(err)
		}
		c.Stop(follower.ID)
		if !leader.Group().Status().OnlyVoter || c.Node(c.away).Group().Status().Incoming.TotalBytes == 0 {
			t.Fatal("the copy has ended too soon")
		}
		leader.Drain(t.Context())
		if got := c.Node(c.away).Group().Status().Incoming; got.TotalBytes > 0 {
			t.Fatalf("the node stops during the copy: %+v", got)
		}
	})
}

func TestAnEmptyNodeShowsTheProgressOfItsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startHugeCluster(t, 3)
		c.beginCopy(true)
		status := c.Node(c.away).Status(t.Context())
		if got := fmt.Sprint(status.Summary.Problems); len(status.Members) > 0 || !strings.Contains(got, c.away+" receives a snapshot") {
			t.Errorf("got %d members and the problems %s", len(status.Members), got)
		}
	})
}

func TestEachNodeShowsTheProgressOfACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startHugeCluster(t, 3)
		c.beginCopy(false)
		remaining := func(id string) float64 { return gaugeSum(t, c.metrics[id], "mainstem_member_snapshot_remaining_bytes") }
		for _, id := range c.IDs() {
			before := remaining(id)
			time.Sleep(3 * time.Second)
			if got := remaining(id); got <= 0 || got >= before {
				t.Errorf("%s: the remaining bytes went from %v to %v", id, before, got)
			}
			if got := fmt.Sprint(c.Node(id).Status(t.Context()).Summary.Problems); !strings.Contains(got, "KiB of 2.") {
				t.Errorf("%s: got the problems %s", id, got)
			}
		}
		time.Sleep(time.Minute)
		if got := remaining(c.others[0]); got != 0 {
			t.Errorf("%v bytes remain after the copy", got)
		}
	})
}
