package consensus_test

import (
	"context"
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
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/internal/tasks"
)

// throttledDisk has the stores of a node. A write to the log takes one fsync, and one to the stable store three.
type throttledDisk struct {
	*raft.InmemStore
	stable tasks.Mutex
	sync   atomic.Int64 // time.Duration
	votes  atomic.Int64 // writes of a term or a vote
	probes atomic.Int64

	stall, stallEvery, writes atomic.Int64 // Each stallEvery-th write to the log takes stall longer.

	conditions *conditions.List // of the node
}

func (d *throttledDisk) wait(syncs int) {
	for range syncs {
		time.Sleep(time.Duration(d.sync.Load()))
	}
}

func (d *throttledDisk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d *throttledDisk) StoreLogs(entries []*raft.Log) error {
	d.wait(1)
	if every := d.stallEvery.Load(); every > 0 && d.writes.Add(1)%every == 0 {
		time.Sleep(time.Duration(d.stall.Load()))
	}
	return d.InmemStore.StoreLogs(entries)
}

func (d *throttledDisk) ProbeDisk() error {
	d.probes.Add(1)
	d.wait(1)
	return nil
}

func (d *throttledDisk) writeStable() {
	d.stable.Lock()
	defer d.stable.Unlock()
	d.wait(3)
}

func (d *throttledDisk) Set(key, value []byte) error {
	d.writeStable()
	return d.InmemStore.Set(key, value)
}

func (d *throttledDisk) SetUint64(key []byte, value uint64) error {
	d.votes.Add(1)
	d.writeStable()
	return d.InmemStore.SetUint64(key, value)
}

func (d *throttledDisk) SetVote(term uint64, candidate []byte) error {
	d.votes.Add(1)
	d.writeStable()
	s := d.InmemStore
	return errors.Join(s.SetUint64([]byte("CurrentTerm"), term), s.SetUint64([]byte("LastVoteTerm"), term),
		s.Set([]byte("LastVoteCand"), candidate))
}

// throttledCluster is a cluster with the default settings on throttled disks.
type throttledCluster struct {
	*clustertest.Cluster
	t     *testing.T
	disks map[string]*throttledDisk
}

func newThrottledCluster(t *testing.T, size int, sync time.Duration, changes ...func(*cluster.Config)) throttledCluster {
	disks, o := map[string]*throttledDisk{}, options()
	o.Config = func(id string, cfg *cluster.Config) {
		for _, change := range changes {
			change(cfg)
		}
		cfg.Conditions = conditions.New(conditions.Config{NodeID: id})
		disks[id] = &throttledDisk{InmemStore: raft.NewInmemStore(), stable: tasks.NewMutex(), conditions: cfg.Conditions}
		disks[id].sync.Store(int64(sync))
	}
	o.Stores = func(id string) cluster.Stores {
		s := clustertest.NewStores()
		s.Log, s.Stable = disks[id], disks[id]
		return s
	}
	c := throttledCluster{clustertest.Of(t, size, o), t, disks}
	t.Cleanup(func() { c.throttle(0, c.IDs()...) })
	return c
}

func (c throttledCluster) throttle(sync time.Duration, ids ...string) {
	for _, id := range ids {
		c.disks[id].sync.Store(int64(sync))
	}
}

func (c throttledCluster) followers() []string {
	leader := c.WaitLeader().ID
	return slices.DeleteFunc(c.IDs(), func(id string) bool { return id == leader })
}

// write repeats a command until it is committed, for at most a minute.
func (c throttledCluster) write(id string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for {
		_, err := c.Node(id).Submit(ctx, command("x"))
		if err == nil {
			return
		}
		if tasks.Sleep(ctx, 10*time.Millisecond) != nil {
			c.t.Fatalf("%s has committed nothing for a minute: %v", id, err)
		}
	}
}

// leaderFailures are the ways in which a leader fails. The first one closes its port.
var leaderFailures = map[string]func(c throttledCluster, id string){
	"process ends":  func(c throttledCluster, id string) { c.Net.Kill(id) },
	"host vanishes": func(c throttledCluster, id string) { c.Net.Isolate(id, c.IDs()...) },
}

// failOver lets the leader fail, and returns the time until another node has committed a command.
func (c throttledCluster) failOver(fail func(throttledCluster, string)) time.Duration {
	c.t.Helper()
	leader, next, began := c.WaitLeader().ID, c.followers()[0], time.Now()
	fail(c, leader)
	c.write(next)
	return time.Since(began)
}

func TestALeaderIsReplacedOnSlowDisks(t *testing.T) {
	const slow = 500 * time.Millisecond
	tests := map[string]struct {
		size    int
		initial time.Duration
		prepare func(c throttledCluster)
		within  time.Duration
	}{
		"slow from the start": {3, slow, func(throttledCluster) {}, time.Minute},
		"five slow nodes":     {5, slow, func(throttledCluster) {}, time.Minute},
		"nothing measured":    {3, 0, func(c throttledCluster) { c.throttle(slow, c.IDs()...) }, time.Minute},
		"one slow voter":      {3, 0, func(c throttledCluster) { c.throttle(slow, c.followers()[0]) }, time.Minute},
		"the quorum needs a slow voter beside two fast ones": {5, 0,
			func(c throttledCluster) { c.throttle(slow, c.followers()[:2]...) }, time.Minute},
		"the quorum needs no slow voter": {5, 0, func(c throttledCluster) {
			c.throttle(slow, c.followers()[3])
			c.write(c.followers()[0])
			time.Sleep(3 * time.Second)
		}, 10 * time.Second},
		"recovered": {3, slow, func(c throttledCluster) {
			c.throttle(0, c.IDs()...)
			for range 5 {
				time.Sleep(2 * time.Second) // so that each node stores each entry on its own
				c.write(c.followers()[0])
			}
			time.Sleep(3 * time.Second)
			if got := c.Follower().Group().ElectionTimeout(); got != 500*time.Millisecond {
				c.t.Fatalf("got an election timeout of %v, want the configured one", got)
			}
		}, 10 * time.Second},
	}
	for name, tt := range tests {
		for failure, fail := range leaderFailures {
			t.Run(name+"/"+failure, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newThrottledCluster(t, tt.size, tt.initial)
					tt.prepare(c)
					if took := c.failOver(fail); took > tt.within {
						t.Fatalf("the failover took %v, want at most %v", took, tt.within)
					}
				})
			})
		}
	}
}

