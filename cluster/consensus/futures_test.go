package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
)

// answerTime is the default of SubmitTimeout, and some time to spare.
const answerTime = 11 * time.Second

// stall is a cluster whose leader cannot commit: one voter is down, and the disk of the other one is blocked.
type stall struct {
	*clustertest.Cluster
	leader, blocked *clustertest.Member
	disk            *block
}

func startStall(t *testing.T) stall {
	c, disks := clusterWithBlockableDisks(t)
	leader, blocked := c.WaitLeader(), c.Follower()
	submit(t, leader, "before")
	submit(t, blocked, "before")
	allCurrent(t, c)
	disks[blocked.ID].close()
	t.Cleanup(disks[blocked.ID].open)
	c.Crash(slices.DeleteFunc(c.IDs(), func(id string) bool { return id == leader.ID || id == blocked.ID })[0])
	return stall{c, leader, blocked, disks[blocked.ID]}
}

// wantAnswer fails the test if a call succeeds, or takes longer than limit.
func wantAnswer(t *testing.T, what string, limit time.Duration, call func() error) error {
	start := time.Now()
	err := call()
	if took := time.Since(start); err == nil || took > limit {
		t.Errorf("%s: got %v after %v, want an error within %v", what, err, took, limit)
	}
	return err
}

func TestEachCommandEndsWhileTheLeaderCannotCommit(t *testing.T) {
	for name, size := range map[string]int{"small": 1, "more than the queues hold": 600 << 10} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startStall(t)
				before := s.leader.Group().Status().LastIndex
				var calls sync.WaitGroup
				errs := make([]error, 40)
				for i := range errs {
					calls.Go(func() {
						time.Sleep(time.Duration(i/4) * time.Second)
						errs[i] = wantAnswer(t, fmt.Sprint("append ", i), answerTime, func() error {
							through := []*clustertest.Member{s.leader, s.blocked}[i%2]
							_, err := through.Submit(context.Background(), command(fmt.Sprint(i, ";", strings.Repeat("x", size))))
							return err
						})
					})
				}
				calls.Wait()
				if s.leader.Ready() == nil || s.blocked.Ready() == nil {
					t.Errorf("the nodes are ready: %v, %v", s.leader.Ready(), s.blocked.Ready())
				}
				if st := s.leader.Status(t.Context()); st.Summary.AcceptsWrites || st.LastIndex > before+2 {
					t.Errorf("the log has grown from %d to %d, and the summary is %+v", before, st.LastIndex, st.Summary)
				}
				s.disk.open()
				s.WaitReady()
				submit(t, s.leader, "after")
				wantOnlyUnknownOutcomes(t, logOf(s.leader), errs)
			})
		})
	}
}

func TestEachCommandEndsWhileTheDiskOfASingleNodeHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := blockableCluster(t, 1)
		node := c.WaitLeader()
		submit(t, node, "before")
		time.Sleep(time.Minute)
		disks[node.ID].close()
		t.Cleanup(disks[node.ID].open)
		var calls sync.WaitGroup
		errs := make([]error, 12)
		for i := range errs {
			calls.Go(func() {
				time.Sleep(time.Duration(i) * 3 * time.Second)
				errs[i] = wantAnswer(t, fmt.Sprint("append ", i), answerTime, func() error {
					_, err := node.Submit(context.Background(), command(fmt.Sprint(i, ";")))
					return err
				})
				if node.Ready() == nil {
					t.Errorf("the node is ready after append %d", i)
				}
			})
		}
		calls.Wait()
		disks[node.ID].open()
		c.WaitReady()
		submit(t, node, "after")
		wantOnlyUnknownOutcomes(t, logOf(node), errs)
	})
}

