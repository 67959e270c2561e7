package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/test/tiers"
)

// A quorum check sends heartbeats besides those of Raft. Both have to contain the same address of the leader.
func TestReadsDoNotChangeTheKnownLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		allCurrent(t, c)
		time.Sleep(time.Second)
		changed := map[string]<-chan struct{}{}
		for _, id := range c.IDs() {
			changed[id] = c.Node(id).Group().Leader().Changed
		}
		for range 20 {
			allCurrent(t, c)
			time.Sleep(100 * time.Millisecond)
		}
		for id, changed := range changed {
			select {
			case <-changed:
				t.Errorf("%s has reported another leader", id)
			default:
			}
		}
	})
}

func TestReadsWorkOnAnIdleCluster(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for name, event := range map[string]func(t *testing.T, c *clustertest.Cluster){
		"after the bootstrap": func(*testing.T, *clustertest.Cluster) {},
		"after an election and its barrier": func(t *testing.T, c *clustertest.Cluster) {
			submit(t, c.Follower(), "x")
			c.Crash(c.WaitLeader().ID)
			c.WaitLeader()
		},
		"after a transfer": func(t *testing.T, c *clustertest.Cluster) {
			if err := c.WaitLeader().StepDown(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.WaitLeader()
		},
		"after a membership change": func(t *testing.T, c *clustertest.Cluster) {
			c.Start("n4", 1, "n1")
			c.WaitReady()
		},
		"after a restart of all": func(t *testing.T, c *clustertest.Cluster) {
			submit(t, c.Follower(), "x")
			ids := c.IDs()
			for _, id := range ids {
				c.Stop(id)
			}
			for _, id := range ids {
				c.Start(id, 3, ids...)
			}
			c.WaitReady()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Of(t, 3, options())
				event(t, c)
				allCurrent(t, c)
				time.Sleep(time.Minute)
				start := time.Now()
				allCurrent(t, c)
				if took := time.Since(start); took > time.Second {
					t.Fatalf("reads took %v", took)
				}
			})
		})
	}
}

// After a snapshot, the log may contain only entries that Raft does not pass to the machine.
func TestReadsWorkAfterLogTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		o.Config = func(_ string, cfg *cluster.Config) {
			cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = 5, time.Second, 1
			cfg.RestoreOnStart = true
		}
		c := clustertest.Of(t, 3, o)
		for i := range 20 {
			submit(t, c.Node("n1"), fmt.Sprint(i))
		}
		time.Sleep(10 * time.Second) // snapshots are taken, and one log entry remains
		for range 4 {                // adds entries that do not reach the machine
			if err := c.WaitLeader().StepDown(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.WaitLeader()
			time.Sleep(5 * time.Second)
		}
		ids := c.IDs()
		for _, id := range ids {
			c.Stop(id)
		}
		for _, id := range ids {
			c.Start(id, 3, ids...)
		}
		c.WaitReady()
		allCurrent(t, c)
		for _, id := range ids {
			if got := len(logOf(c.Node(id))); got != 20 {
				t.Fatalf("%s has applied %d commands of 20", id, got)
			}
		}
	})
}

func TestReadsSeeAcknowledgedCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		o.Config = func(_ string, cfg *cluster.Config) { cfg.CommitTimeout = 500 * time.Millisecond }
		c := clustertest.Of(t, 3, o)
		for i := range 50 {
			w, r := c.IDs()[i%3], c.IDs()[(i+1)%3]
			submit(t, c.Node(w), fmt.Sprint(i))
			current(t, c.Node(r))
			if got := len(logOf(c.Node(r))); got != i+1 {
				t.Fatalf("%s has applied %d commands, and %d were acknowledged", r, got, i+1)
			}
		}
	})
}

func TestReadsFailOnADisconnectedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		leader := c.WaitLeader()
		c.Net.Isolate(leader.ID, c.IDs()...)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := leader.WaitCurrent(ctx); err == nil {
			t.Fatal("a leader without a quorum allowed a read")
		}
		if _, _, known := leader.Leader(); known {
			t.Fatal("it still has a leader")
		}
		if err := leader.Ready(); err == nil {
			t.Fatal("it is still ready")
		}
	})
}

func TestReadsShareRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		m := c.Follower()
		var wg sync.WaitGroup
		for range 1000 {
			wg.Go(func() { current(t, m) })
		}
		wg.Wait()
	})
}

func TestRequestsAfterCloseFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		m := c.Follower()
		c.Stop(m.ID)
		if err := m.WaitCurrent(t.Context()); !errors.Is(err, cluster.ErrClosing) {
			t.Fatalf("got %v", err)
		}
		if _, err := m.Submit(t.Context(), command("x")); !errors.Is(err, cluster.ErrClosing) {
			t.Fatalf("got %v", err)
		}
	})
}