func TestAnElectionNeedsOneWriteOnEachNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, 0)
		voters := c.followers()
		c.write(voters[0])
		allCurrent(t, c.Cluster)
		term := c.WaitLeader().Group().Term()
		for _, id := range voters {
			c.disks[id].votes.Store(0)
		}
		c.failOver(leaderFailures["process ends"])
		for _, id := range voters {
			if writes, terms := c.disks[id].votes.Load(), c.Node(id).Group().Term()-term; writes != 1 || terms != 1 {
				t.Fatalf("%s has made %d writes for %d terms, want 1 and 1", id, writes, terms)
			}
		}
	})
}

// Each write takes longer than a blocked one on a healthy cluster.
func TestASlowLeaderIsReplacedOnlyIfTheOthersAreFaster(t *testing.T) {
	const slow = 2 * time.Second
	for name, allSlow := range map[string]bool{"only the leader": false, "all nodes": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newThrottledCluster(t, 3, 0)
				first, followers := c.WaitLeader().ID, c.followers()
				c.throttle(slow, first)
				if allSlow {
					c.throttle(slow, followers...)
				}
				for range 3 {
					c.write(followers[0])
				}
				leader := c.WaitLeader()
				term := leader.Group().Term()
				for range 5 {
					c.write(followers[0])
				}
				if got := c.WaitLeader().Group().Term(); got != term || !allSlow && leader.ID == first {
					t.Fatalf("%s led first, and %s in term %d; the term is now %d", first, leader.ID, term, got)
				}
			})
		})
	}
}

func TestMembersChangeOnSlowDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, 500*time.Millisecond)
		target := c.Follower()
		if err := c.WaitLeader().Transfer(t.Context(), target.ID); err != nil || c.WaitLeader().ID != target.ID {
			t.Fatalf("%s leads after a transfer to %s: %v", c.WaitLeader().ID, target.ID, err)
		}
		added := c.Start("n4", 3, "n1")
		if !c.Eventually(func() bool { m := added.Group().Members(); return len(m) == 4 && m[3].Voter }) {
			t.Fatalf("got the members %v", added.Group().Members())
		}
		c.WaitReady()
		if err := added.Remove(t.Context(), target.ID); err != nil {
			t.Fatalf("remove the leader: %v", err)
		}
		c.Stop(target.ID)
		c.WaitReady()
		leader := c.WaitLeader()
		if !leader.Drain(t.Context()) || leader.Group().Status().Leading {
			t.Fatal("a leader that stops has not transferred the leadership")
		}
	})
}

// The disks of all nodes hang once, as on shared storage. The long write must not delay a later election.
func TestOneLongWriteDoesNotDelayElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, 0)
		follower := c.Follower().ID
		c.throttle(20*time.Second, c.IDs()...)
		time.AfterFunc(100*time.Millisecond, func() { c.throttle(0, "n1", "n2", "n3") })
		began := time.Now()
		c.write(follower)
		if took := time.Since(began); took > 30*time.Second {
			t.Fatalf("a command took %v after a write of 20 s", took)
		}
	})
}

func TestASlowDiskIsACondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, 0)
		id := c.Follower().ID
		afterAWrite := func() []conditions.Condition {
			c.write(id)
			return conditionstest.Checked(c.disks[id].conditions)()
		}
		got := conditionstest.Cycle(t, conditions.SlowDisk, afterAWrite,
			func() { c.throttle(250*time.Millisecond, id) }, func() { c.throttle(0, id) })
		if !got.Severity.IsProblem() || !strings.Contains(got.Message, "250ms") || conditions.KindOf(got).Alert() != "MainstemFsyncSlow" {
			t.Fatalf("got %+v", got)
		}
	})
}

func TestAnIdleNodeFindsThatItsDiskHasRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 1, 0)
		id := c.WaitLeader().ID
		disk := c.disks[id]
		isCriticalAfter := func(idle time.Duration) bool {
			for range idle / time.Second {
				time.Sleep(time.Second)
				disk.conditions.Check()
			}
			return slices.ContainsFunc(disk.conditions.Current(), func(c conditions.Condition) bool {
				return c.Kind == conditions.SlowDisk.Name && c.Severity.IsProblem()
			})
		}
		c.throttle(150*time.Millisecond, id)
		for range 10 {
			c.write(id)
		}
		if !isCriticalAfter(6 * time.Minute) {
			t.Fatal("the condition has ended, although the disk is still slow")
		}
		c.throttle(0, id)
		if isCriticalAfter(10 * time.Second) {
			t.Fatal("the condition stands 10 s after the recovery")
		}
		if before := disk.probes.Load(); isCriticalAfter(time.Minute) || disk.probes.Load() != before {
			t.Fatal("a fast disk is still probed")
		}
	})
}
