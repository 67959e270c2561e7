package consensus_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/internal/tasks"
)

// faultyCluster has nodes whose disks and machines can be blocked.
type faultyCluster struct {
	*clustertest.Cluster
	t               *testing.T
	disks, machines map[string]*block
	lists           map[string]*conditions.List
}

type blockedMachine struct {
	*clustertest.Counter
	block *block
}

func (m blockedMachine) ApplyBatch(logs []*raft.Log) []any {
	m.block.wait()
	return m.Counter.ApplyBatch(logs)
}

func newFaultyCluster(t *testing.T, size int, configure func(*cluster.Config)) faultyCluster {
	c, o := faultyCluster{nil, t, map[string]*block{}, map[string]*block{}, map[string]*conditions.List{}}, options()
	o.Machine = func(id string, hook func(index, term uint64)) cluster.Machine {
		c.machines[id] = &block{}
		return blockedMachine{clustertest.NewCounter(hook), c.machines[id]}
	}
	o.Stores = func(id string) cluster.Stores {
		s := clustertest.NewStores()
		c.disks[id] = &block{}
		s.Log = slowLog{s.Log, c.disks[id], 0}
		return s
	}
	o.Config = func(id string, cfg *cluster.Config) {
		c.lists[id] = conditions.New(conditions.Config{NodeID: id})
		if cfg.Conditions = c.lists[id]; configure != nil {
			configure(cfg)
		}
	}
	c.Cluster = clustertest.Of(t, size, o)
	t.Cleanup(func() {
		for id := range c.disks {
			c.disks[id].open()
			c.machines[id].open()
		}
	})
	return c
}

// write sends commands through a node until stop is called.
func (c faultyCluster) write(through *clustertest.Member) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	for range 2 {
		writers.Go(func() {
			for tasks.Sleep(ctx, 50*time.Millisecond) == nil {
				_, _ = through.Submit(ctx, command("x"))
			}
		})
	}
	stop = func() {
		cancel()
		writers.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}

func (c faultyCluster) wantAccepts(want bool, text string, ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		if s := c.Node(id).Status(c.t.Context()).Summary; s.AcceptsWrites != want || !strings.Contains(s.Text, text) {
			c.t.Errorf("%s: got %+v, want %v and %q", id, s, want, text)
		}
	}
}

// The replication to a stopped follower blocks until it returns. The second transfer of Raft would wait for it.
func TestRepeatedTransfersToABlockedFollowerLeaveTheLeaderIntact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFaultyCluster(t, 3, nil)
		leader, stopped := c.WaitLeader(), c.Follower()
		c.Stop(stopped.ID)
		submit(t, leader, "before")
		time.Sleep(2 * time.Second)
		term := leader.Group().Term()
		for range 4 {
			if leader.Group().Transfer(t.Context(), []consensus.Member{{ID: stopped.ID, Address: clustertest.Addr(stopped.ID)}}) == nil {
				t.Fatal("the transfer has succeeded")
			}
			time.Sleep(100 * time.Millisecond)
		}
		start := time.Now()
		submit(t, leader, "after")
		if took := time.Since(start); took > time.Second || leader.Group().Term() != term {
			t.Errorf("the write took %v, and the term rose from %d to %d", took, term, leader.Group().Term())
		}
	})
}

func TestALeaderWhoseWritesFailIsReplaced(t *testing.T) {
	for name, cause := range map[string]func(faultyCluster) (repair func()){
		"it refuses entries": func(c faultyCluster) func() { return c.WaitLeader().Group().RefuseEntries() },
		"its machine hangs": func(c faultyCluster) func() {
			b := c.machines[c.WaitLeader().ID]
			b.close()
			return b.open
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newFaultyCluster(t, 3, nil)
				leader, follower := c.WaitLeader(), c.Follower()
				submit(t, follower, "before")
				time.Sleep(time.Minute)
				defer cause(c)()
				start := time.Now()
				submit(t, follower, "during") // within SubmitTimeout
				if took := time.Since(start); took < 5*time.Second || c.WaitLeader() == leader {
					t.Errorf("after %v, the leader is %s, and was %s", took, c.WaitLeader().ID, leader.ID)
				}
				term := follower.Group().Term()
				c.write(follower)
				time.Sleep(20 * time.Second)
				c.wantAccepts(true, "", c.IDs()...)
				if follower.Group().Term() != term {
					t.Error("the leader has changed again")
				}
			})
		})
	}
}

// No voter could do better here, so the leader stays.
func TestAllNodesReportAnOutageAndItsEndWithoutAnElection(t *testing.T) {
	for name, size := range map[string]int{"one node": 1, "three nodes": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newFaultyCluster(t, size, nil)
				leader := c.WaitLeader()
				term := leader.Group().Term()
				got := conditionstest.Cycle(t, conditions.WritesFail, conditionstest.Checked(c.lists["n1"]), func() {
					for _, b := range c.machines {
						b.close()
					}
					stop := c.write(leader)
					time.Sleep(8 * time.Second)
					c.wantAccepts(false, "The cluster accepts no writes", c.IDs()...)
					stop()
					time.Sleep(time.Minute)
					c.wantAccepts(false, "The cluster accepts no writes", c.IDs()...)
				}, func() {
					for _, b := range c.machines {
						b.open()
					}
					time.Sleep(3 * time.Second)
					c.wantAccepts(true, "", c.IDs()...)
				})
				if got.Severity != conditions.Critical || got.Node != "" || leader.Group().Term() != term {
					t.Errorf("got %+v, and the term rose from %d to %d", got, term, leader.Group().Term())
				}
			})
		})
	}
}

func TestAnOutageEndsWithoutAWriteOfAClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFaultyCluster(t, 1, nil)
		node := c.WaitLeader()
		repair := node.Group().RefuseEntries()
		if _, err := node.Submit(t.Context(), command("x")); !errors.Is(err, consensus.ErrNoLeader) {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		c.wantAccepts(false, "not committed", node.ID)
		repair()
		time.Sleep(time.Second)
		c.wantAccepts(true, "", node.ID)
	})
}

// The leader and its reports know nothing of the failures.
func TestAFollowerReportsThatItsOwnWritesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFaultyCluster(t, 3, nil)
		follower := c.Follower()
		repair := follower.Group().LoseForwardedBatches()
		stop := c.write(follower)
		time.Sleep(8 * time.Second)
		stop()
		time.Sleep(time.Minute)
		c.wantAccepts(false, "Node "+follower.ID+" accepts no writes", follower.ID)
		c.wantAccepts(true, "", slices.DeleteFunc(c.IDs(), func(id string) bool { return id == follower.ID })...)
		repair()
		time.Sleep(time.Second)
		c.wantAccepts(true, "", c.IDs()...)
	})
}

func TestAllNodesReportALeaderThatIsNotReadyWithoutAnyWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFaultyCluster(t, 3, nil)
		c.WaitLeader().Group().ForgetReadiness()
		time.Sleep(8 * time.Second)
		c.wantAccepts(false, "is not ready", c.IDs()...)
	})
}

func TestAnIdleClusterWithALongHeartbeatTimeoutKeepsItsLeader(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, 3 * time.Second, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newFaultyCluster(t, 3, func(cfg *cluster.Config) { cfg.HeartbeatTimeout = timeout })
			leader := c.WaitLeader()
			term := leader.Group().Term()
			time.Sleep(2 * time.Minute)
			if st := leader.Group().Status(); !st.Leading || st.Term != term {
				t.Errorf("%v: got %+v, want the leader of term %d", timeout, st, term)
			}
		})
	}
}
