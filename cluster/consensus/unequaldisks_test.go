package consensus_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/internal/tasks"
	"mainstem/test/tiers"
)

const fastSync = 2 * time.Millisecond

// load appends through each of the nodes, with random pauses. No append may fail. The returned function ends the load,
// and checks that each node has each append exactly once.
func (c throttledCluster) load(seed uint64, pauseMax time.Duration, ids ...string) (finish func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var writers sync.WaitGroup
	c.t.Cleanup(writers.Wait)
	written := make([][]string, len(ids))
	for i, id := range ids {
		node, random := c.Node(id), rand.New(rand.NewPCG(seed, uint64(i)))
		writers.Go(func() {
			for tasks.Sleep(ctx, time.Duration(random.Int64N(int64(pauseMax)))) == nil {
				data := fmt.Sprint(i, "/", len(written[i]))
				if _, err := node.Submit(context.WithoutCancel(ctx), command(data)); err != nil {
					c.t.Errorf("append through %s: %v", id, err)
				}
				written[i] = append(written[i], data)
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
		allCurrent(c.t, c.Cluster)
		want := slices.Sorted(slices.Values(slices.Concat(written...)))
		for _, id := range c.IDs() {
			got := slices.DeleteFunc(logOf(c.Node(id)), func(data string) bool { return data == "x" })
			if !slices.Equal(slices.Sorted(slices.Values(got)), want) {
				c.t.Fatalf("the %d appends of %s differ from the %d acknowledged ones", len(got), id, len(want))
			}
		}
	}
}

func (c throttledCluster) throttleFor(d, sync time.Duration, ids ...string) {
	c.throttle(sync, ids...)
	time.Sleep(d)
	c.throttle(fastSync, ids...)
}

func (c throttledCluster) latency(id string) time.Duration {
	began := time.Now()
	submit(c.t, c.Node(id), "x")
	return time.Since(began)
}

// slowDownLeader checks that appends are fast again 15 s after the leader's disk has become slow.
func (c throttledCluster) slowDownLeader(slow time.Duration) {
	follower := c.Follower().ID
	c.throttle(slow, c.WaitLeader().ID)
	time.Sleep(15 * time.Second)
	if got := c.latency(follower); got > 10*fastSync {
		c.t.Fatalf("an append takes %v beside an fsync of %v", got, slow)
	}
}

// diskScenarios have the number of elections that they may cause.
var diskScenarios = map[string]struct {
	least, most uint64
	run         func(c throttledCluster, slow time.Duration)
}{
	"slow leader": {1, 1, func(c throttledCluster, slow time.Duration) {
		c.slowDownLeader(slow)
		time.Sleep(45 * time.Second)
	}},
	"one leader recovers and the next is slow": {2, 2, func(c throttledCluster, slow time.Duration) {
		for range 2 {
			c.slowDownLeader(slow)
			c.throttle(fastSync, c.IDs()...)
			time.Sleep(15 * time.Second)
		}
	}},
	"single spikes": {0, 0, func(c throttledCluster, _ time.Duration) {
		for range 12 {
			c.throttleFor(900*time.Millisecond, 900*time.Millisecond, c.WaitLeader().ID)
			time.Sleep(4200 * time.Millisecond)
		}
	}},
	"alternating short bursts": {0, 0, func(c throttledCluster, slow time.Duration) {
		for _, id := range slices.Repeat(c.IDs(), 4) {
			c.throttleFor(5*time.Second, slow, id)
		}
	}},
	// A burst of 12 to 30 s looks like a throttled disk, so only the backoff limits the handovers: five per node in eight minutes.
	"alternating long bursts": {2, 15, func(c throttledCluster, slow time.Duration) {
		for i, id := range slices.Repeat(c.IDs(), 8) {
			c.throttleFor(time.Duration(12+6*(i%4))*time.Second, slow, id)
		}
	}},
	"all slow": {0, 0, func(c throttledCluster, slow time.Duration) {
		c.throttle(slow/2, c.followers()...)
		c.throttleFor(time.Minute, slow, c.WaitLeader().ID)
	}},
	"only one fast voter": {0, 0, func(c throttledCluster, slow time.Duration) {
		c.throttleFor(time.Minute, slow, c.WaitLeader().ID, c.Follower().ID)
	}},
	// In five minutes, the backoff allows each node four attempts.
	"each leader becomes slow": {4, 12, func(c throttledCluster, slow time.Duration) {
		for range 300 {
			c.throttleFor(time.Second, slow, c.WaitLeader().ID)
		}
	}},
}

func TestSlowDisksCauseFewElectionsAndNoFailedWrite(t *testing.T) {
	for name, tt := range diskScenarios {
		for seed := range uint64(3) {
			t.Run(fmt.Sprint(name, "/seed ", seed), func(t *testing.T) {
				if seed > 0 || name == "alternating long bursts" {
					tiers.Require(t, tiers.Release)
				}
				if name != "slow leader" {
					tiers.Require(t, tiers.CI)
				}
				synctest.Test(t, func(t *testing.T) {
					c := newThrottledCluster(t, 3, fastSync)
					slow := time.Duration(60+250*seed+rand.New(rand.NewPCG(seed, 0)).Uint64N(200)) * time.Millisecond
					term, finish := c.WaitLeader().Group().Term(), c.load(seed, 800*time.Millisecond, c.IDs()...)
					tt.run(c, slow)
					finish()
					if got := c.WaitLeader().Group().Term() - term; got < tt.least || got > tt.most {
						t.Fatalf("got %d elections with an fsync of %v, want %d to %d", got, slow, tt.least, tt.most)
					}
				})
			})
		}
	}
}

func TestALeaderWithAStutteringDiskHandsOver(t *testing.T) {
	for name, tt := range map[string]struct {
		every     int64
		stall     time.Duration
		disks     int // that stutter, beginning with the leader's
		elections uint64
	}{
		"every tenth write":             {10, 700 * time.Millisecond, 1, 1},
		"short stalls":                  {10, 200 * time.Millisecond, 1, 1},
		"many writes between stalls":    {150, 800 * time.Millisecond, 1, 1},
		"but not for a busy processor":  {10, 90 * time.Millisecond, 1, 0},
		"but not without a fast quorum": {10, 700 * time.Millisecond, 2, 0},
		"but not if all disks stutter":  {10, 700 * time.Millisecond, 3, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newThrottledCluster(t, 3, fastSync)
				leader := c.WaitLeader()
				for _, id := range append([]string{leader.ID}, c.followers()...)[:tt.disks] {
					c.disks[id].stall.Store(int64(tt.stall))
					c.disks[id].stallEvery.Store(tt.every)
				}
				term, finish := leader.Group().Term(), c.load(1, 10*time.Millisecond, c.Follower().ID)
				for i := 0; i < 20 && leader.Group().Term() == term; i++ {
					time.Sleep(time.Second)
				}
				finish()
				if got := c.WaitLeader().Group().Term() - term; got != tt.elections {
					t.Fatalf("got %d elections, want %d", got, tt.elections)
				}
			})
		})
	}
}

