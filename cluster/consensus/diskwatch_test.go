package consensus_test

import (
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
)

func TestALeaderWithABlockedDiskIsReplaced(t *testing.T) {
	tests := map[string]struct {
		blocked  time.Duration
		replaced bool
	}{
		"for long":     {time.Minute, true},
		"for a moment": {700 * time.Millisecond, false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, disks := clusterWithBlockableDisks(t)
				old, follower := c.WaitLeader(), c.Follower()
				term := old.Group().Term()
				disks[old.ID].close()
				time.AfterFunc(tt.blocked, disks[old.ID].open)
				start := time.Now()
				submit(t, follower, "while the disk is blocked")
				if took := time.Since(start); took > 5*time.Second {
					t.Errorf("an append through another node took %v", took)
				}
				time.Sleep(2 * tt.blocked)
				c.WaitReady()
				if got := c.WaitLeader().Group().Term() != term; got != tt.replaced {
					t.Errorf("the term has changed from %d to %d, want a change: %v", term,
						c.WaitLeader().Group().Term(), tt.replaced)
				}
				submit(t, old, "after that")
				allCurrent(t, c)
				for _, id := range c.IDs() {
					if got := logOf(c.Node(id)); len(got) != 2 {
						t.Errorf("%s has applied %v", id, got)
					}
				}
			})
		})
	}
}

func TestTheLeaderAndItsFollowersStoreAnEntryAtTheSameTime(t *testing.T) {
	const takes = 200 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		o := options()
		o.Stores = func(string) cluster.Stores {
			s := clustertest.NewStores()
			s.Log = slowLog{s.Log, &block{}, takes}
			return s
		}
		c := clustertest.Of(t, 3, o)
		leader := c.WaitLeader()
		submit(t, leader, "before the measurement")
		time.Sleep(time.Minute)
		start := time.Now()
		submit(t, leader, "timed")
		if took := time.Since(start); took < takes || took >= 2*takes {
			t.Errorf("an append took %v with disks that take %v", took, takes)
		}
	})
}
