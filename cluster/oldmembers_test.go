package cluster_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/stream"
)

const tooOld = stream.OldestPeerFeatureLevel - 1

// startTooOld returns a cluster of a release before the previous one, the levels for the next starts, and the error with
// which a node has asked to stop.
func startTooOld(t *testing.T) (*clustertest.Cluster, map[string]byte, *atomic.Pointer[error]) {
	levels, stopped := map[string]byte{"n1": tooOld, "n2": tooOld, "n3": tooOld}, new(atomic.Pointer[error])
	o := withLevels(levels)
	setLevel := o.Config
	o.Config = func(id string, cfg *cluster.Config) {
		setLevel(id, cfg)
		cfg.Stop = func(err error) { stopped.Store(&err) }
	}
	return clustertest.Of(t, 3, o), levels, stopped
}

func TestARollingUpgradeFromAnOlderReleaseIsRefused(t *testing.T) {
	for name, isFirst := range map[string]bool{"beside running members": false, "before they return": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, levels, stopped := startTooOld(t)
				c.Stop("n1")
				if isFirst {
					c.Stop("n2")
					c.Stop("n3")
				}
				delete(levels, "n1")
				c.Start("n1", 3)
				if isFirst {
					time.Sleep(10 * time.Second)
					c.Start("n2", 3)
					c.Start("n3", 3)
				}
				time.Sleep(10 * time.Second)
				if err := stopped.Load(); err == nil || !strings.Contains((*err).Error(), "stop all nodes, and then start all") {
					t.Fatalf("got %v, want a stop with the remedy", err)
				}
				c.Stop("n1")
				leader := c.WaitLeader()
				submit(t, leader, "x")
				isNewer := func(a clustertest.Applied) bool { return a.Level > tooOld }
				if log := leader.Machine.(*clustertest.Counter).Log(); slices.ContainsFunc(log, isNewer) {
					t.Fatalf("the old members have received %+v", log)
				}
			})
		})
	}
}

func TestAnOldMemberCannotStopAnUpgradedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, levels, stopped := startTooOld(t)
		c.Close()
		for _, id := range []string{"n1", "n2"} {
			delete(levels, id)
			c.Start(id, 3)
		}
		c.WaitReady()
		time.Sleep(3 * time.Second)
		c.Start("n3", 3)
		time.Sleep(10 * time.Second)
		if err := stopped.Load(); err != nil {
			t.Fatalf("a node has stopped: %v", *err)
		}
		old := c.Node("n1").Status(t.Context()).Members[2]
		if old.Reachable || !strings.Contains(old.UnreachableCause, "start that member with the version of the others") {
			t.Fatalf("got %+v, want it refused with the remedy", old)
		}
	})
}