func TestASlowLeaderStays(t *testing.T) {
	tests := map[string]struct {
		keep    bool
		prepare func(c throttledCluster)
	}{
		"by its setting":                               {true, func(throttledCluster) {}},
		"while a voter is down":                        {false, func(c throttledCluster) { c.Stop(c.Follower().ID) }},
		"while the voters are cut off from each other": {false, func(c throttledCluster) { c.Net.Cut(c.followers()[0], c.followers()[1]) }},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newThrottledCluster(t, 3, fastSync, func(cfg *cluster.Config) { cfg.KeepSlowLeader = tt.keep })
				leader := c.WaitLeader()
				term := leader.Group().Term()
				tt.prepare(c)
				for _, sync := range []time.Duration{fastSync, 250 * time.Millisecond} {
					c.throttle(sync, leader.ID)
					for range 20 {
						time.Sleep(time.Second)
						submit(t, leader, "x")
						for _, id := range c.IDs() {
							c.disks[id].conditions.Check()
						}
					}
				}
				if got := leader.Group().Term(); got != term {
					t.Fatalf("got term %d, want %d", got, term)
				}
			})
		})
	}
}

func TestALeaderThatStopsPrefersAFastSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, fastSync)
		followers := c.followers()
		c.throttle(250*time.Millisecond, followers[0])
		c.write(followers[0])
		time.Sleep(3 * time.Second) // The election timeouts adapt with the next reports.
		c.Stop(c.WaitLeader().ID)
		if got := c.WaitLeader().ID; got != followers[1] {
			t.Fatalf("got the leader %s, want %s", got, followers[1])
		}
	})
}

func TestASlowFollowerServesReadsWithinTwoFsyncs(t *testing.T) {
	const slow = 400 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, fastSync)
		follower := c.Follower()
		c.throttle(slow, follower.ID)
		finish := c.load(1, 40*time.Millisecond, c.WaitLeader().ID)
		time.Sleep(5 * time.Second)
		for i := range 12 {
			time.Sleep(time.Duration(i) * slow / 12)
			began := time.Now()
			current(t, follower)
			if took, err := time.Since(began), follower.Ready(); took > 2*slow || err != nil {
				t.Fatalf("a read took %v, want at most %v; readiness: %v", took, 2*slow, err)
			}
		}
		finish()
	})
}

