package consensus_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
)

// wantOnce fails the test unless a command was applied exactly once.
func wantOnce(t *testing.T, m *clustertest.Member, data string) {
	t.Helper()
	n := 0
	for _, d := range logOf(m) {
		if d == data {
			n++
		}
	}
	if n != 1 {
		t.Fatalf("%q was applied %d times, want once", data, n)
	}
}

func TestTheOutcomeIsUnknownAfterTheLossOfTheQuorum(t *testing.T) {
	t.Run("new leader", func(t *testing.T) { loseQuorumAfter(t, 0) })
	t.Run("leader with open pipelines", func(t *testing.T) { loseQuorumAfter(t, time.Second) })
}

func loseQuorumAfter(t *testing.T, pause time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		old := c.WaitLeader()
		submit(t, old, "first")
		time.Sleep(pause)
		c.Net.Isolate(old.ID, c.IDs()...)
		_, err := old.Submit(t.Context(), command("lost")) // proposed, never committed
		if !errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Fatalf("the disconnected leader returned %v", err)
		}
		start := time.Now()
		_, err = old.Submit(t.Context(), command("never proposed"))
		if !errors.Is(err, cluster.ErrNoLeader) || errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Fatalf("a node without a leader returned %v", err)
		}
		if took := time.Since(start); took < 9*time.Second || took > 11*time.Second {
			t.Fatalf("it took %v, want SubmitTimeout", took)
		}
	})
}

// The leader receives the batch, but cannot send anything, so it does not commit the batch. The
// node sends the batch to the next leader.
func TestAForwardedBatchIsRepeatedAfterTheLossOfTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		leader, follower := c.WaitLeader(), c.Follower()
		submit(t, follower, "first")
		for _, id := range c.IDs() { // the leader receives requests, but cannot send
			if id != leader.ID {
				c.Net.CutOneWay(leader.ID, id)
			}
		}
		start := time.Now()
		submit(t, follower, "once")
		if took := time.Since(start); took > 5*time.Second {
			t.Fatalf("took %v although another leader was elected", took)
		}
		c.Net.Heal()
		c.WaitLeader()
		current(t, follower)
		wantOnce(t, follower, "once")
	})
}

// The leader commits the batch, and its response is lost. The node sends the batch to the next leader.
func TestABatchWithALostResponseIsAppliedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		leader, follower := c.WaitLeader(), c.Follower()
		submit(t, follower, "first")
		c.Net.CutOneWay(leader.ID, follower.ID)
		go func() {
			time.Sleep(200 * time.Millisecond) // the batch is committed
			c.Net.Kill(leader.ID)              // this closes its connections
		}()
		submit(t, follower, "once")
		current(t, follower)
		wantOnce(t, follower, "once")
	})
}

func TestConcurrentCommandsShareBatchesAndKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		m := c.Follower()
		const writers, each = 50, 20
		var wg sync.WaitGroup
		for w := range writers {
			wg.Go(func() {
				for i := range each {
					if _, err := m.Submit(t.Context(), command(fmt.Sprintf("%d %d", w, i))); err != nil {
						t.Errorf("submit: %v", err)
					}
				}
			})
		}
		wg.Wait()
		current(t, m)
		next := map[int]int{}
		for _, d := range logOf(m) {
			var w, i int
			fmt.Sscanf(d, "%d %d", &w, &i)
			if next[w] != i {
				t.Fatalf("writer %d: got command %d, want %d", w, i, next[w])
			}
			next[w]++
		}
		total := 0
		for _, n := range next {
			total += n
		}
		if total != writers*each {
			t.Fatalf("%d commands applied, %d submitted", total, writers*each)
		}
		if got := m.Machine.(*clustertest.Counter).Entries(); got > total/5 {
			t.Fatalf("%d commands took %d entries", total, got)
		}
	})
}
