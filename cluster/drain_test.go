package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster/clustertest"
)

// drain calls Drain on several nodes at the same time. It returns the result and the duration for
// each node.
func drain(c *clustertest.Cluster, within time.Duration, ids ...string,
) (others map[string]bool, took map[string]time.Duration) {
	var mu sync.Mutex
	var all sync.WaitGroup
	others, took = map[string]bool{}, map[string]time.Duration{}
	for _, id := range ids {
		m := c.Node(id)
		all.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), within)
			defer cancel()
			start := time.Now()
			yes := m.Drain(ctx)
			mu.Lock()
			defer mu.Unlock()
			others[id], took[id] = yes, time.Since(start)
		})
	}
	all.Wait()
	return others, took
}

func TestDrainTransfersTheLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		leader := c.WaitLeader().ID
		others, took := drain(c, time.Minute, leader)
		if !others[leader] || took[leader] > time.Second {
			t.Fatalf("others %v after %v", others, took)
		}
		if next := c.WaitLeader(); next.ID == leader {
			t.Fatalf("%s is still the leader", leader)
		}
		submit(t, c.Node(leader), "accepted until the node is closed")
	})
}

func TestDrainWaitsForAStoppedVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		away := c.Follower().ID
		c.Stop(away)
		var stays string
		for _, id := range c.IDs() {
			stays = id
		}
		done := make(chan time.Duration, 1)
		go func() {
			_, took := drain(c, time.Minute, stays)
			done <- took[stays]
		}()
		time.Sleep(20 * time.Second)
		select {
		case took := <-done:
			t.Fatalf("%s could stop after %v, and the others had no quorum", stays, took)
		default:
		}
		submit(t, c.Node(stays), "still accepted")
		c.Start(away, 3, "n1", "n2", "n3")
		if took := <-done; took > 25*time.Second {
			t.Fatalf("it took %v", took)
		}
	})
}

func TestDrainEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		c.Stop(c.Follower().ID)
		id := c.IDs()[0]
		if _, took := drain(c, 5*time.Second, id); took[id] < 5*time.Second || took[id] > 8*time.Second {
			t.Fatalf("it took %v", took)
		}
	})
}

func TestAllNodesCanDrainTogether(t *testing.T) {
	for _, n := range []int{1, 2, 3, 5} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Of(t, n, options())
				_, took := drain(c, time.Minute, c.IDs()...)
				for id, d := range took {
					if d > 2*time.Second {
						t.Errorf("%s took %v", id, d)
					}
				}
			})
		})
	}
}

// The leader gets its signal first. The others promise to stay, but stop before it can transfer the leadership.
func TestALeaderThatStopsFirstDoesNotWarnIfAllStop(t *testing.T) {
	// No signal coincides with a message, because reports with the same time have no order.
	for later := time.Millisecond; later < 100*time.Millisecond; later += 10 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			var log warnings
			o := options()
			o.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			c := clustertest.Of(t, 3, o)
			leader, ids := c.WaitLeader().ID, c.IDs()
			for _, id := range ids {
				c.Net.SetQuality(id, leader, clustertest.Quality{Delay: 20 * time.Millisecond})
			}
			var all sync.WaitGroup
			for _, id := range ids {
				m := c.Node(id)
				all.Go(func() {
					if id != leader {
						time.Sleep(later)
					}
					m.Drain(t.Context())
					c.Net.Kill(id)
				})
			}
			all.Wait()
			if log.count("leadership not transferred") > 0 {
				t.Errorf("the others stop %v later:\n%s", later, log.String())
			}
		})
	}
}

// The node with the lower ID stops first.
// One node may get a promise before the other has begun to drain, so each of them can be the first.
func TestTwoOfThreeNodesDoNotStopTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		_, took := drain(c, 10*time.Second, "n1", "n2")
		if min(took["n1"], took["n2"]) > 2*time.Second || max(took["n1"], took["n2"]) < 10*time.Second {
			t.Errorf("the nodes could stop after %v; want one at once and one after the timeout", took)
		}
	})
}

func TestTheLowerOfTwoDrainingNodesStopsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		synctest.Wait() // No report is in flight.
		c.Node("n1").BeginDeparture()
		c.Node("n2").BeginDeparture()
		others, took := drain(c, 10*time.Second, "n1", "n2")
		if !others["n1"] || took["n1"] > 2*time.Second {
			t.Errorf("n1 could stop after %v, others %v", took["n1"], others["n1"])
		}
		if took["n2"] < 10*time.Second {
			t.Errorf("n2 could stop after %v, while n1 stops", took["n2"])
		}
	})
}

func TestADeadLeaderIsReplacedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		leader := c.WaitLeader().ID
		for range 3 {
			c.Net.Kill(leader)
			start := time.Now()
			var rest []string
			for _, id := range c.IDs() {
				if id != leader {
					rest = append(rest, id)
				}
			}
			next := c.WaitLeader(rest...).ID
			if took := time.Since(start); took > 2*time.Second/5 {
				t.Fatalf("it took %v", took)
			}
			submit(t, c.Node(next), "x")
			c.Net.Revive(leader)
			c.WaitLeader()
			submit(t, c.Node(leader), "y") // A voter whose log is behind cannot win at once.
			c.WaitReady()
			leader = next
		}
	})
}
