package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/client"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

var timerCount = flag.Int("timers", 1_000_000, "number of timers in TestWaitingTimersCostAnIdleNodeNothing")

func clientOf(t *testing.T, n *harness.Node) *client.Client {
	c, err := client.New(client.Config{URL: n.URL() + "/v1/stream"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// consume starts a shared worker, and returns a function that stops it cleanly.
func consume(t *testing.T, n *harness.Node, name, pattern string, o client.ConsumeOptions, handle func(client.MessageInfo) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	c, worker := clientOf(t, n), new(sync.WaitGroup)
	o.Shared = true
	worker.Go(func() {
		if err := client.Consume(ctx, c, name, pattern, func(_ context.Context, _ int, info client.MessageInfo) error { return handle(info) }, o); err != nil {
			t.Error(err)
		}
	})
	stop = func() {
		cancel()
		worker.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// deliveries records the indexes that the handlers of all workers get.
type deliveries struct {
	mu      sync.Mutex
	indexes map[string][]uint64
}

func (d *deliveries) handle(info client.MessageInfo) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.indexes[info.Stream] = append(d.indexes[info.Stream], info.Index)
	return nil
}

func (d *deliveries) of(name string) []uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.indexes[name])
}

func TestPatternsChangeUnderTrafficDuringARollingDeploy(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	nodes, json := harness.StartCluster(t, 3).Nodes, harness.Headers("Content-Type", "application/json")
	got, written := &deliveries{indexes: map[string][]uint64{}}, map[string]*atomic.Int64{}
	writing, stopWriters := context.WithCancel(t.Context())
	var writers errgroup.Group
	for i, name := range []string{"orders/1", "orders/2", "orders/test", "returns/1", "drafts/1"} {
		count, c := new(atomic.Int64), nodes[i%3].Client()
		written[name] = count
		writers.Go(func() error {
			_, err := c.Create(name, json, "")
			for ; err == nil && writing.Err() == nil; time.Sleep(5 * time.Millisecond) {
				id := harness.Headers("Content-Type", "application/json", "Stream-Message-Id", fmt.Sprint(count.Load()))
				if a, _ := c.Append(name, id, "0"); a.Status/100 == 2 { // The ID makes a retry safe.
					count.Add(1)
				}
			}
			return err
		})
	}
	await := func(name string, count int64) {
		harness.Eventually(t, time.Minute, "messages of "+name, func() error {
			if indexes := got.of(name); len(indexes) == 0 || int64(indexes[len(indexes)-1])+1 < count {
				return fmt.Errorf("got %d of %d", len(indexes), count)
			}
			return nil
		})
	}
	awaitTraffic := func() { await("orders/1", written["orders/1"].Load()+10) }
	start := func(node int, o client.ConsumeOptions) func() {
		return consume(t, nodes[node], "mail", "orders/*", o, got.handle)
	}

	old := client.ConsumeOptions{Include: []string{"drafts/*"}}
	workers := []func(){start(0, old), start(1, old)}
	await("drafts/1", 1)
	var leftOut int64 // No later message of the streams that leave may arrive.
	for _, next := range []client.ConsumeOptions{
		{Include: []string{"drafts/*", "returns/*"}},
		{Include: []string{"returns/*"}},
		{Include: []string{"returns/*"}, Exclude: []string{"orders/test"}},
	} {
		args := []string{"subscription", "set-patterns", "mail", "--pattern=orders/*", "--from=start", "--yes", "--url", nodes[2].URL()}
		for _, p := range next.Include {
			args = append(args, "--pattern="+p)
		}
		for _, p := range next.Exclude {
			args = append(args, "--exclude="+p)
		}
		runCommand(t, args...)
		leftOut = max(written["drafts/1"].Load(), written["orders/test"].Load()) + 1
		for _, step := range []struct {
			worker  int
			options client.ConsumeOptions
		}{{0, next}, {1, old}, {1, next}} { // An old worker restarts during the deploy.
			awaitTraffic()
			workers[step.worker]()
			workers[step.worker] = start(step.worker, step.options)
		}
		old = next
	}
	stopWriters()
	if err := writers.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"orders/1", "orders/2", "returns/1"} {
		await(name, written[name].Load())
	}
	for name := range written {
		indexes := got.of(name)
		for i, index := range indexes {
			if index != uint64(i) {
				t.Fatalf("%s: delivery %d has the message %d", name, i, index)
			}
		}
		if hasLeft := name == "orders/test" || strings.HasPrefix(name, "drafts/"); hasLeft && int64(len(indexes)) > leftOut {
			t.Errorf("%s: got %d messages, although it left after %d", name, len(indexes), leftOut)
		}
	}
}

// createStreams creates streams with one message each.
func createStreams(t *testing.T, n *harness.Node, folder string, count int) {
	const writers = 256
	var load errgroup.Group
	for w := range writers {
		load.Go(func() error {
			c := n.Client()
			defer c.CloseIdle()
			for i := w; i < count; i += writers {
				if a, err := c.Create(fmt.Sprint(folder, "/", i), harness.Headers("Content-Type", "application/json"), "0"); err != nil || a.Status != 201 {
					return errors.Join(err, &harness.Refused{Answer: a})
				}
			}
			return nil
		})
	}
	if err := load.Wait(); err != nil {
		t.Fatal(err)
	}
}

func TestWaitingTimersCostAnIdleNodeNothing(t *testing.T) {
	tiers.Require(t, tiers.Soak)
	const orders, window, memoryMax = 20_000, 20 * time.Second, 512 << 20
	// By default, the first scrub begins after six minutes, and would count in only one of the measurements.
	n := harness.StartCluster(t, 1, "--scrub-interval", "24h").Leader()
	read := func(name string) float64 {
		value, err := metric(n, name)
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
	// The lowest of several windows omits the compactions that follow a load.
	idleCPU := func() (lowest float64) {
		for i := range 4 {
			before := read("process_cpu_seconds_total")
			time.Sleep(window)
			if used := read("process_cpu_seconds_total") - before; i == 0 || used < lowest {
				lowest = used
			}
		}
		return lowest
	}
	drainCPU := func(name string) float64 {
		var handled atomic.Int64
		createStreams(t, n, name, orders)
		before := read("process_cpu_seconds_total")
		defer consume(t, n, name, name+"/*", client.ConsumeOptions{}, func(client.MessageInfo) error {
			handled.Add(1)
			return nil
		})()
		harness.Eventually(t, 5*time.Minute, "the orders", func() error {
			if handled.Load() < orders {
				return fmt.Errorf("got %d", handled.Load())
			}
			return nil
		})
		return read("process_cpu_seconds_total") - before
	}
	lowestDrainCPU := func(name string) float64 { return min(drainCPU(name+"1"), drainCPU(name+"2"), drainCPU(name+"3")) }
	// Both measurements have the same streams, because lookups cost more in any larger database.
	createStreams(t, n, "reminders", *timerCount)
	idleWithout, drainWithout := idleCPU(), lowestDrainCPU("before")

	var calls atomic.Int64
	consume(t, n, "remind", "reminders/*", client.ConsumeOptions{Concurrency: 1000}, func(client.MessageInfo) error {
		calls.Add(1)
		return &client.RetryAfterError{Delay: 24 * time.Hour}
	})
	harness.Eventually(t, 30*time.Minute, "the timers", func() error {
		if waiting := read("mainstem_subscription_waiting_streams"); int(waiting) != *timerCount {
			return fmt.Errorf("got %.0f", waiting)
		}
		return nil
	})
	called := calls.Load()
	idleWith, resident, drainWith := idleCPU(), read("process_resident_memory_bytes"), lowestDrainCPU("beside")
	t.Logf("%d timers: %.2f s of CPU time in an idle %v (%.2f without), %.0f MiB, and %.2f s for %d orders (%.2f without)",
		*timerCount, idleWith, window, idleWithout, resident/(1<<20), drainWith, orders, drainWithout)
	if idleWith > 1.2*idleWithout+0.05 || resident > memoryMax || calls.Load() != called {
		t.Errorf("the timers need too much CPU time or memory, or have called the handler: %d calls", calls.Load()-called)
	}
}
