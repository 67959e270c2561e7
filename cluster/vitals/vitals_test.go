package vitals

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/test/harness"
)

// watcher is a running Monitor in virtual time.
type watcher struct {
	*Monitor
	isFollower atomic.Bool
	registry   *prometheus.Registry
	list       *conditions.List
	harness.LogBuffer
}

func (w *watcher) lines(text string) int { return strings.Count(w.String(), text) }

func watch(t *testing.T, test func(*testing.T, *watcher)) {
	synctest.Test(t, func(t *testing.T) {
		w := &watcher{registry: prometheus.NewRegistry()}
		log := slog.New(slog.NewTextHandler(w, nil))
		w.list = conditions.New(conditions.Config{NodeID: "a", Log: log})
		w.Monitor = New(Config{NodeID: "a", IsLeader: func() bool { return !w.isFollower.Load() },
			Log: log, Metrics: w.registry, Conditions: w.list})
		go w.list.Run(t.Context())
		go w.Run(t.Context())
		test(t, w)
	})
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (w *watcher) want(t *testing.T, want string) {
	t.Helper()
	got := ""
	w.list.Check()
	for _, c := range w.list.Current() {
		_, state, _ := strings.Cut(c.Kind, "_")
		got += fmt.Sprintf("%s: %s", state, c.Message)
	}
	if got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func (w *watcher) wantMetric(t *testing.T, name string, want float64) {
	t.Helper()
	families, err := w.registry.Gather()
	for _, f := range families {
		if m := f.GetMetric()[0]; f.GetName() == name && m.GetGauge().GetValue()+m.GetCounter().GetValue() == want {
			return
		}
	}
	t.Fatalf("got %v, error %v, want %s %v", families, err, name, want)
}

func TestAStoreFillsAndGetsRoom(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		const reached = "reached: the cluster has reached limits.max_total_bytes, and refuses new data"
		var used atomic.Int64
		w.WatchLimit(TotalBytes, 100_000, used.Load)
		w.WatchLimit(Streams, 0, used.Load) // no limit
		used.Store(79_999)
		w.want(t, "")
		used.Store(80_000)
		w.want(t, "near: the cluster uses 80 % of limits.max_total_bytes")
		w.wantMetric(t, "mainstem_limit_used_ratio", 0.8)
		pass(time.Second)
		w.CountRefusal(TotalBytes) // A large write does not fit.
		w.want(t, reached)
		pass(reachedTime)
		w.wantMetric(t, "mainstem_limit_reached", 0)
		used.Store(99_900) // No new stream fits.
		pass(time.Minute)
		w.want(t, reached)
		w.wantMetric(t, "mainstem_limit_reached", 1)
		used.Store(0)
		pass(time.Second)
		w.want(t, "")
		if w.lines("level=WARN") != 1 || w.lines("level=ERROR") != 1 || w.lines("level=INFO") != 1 {
			t.Fatalf("got %s, want one line of each level", w.String())
		}
	})
}

func TestLimitsAndTasksAreConditions(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		var used, age atomic.Int64
		w.WatchLimit(Streams, 10, used.Load)
		w.WatchTask(Scrub, func(context.Context) (Backlog, error) { return Backlog{Age: time.Duration(age.Load())}, nil })
		conditionstest.Cycle(t, conditions.LimitNear, w.list.Current, func() { used.Store(8) }, func() { used.Store(7) })
		conditionstest.Cycle(t, conditions.LimitReached, w.list.Current, func() { used.Store(10) }, func() { used.Store(9) })
		c := conditionstest.Cycle(t, conditions.TaskStuck, w.list.Current, func() { age.Store(int64(time.Hour)) }, func() { age.Store(0) })
		if c.Node != "a" || c.Subject != "scrub" || c.Remedy() != Scrub.Fix+taskRunbook {
			t.Fatalf("got %+v", c)
		}
	})
}

func TestAFollowerRatesTheStoreOnlyAfterARefusal(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		w.isFollower.Store(true)
		w.WatchLimit(Streams, 10, func() int64 { return 10 }) // The leader can have a higher limit.
		w.want(t, "")
		w.CountRefusal(Streams)
		w.want(t, "reached: the cluster has reached limits.max_streams, and refuses new streams")
	})
}

func TestOnlyABusyLimitIsAtFault(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		var used atomic.Int64
		w.WatchLimit(RequestMemory, 100, used.Load)
		used.Store(49)
		w.CountRefusal(RequestMemory)
		w.want(t, "")
		used.Store(75)
		w.CountRefusal(RequestMemory)
		used.Store(0)
		w.want(t, "near: a has just refused writes because of limits.max_in_flight_bytes")
		w.wantMetric(t, "mainstem_limit_refusals_total", 1)
		pass(burstTime)
		w.want(t, "")
	})
}

func TestATaskIsStuckAfterItsPatience(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		var backlog atomic.Pointer[Backlog]
		backlog.Store(&Backlog{Age: time.Minute})
		w.WatchTask(Expiry, func(context.Context) (Backlog, error) { return *backlog.Load(), nil })
		pass(11 * time.Minute)
		w.want(t, "") // There is always work, but it is new.
		for progress := range uint64(3) {
			backlog.Store(&Backlog{Age: AgeUnknown, Progress: 1 + progress, Detail: "it waits"})
			pass(9 * time.Minute)
			w.want(t, "")
		}
		w.isFollower.Store(true)
		pass(2*time.Minute + 30*time.Second)
		w.want(t, "")
		w.isFollower.Store(false)
		w.want(t, "stuck: expired streams are not deleted (for 0h11m): it waits")
		w.wantMetric(t, "mainstem_task_stuck", 1)
		pass(time.Second)
		backlog.Store(&Backlog{})
		pass(taskChecks * checkInterval)
		w.want(t, "")
		w.wantMetric(t, "mainstem_task_wait_seconds", 0)
		if w.lines("a task is stuck") != 1 || w.lines(`stuck" name=expiry problem=`) != 1 ||
			w.lines(`"this node no longer reports a limit or a task" name=expiry`) != 1 {
			t.Fatalf("got %s, want one warning and its end", w.String())
		}
	})
}
