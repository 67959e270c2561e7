package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/stream"
	"mainstem/test/tiers"
)

func TestBatchLimits(t *testing.T) {
	for name, test := range map[string]struct {
		bytes, commands int
		size, n         int
		entriesMin      int
	}{
		"commands":                 {commands: 10, size: 10, n: 100, entriesMin: 10},
		"bytes":                    {bytes: 10_000, size: 1000, n: 100, entriesMin: 11},
		"each larger than a batch": {bytes: 1000, size: 5000, n: 20, entriesMin: 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := options()
				o.Config = func(_ string, cfg *cluster.Config) {
					cfg.MaxBatchBytes, cfg.MaxBatchCommands = test.bytes, test.commands
				}
				c := clustertest.Of(t, 3, o)
				m := c.Follower()
				var wg sync.WaitGroup
				for i := range test.n {
					wg.Go(func() {
						if _, err := m.Submit(t.Context(),
							command(fmt.Sprint(i)+incompressible(test.size))); err != nil {
							t.Error(err)
						}
					})
				}
				wg.Wait()
				current(t, m)
				seen := map[string]bool{}
				for _, d := range logOf(m) {
					seen[d] = true
				}
				if len(seen) != test.n {
					t.Fatalf("%d of %d applied", len(seen), test.n)
				}
				if got := m.Machine.(*clustertest.Counter).Entries(); got < test.entriesMin {
					t.Fatalf("%d entries, want at least %d", got, test.entriesMin)
				}
			})
		})
	}
}

func TestCommandsOfOneCallShareAnEntryAndFailAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		o.Config = func(_ string, cfg *cluster.Config) { cfg.MaxBatchCommands = 2 }
		m := clustertest.Of(t, 3, o).Follower()
		submit(t, m, "first")
		current(t, m)
		before := m.Machine.(*clustertest.Counter).Entries()
		var isRejected [4]bool
		commands := []stream.Command{command("a"), stream.Append{Name: "not a name"}, command("b"), command("c")}
		m.SubmitAll(t.Context(), commands, func(i int, r stream.Result, err error) {
			if err != nil {
				t.Fatal(err)
			}
			isRejected[i] = r.Rejection != nil
		})
		current(t, m)
		got, entries := logOf(m), m.Machine.(*clustertest.Counter).Entries()-before
		if isRejected != [4]bool{1: true} || !slices.Equal(got, []string{"first", "a", "b", "c"}) || entries != 1 {
			t.Fatalf("got the rejections %v, and the log %q in %d new entries", isRejected, got, entries)
		}
	})
}

func TestLargeCommandPassesThroughFollower(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		m := c.Follower()
		body := incompressible(32 << 20)
		submit(t, m, body)
		current(t, m)
		if got := logOf(m); len(got) != 1 || got[0] != body {
			t.Fatal("the follower has applied other data")
		}
		if _, err := m.Submit(t.Context(), command(body+body)); !errors.Is(err, cluster.ErrTooLarge) {
			t.Fatalf("64 MiB: got %v", err)
		}
	})
}

func TestACanceledSubmitHasAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		leader := c.WaitLeader()
		c.Net.Isolate(leader.ID, c.IDs()...)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, err := leader.Submit(ctx, command("x"))
		if !errors.Is(err, cluster.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v", err)
		}
	})
}

func TestSubmitsContinueDuringATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registries := map[string]*prometheus.Registry{}
		o := options()
		o.Config = func(id string, cfg *cluster.Config) {
			registries[id] = prometheus.NewRegistry()
			cfg.Metrics = registries[id]
		}
		o.Stores = func(string) cluster.Stores { // an entry is always in progress
			s := clustertest.NewStores()
			s.Log = slowLog{s.Log, &block{}, 5 * time.Millisecond}
			return s
		}
		c := clustertest.Of(t, 3, o)
		stop := make(chan struct{})
		var acked atomic.Int64
		var wg sync.WaitGroup
		for _, id := range c.IDs() {
			for w := range 5 {
				wg.Go(func() {
					for i := 0; ; i++ {
						select {
						case <-stop:
							return
						default:
						}
						if _, err := c.Node(id).Submit(t.Context(), command(fmt.Sprint(id, w, i))); err != nil {
							t.Errorf("%s: %v", id, err)
							return
						}
						acked.Add(1)
						time.Sleep(3 * time.Millisecond)
					}
				})
			}
		}
		for range 10 {
			time.Sleep(500 * time.Millisecond)
			if err := c.WaitLeader().StepDown(t.Context()); err != nil {
				t.Error(err)
			}
		}
		close(stop)
		wg.Wait()
		allCurrent(t, c)
		for _, id := range c.IDs() {
			if got := len(logOf(c.Node(id))); int64(got) != acked.Load() {
				t.Fatalf("%s applied %d, %d were acknowledged", id, got, acked.Load())
			}
		}
		// A transfer waits for the entries in progress.
		for id, r := range registries {
			if got := metric(t, r, "mainstem_batch_unknown_outcomes_total"); got != 0 {
				t.Errorf("%s had %v unknown outcomes", id, got)
			}
		}
	})
}

func TestCloseUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it panics if a goroutine remains
		c := clustertest.Of(t, 3, options())
		leader := c.WaitLeader()
		stop := make(chan struct{})
		var wg sync.WaitGroup
		for _, id := range c.IDs() {
			m := c.Node(id)
			for w := range 8 {
				wg.Go(func() {
					for i := 0; ; i++ {
						select {
						case <-stop:
							return
						default:
						}
						_, err := m.Submit(t.Context(), command(fmt.Sprint(id, w, i)))
						if m == leader && errors.Is(err, cluster.ErrClosing) {
							return
						}
						if err != nil {
							t.Errorf("%s: %v", id, err)
							return
						}
						time.Sleep(time.Millisecond)
					}
				})
			}
		}
		time.Sleep(time.Second)
		start := time.Now()
		c.Stop(leader.ID)
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("close took %v", took)
		}
		if err := leader.Close(); err != nil {
			t.Errorf("the second close: %v", err)
		}
		time.Sleep(time.Second)
		close(stop)
		wg.Wait()
		c.Close()
	})
}

func TestCloseWithoutQuorumEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		leader := c.WaitLeader()
		c.Net.Isolate(leader.ID, c.IDs()...)
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				if _, err := leader.Submit(t.Context(), command("x")); err == nil {
					t.Error("acknowledged without a quorum")
				}
			})
		}
		time.Sleep(time.Millisecond)
		start := time.Now()
		c.Stop(leader.ID)
		if took := time.Since(start); took > 20*time.Second {
			t.Fatalf("close took %v", took)
		}
		wg.Wait()
	})
}

func TestTheLeaderWritesTheMedianOfTheClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		var skew sync.Map
		o.Config = func(id string, cfg *cluster.Config) {
			cfg.Now = func() time.Time {
				d, _ := skew.LoadOrStore(id, time.Duration(0))
				return time.Now().Add(d.(time.Duration))
			}
		}
		c := clustertest.Of(t, 3, o)
		time.Sleep(3 * time.Second) // the nodes have exchanged their clocks
		leader := c.WaitLeader()
		at := func(data string) time.Duration {
			submit(t, leader, data)
			log := leader.Machine.(*clustertest.Counter).Log()
			return time.Until(time.UnixMilli(int64(log[len(log)-1].At))).Round(time.Second)
		}
		for _, test := range []struct{ ahead, want time.Duration }{
			{0, 0},
			{time.Second, time.Second},
			{30 * time.Second, 0},
			{2 * time.Hour, 0},
			{-2 * time.Hour, 0},
		} {
			skew.Store(leader.ID, test.ahead)
			if got := at("x"); got != test.want {
				t.Fatalf("clock %v ahead: the entry is %v ahead, want %v", test.ahead, got, test.want)
			}
		}
		skew.Store(leader.ID, 2*time.Hour)
		for _, id := range []string{"n1", "n2", "n3"} {
			leader.Group().ForgetClock(id) // as after a start
		}
		if got := at("x"); got != 0 {
			t.Fatalf("without other clocks, the entry is %v ahead, want 0", got)
		}
	})
}
