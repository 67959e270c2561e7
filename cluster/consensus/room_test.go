package consensus_test

import (
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
)

// fillableReplica has either no room or enough.
type fillableReplica struct{ isFull atomic.Bool }

func (r *fillableReplica) Room(bool) int64 {
	if r.isFull.Load() {
		return 0
	}
	return math.MaxInt64
}

func (*fillableReplica) DataBytes() int64                             { return 0 }
func (*fillableReplica) DiskBytes() int64                             { return 0 }
func (*fillableReplica) Awaited() uint64                              { return 0 }
func (*fillableReplica) Discard(consensus.SnapshotMeta, uint64) error { return errors.ErrUnsupported }

// The member has shortened its log. Its disk is free again before the leader has taken the snapshot that it has requested.
func TestAMemberThatHasRefusedEntriesContinuesWhenItHasRoom(t *testing.T) {
	for name, test := range map[string]struct{ restarts, leaderHasSnapshot bool }{
		"it keeps running":                 {},
		"it restarts":                      {restarts: true},
		"the leader has an older snapshot": {restarts: true, leaderHasSnapshot: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, disk := options(), new(fillableReplica)
				o.Config = func(id string, c *cluster.Config) {
					if id == "away" {
						c.Replica, c.TrailingLogs, c.RestoreOnStart = disk, 2, true
					}
				}
				a := startAbsence(t, o, "away")
				a.catchUp(func() {}, "away")
				if test.leaderHasSnapshot {
					if err := a.Node("n1").Group().DropLog(t.Context(), 1); err != nil {
						t.Fatal(err)
					}
				}
				a.write(20, "a token")
				time.Sleep(time.Second)
				a.Node("away").RequestSnapshot()
				time.Sleep(2 * time.Second)
				a.Stop("away")
				a.write(3, incompressible(600<<10))
				disk.isFull.Store(true)
				a.snapshots.Store(0)
				a.Start("away", 1, "n1")
				for began := time.Now(); a.Node("away").Group().Status().Awaited == 0; time.Sleep(time.Millisecond) {
					if time.Since(began) > time.Minute {
						t.Fatal("the member has not refused the entries")
					}
				}
				disk.isFull.Store(false)
				if test.restarts {
					a.Stop("away")
					a.Start("away", 1, "n1")
				}
				allCurrent(t, a.Cluster)
				if got := len(logOf(a.Node("away"))); got != 23 || a.snapshots.Load() > 0 {
					t.Errorf("the member has %d appends and has installed %d snapshots, want 23 and none", got, a.snapshots.Load())
				}
			})
		})
	}
}