// wantOnlyUnknownOutcomes checks that a failed append is applied only if its error says so, and at most once.
func wantOnlyUnknownOutcomes(t *testing.T, applied []string, errs []error) {
	total := 0
	for i, err := range errs {
		n := len(slices.DeleteFunc(slices.Clone(applied), func(data string) bool { return !strings.HasPrefix(data, fmt.Sprint(i, ";")) }))
		if total += n; n > 1 || n == 1 && !errors.Is(err, peer.ErrOutcomeUnknown) {
			t.Errorf("append %d was applied %d times after the error %v", i, n, err)
		}
	}
	if total == 0 {
		t.Error("no entry was in the log of the leader")
	}
}

func TestAChangeOfTheMembersEndsWhileTheLeaderCannotCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startStall(t)
		put := func() error { return s.leader.Group().PutMember(consensus.Member{ID: "new", Address: "new:1"}) }
		if err := wantAnswer(t, "the first change", answerTime, put); !errors.Is(err, peer.ErrOutcomeUnknown) {
			t.Errorf("the first change: got %v, want an unknown outcome", err)
		}
		if err := wantAnswer(t, "the second change", 0, put); !peer.HadNoEffect(err) {
			t.Errorf("the second change: got %v, want no effect", err)
		}
		if members, err := s.leader.Group().ConfirmedMembers(t.Context()); err == nil {
			t.Errorf("the members %v count as committed", members)
		}
		s.disk.open()
		if !s.Eventually(func() bool { return s.leader.Group().RemoveMember("new") == nil }) {
			t.Error("no change is possible afterwards")
		}
	})
}

func TestALeaderThatCannotCommitStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startStall(t)
		go func() { _ = s.leader.Group().PutMember(consensus.Member{ID: "new", Address: "new:1"}) }()
		go func() { _, _ = s.leader.Submit(context.Background(), command("x")) }()
		time.Sleep(time.Second)
		start := time.Now()
		s.Stop(s.leader.ID)
		if took := time.Since(start); took > 20*time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

// The first entry of a new leader has no deadline.
func TestANewLeaderThatCannotCommitStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := clusterWithBlockableDisks(t)
		old, next := c.WaitLeader(), c.Follower()
		submit(t, old, "x")
		allCurrent(t, c)
		for _, id := range c.IDs() {
			if id != old.ID && id != next.ID {
				disks[id].close()
				t.Cleanup(disks[id].open)
			}
		}
		c.Net.Isolate(old.ID, c.IDs()...)
		if err := next.Group().BecomeCandidate(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if st := next.Group().Status(); !st.Leading || st.LeaderReady || !st.WritesFail {
			t.Fatalf("the status of the next leader is %+v", st)
		}
		start := time.Now()
		c.Stop(next.ID)
		if took := time.Since(start); took > 20*time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

func TestEachCallEndsWhileTheDiskOfTheLeaderIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := clusterWithBlockableDisks(t)
		leader, follower := c.WaitLeader(), c.Follower()
		submit(t, leader, "before")
		disks[leader.ID].close()
		defer disks[leader.ID].open()
		ctx, group := context.Background(), leader.Group()
		err := wantAnswer(t, "append", answerTime, func() error { _, err := leader.Submit(ctx, command("x")); return err })
		if !errors.Is(err, peer.ErrOutcomeUnknown) || leader.Ready() == nil {
			t.Errorf("got %v and the readiness %v, want an unknown outcome on a node that is not ready", err, leader.Ready())
		}
		limited, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = wantAnswer(t, "snapshot", answerTime, func() error { return group.DropLog(limited, 1) })
		_ = wantAnswer(t, "read", answerTime, func() error { return leader.WaitCurrent(ctx) })
		_ = wantAnswer(t, "members", answerTime, func() error { _, err := group.ConfirmedMembers(ctx); return err })
		_ = wantAnswer(t, "removal", answerTime, func() error { return group.RemoveMember("none") })
		_ = wantAnswer(t, "transfer", answerTime, func() error {
			return group.Transfer(ctx, []consensus.Member{{ID: follower.ID, Address: clustertest.Addr(follower.ID)}})
		})
	})
}
