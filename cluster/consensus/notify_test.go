package consensus_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/test/tiers"
)

func TestFollowersApplyBeforeCommitTimeout(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const commitTimeout = 10 * time.Second
	for name, hooked := range map[string]bool{"with notifications": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := options()
				o.Config = func(_ string, cfg *cluster.Config) { cfg.CommitTimeout = commitTimeout }
				if !hooked {
					o.Machine = func(string, func(uint64, uint64)) cluster.Machine { return clustertest.NewCounter(nil) }
				}
				c := clustertest.Of(t, 3, o)
				time.Sleep(time.Minute) // all nodes have applied the configuration
				for i := range 20 {
					submit(t, c.WaitLeader(), fmt.Sprint(i))
					start := time.Now()
					for _, id := range c.IDs() {
						if !c.Eventually(func() bool { return len(logOf(c.Node(id))) == i+1 }) {
							t.Fatalf("%s never applied %d", id, i)
						}
					}
					took := time.Since(start)
					if hooked && took > commitTimeout/100 {
						t.Fatalf("followers applied it %v after the acknowledgement", took)
					}
					if !hooked && took < commitTimeout/100 {
						t.Fatalf("followers applied it after %v without notifications, so this test checks nothing", took)
					}
				}
			})
		})
	}
}

// A notification that waits while its node steps down must not be sent, neither with the term of
// its entry nor with the next term.
func TestNoNotificationAfterSteppingDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, options())
		var hold atomic.Pointer[chan struct{}] // if set, notifications wait for it
		waiting := make(chan consensus.CommitNotification, 10)
		var mu sync.Mutex // guards sent
		var sent []*raft.AppendEntriesRequest
		ids := []string{"n1", "n2", "n3"}
		for _, id := range ids {
			c.Start(id, 3, ids...).Group().WatchNotifications(func(h consensus.CommitNotification) {
				select {
				case waiting <- h:
				default:
				}
				if held := hold.Load(); held != nil {
					<-*held
				}
			}, func(q *raft.AppendEntriesRequest) {
				mu.Lock()
				defer mu.Unlock()
				sent = append(sent, q)
			})
		}
		c.WaitReady()
		old := c.WaitLeader()
		term := old.Group().Term()
		submit(t, old, "seen")
		time.Sleep(time.Second)
		mu.Lock()
		if len(sent) == 0 {
			t.Fatal("no notification was sent, so this test checks nothing")
		}
		mu.Unlock()
		for len(waiting) > 0 {
			<-waiting
		}

		release := make(chan struct{})
		hold.Store(&release)
		submit(t, old, "waits")
		held := <-waiting
		if held.Term != term {
			t.Fatalf("the notification is %+v, and this node is the leader of term %d", held, term)
		}
		if err := old.StepDown(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.WaitLeader()
		current(t, old)
		if old.Group().Term() == term {
			t.Fatal("the term did not change")
		}
		mu.Lock()
		sent = nil
		mu.Unlock()
		close(release)
		time.Sleep(time.Second)
		mu.Lock()
		for _, q := range sent {
			if string(q.ID) == old.ID || q.Term != q.PrevLogTerm {
				t.Errorf("%s sent a notification for entry %d with term %d and entry term %d", q.ID, q.PrevLogEntry,
					q.Term, q.PrevLogTerm)
			}
		}
		mu.Unlock()

		before := old.Group().NewestNotification()
		for _, claimed := range []uint64{term, old.Group().Term()} { // as a follower
			old.Applied(before.Index+100, claimed)
		}
		if got := old.Group().NewestNotification(); got != before {
			t.Fatalf("a follower has accepted the notification %+v", got)
		}
		leader := c.WaitLeader()
		leader.Applied(before.Index+100, term) // an entry of an earlier term
		if got := leader.Group().NewestNotification(); got.Index == before.Index+100 {
			t.Fatalf("a leader of term %d has accepted the notification %+v", leader.Group().Term(), got)
		}
	})
}

func TestLeadRunsOnlyOnTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		running := map[string]int{}
		most := 0
		o := options()
		o.Config = func(id string, cfg *cluster.Config) {
			cfg.Local = withLead{f: func(ctx context.Context) {
				mu.Lock()
				running[id]++
				most = max(most, running[id])
				mu.Unlock()
				<-ctx.Done()
				mu.Lock()
				running[id]--
				mu.Unlock()
			}}
		}
		c := clustertest.Of(t, 3, o)
		for range 5 {
			time.Sleep(time.Second)
			leader := c.WaitLeader()
			mu.Lock()
			for _, id := range c.IDs() {
				want := 0
				if id == leader.ID {
					want = 1
				}
				if running[id] != want {
					t.Fatalf("%s runs %d instances, and the leader is %s", id, running[id], leader.ID)
				}
			}
			mu.Unlock()
			if err := leader.StepDown(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		c.Close()
		for id, n := range running {
			if n != 0 {
				t.Fatalf("Lead of %s still runs after Close", id)
			}
		}
		if most > 1 {
			t.Fatalf("%d instances on one node", most)
		}
	})
}

// Nodes with live readers receive notifications, and nodes that have requested a read index.
func TestNotificationsAreSentToMembersWithReaders(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const commitTimeout = 10 * time.Second
	synctest.Test(t, func(t *testing.T) {
		var watched sync.Map // by node
		o := options()
		o.Config = func(id string, cfg *cluster.Config) {
			cfg.CommitTimeout = commitTimeout
			cfg.Local = withReaders{f: func() bool { _, yes := watched.Load(id); return yes }}
		}
		c := clustertest.Of(t, 3, o)
		leader := c.WaitLeader()
		follower := c.Follower()
		lag := func() time.Duration {
			submit(t, leader, "x")
			start, want := time.Now(), leader.Machine.AppliedIndex()
			if !c.Eventually(func() bool { return follower.Machine.AppliedIndex() >= want }) {
				t.Fatal("the follower never applied it")
			}
			return time.Since(start)
		}
		time.Sleep(time.Minute) // all members have reported that they have no readers
		longest := time.Duration(0)
		for range 10 { // the commit index may arrive with the entry, if another member was faster
			longest = max(longest, lag())
		}
		if longest < commitTimeout/100 {
			t.Fatalf("a node without readers has applied all entries within %v, so it received notifications", longest)
		}
		submit(t, leader, "read")
		start := time.Now()
		current(t, follower)
		if got := time.Since(start); got > commitTimeout/100 {
			t.Fatalf("a read took %v", got)
		}
		if got := lag(); got > commitTimeout/100 {
			t.Fatalf("after a read it took %v", got)
		}
		watched.Store(follower.ID, true)
		time.Sleep(time.Minute)
		if got := lag(); got > commitTimeout/100 {
			t.Fatalf("with a live reader it took %v", got)
		}
	})
}

// withLead replaces the method Lead.
type withLead struct {
	cluster.DefaultLocal
	f func(ctx context.Context)
}

func (l withLead) Lead(ctx context.Context) { l.f(ctx) }

// withReaders replaces the method HasReaders.
type withReaders struct {
	cluster.DefaultLocal
	f func() bool
}

func (l withReaders) HasReaders() bool { return l.f() }