func TestAFollowerThatIsTooSlowForReadsIsNotReadyBesideAFastQuorum(t *testing.T) {
	const slow = 1200 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, fastSync)
		leader, followers := c.WaitLeader().ID, c.followers()
		for _, step := range []struct {
			others         time.Duration // A report with 0 means that the fsync time is unknown.
			slow, notReady []string
		}{
			{0, followers[:1], nil}, {fastSync, followers[:1], followers[:1]},
			{fastSync, followers, nil}, {fastSync, c.IDs(), nil}, {fastSync, nil, nil},
		} {
			c.throttle(step.others, c.IDs()...)
			c.throttle(slow, step.slow...)
			for range 10 {
				c.write(leader)
				time.Sleep(time.Second)
			}
			got := slices.DeleteFunc(c.IDs(), func(id string) bool { return c.Node(id).Ready() == nil })
			if !slices.Equal(got, step.notReady) {
				t.Errorf("with slow disks on %v, %v are not ready, want %v", step.slow, got, step.notReady)
			}
		}
	})
}

// In virtual time, the latency is exactly the sum of the serial delays.
func TestAnIdleAppendNeedsTheMinimumOfRoundTripsAndFsyncs(t *testing.T) {
	const roundTrip, fsync = 2 * time.Millisecond, 21 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, fsync)
		for _, from := range c.IDs() {
			for _, to := range c.IDs() {
				c.Net.SetQuality(from, to, clustertest.Quality{Delay: roundTrip / 2})
			}
		}
		for id, want := range map[string]time.Duration{c.WaitLeader().ID: roundTrip + fsync, c.Follower().ID: 2*roundTrip + fsync} {
			var times []time.Duration
			for range 9 { // The first append opens a session, and some meet a periodic request.
				time.Sleep(430 * time.Millisecond)
				times = append(times, c.latency(id))
			}
			slices.Sort(times)
			if got := times[len(times)/2]; got != want {
				t.Fatalf("appends through %s took %v, want a median of %v", id, times, want)
			}
		}
	})
}

func TestASlowFollowerStaysUnreadyDuringSpikesOfAnotherDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, fastSync)
		followers := c.followers()
		c.throttle(1200*time.Millisecond, followers[0])
		defer c.load(1, 500*time.Millisecond, c.WaitLeader().ID)()
		time.Sleep(12 * time.Second)
		for i := range 112 {
			sync := fastSync
			if i%14 < 4 { // A spike of 1.2 s can show in two reports.
				sync = 450 * time.Millisecond
			}
			c.throttleFor(300*time.Millisecond, sync, followers[1])
			if c.Node(followers[0]).Ready() == nil {
				t.Fatalf("the slow follower is ready at check %d", i)
			}
		}
	})
}

// Each check that mistook a spike for a slow disk would cancel earlier checks.
func TestASlowLeaderHandsOverDespiteSpikesOfTheOtherDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, fastSync)
		leader, followers := c.WaitLeader(), c.followers()
		c.throttle(250*time.Millisecond, leader.ID)
		for i := range 12 {
			c.throttle(fastSync, followers...)
			if turn := i % 4; turn < len(followers) {
				c.throttle(100*time.Millisecond, followers[turn])
			}
			submit(t, leader, "x")
			time.Sleep(time.Second)
		}
		if c.WaitLeader().ID == leader.ID {
			t.Fatal("the slow node still leads")
		}
	})
}

func TestATransferSkipsAKilledTargetAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, fastSync)
		leader := c.WaitLeader()
		c.throttle(400*time.Millisecond, leader.ID)
		submit(t, leader, "x")
		time.Sleep(3 * time.Second) // The election timeouts adapt with the next reports.
		targets := slices.DeleteFunc(leader.Group().Members(), func(m consensus.Member) bool { return m.ID == leader.ID })
		c.Net.Kill(targets[0].ID)
		ctx, cancel := context.WithTimeout(t.Context(), leader.Group().ElectionTimeout()/2)
		defer cancel()
		if err := leader.Group().Transfer(ctx, targets); err != nil {
			t.Fatal(err)
		}
		if got := c.WaitLeader(leader.ID, targets[1].ID).ID; got != targets[1].ID {
			t.Fatalf("got the leader %s, want %s", got, targets[1].ID)
		}
	})
}

// A disk with little bandwidth is slow for large appends, but fast for the probes between them.
func TestASlowLeaderHandsOverDespiteFastProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newThrottledCluster(t, 3, fastSync)
		leader := c.WaitLeader()
		for range 10 {
			c.throttle(250*time.Millisecond, leader.ID)
			submit(t, leader, "x")
			c.throttleFor(1600*time.Millisecond, fastSync, leader.ID)
		}
		if got, probes := c.WaitLeader().ID, c.disks[leader.ID].probes.Load(); got == leader.ID || probes == 0 {
			t.Fatalf("%s leads after %d probes, want a successor of %s and some probes", got, probes, leader.ID)
		}
	})
}
