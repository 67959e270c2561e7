package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/client"
	"mainstem/cmd/mainstem/bench"
)

const (
	oneWorker    = "Mainstem with one worker"
	threeWorkers = "Mainstem with three workers"
	fewPending   = "Mainstem with 2,000 pending streams"
	manyPending  = "Mainstem with a million pending streams"

	peakMemory = "peak memory"
)

const groupsText = `**Slow handlers:** Go workers with ´Shared´ and the default concurrency finish 144 streams of one message on three nodes. Each
message takes one second.

**One fetch:** 100 workers share the backlog of one node. Each of their requests acknowledges one message in each of ten streams, and
gets the next ten. The CPU time is that of the node for one request. Its peak memory includes the creation of the streams.`

func groupsSection() section {
	run := func(_ *testing.T, s running, c bench.Config) (*bench.Result, error) { return s.run(c) }
	return section{title: "Shared workers", text: groupsText, variants: true, leads: true, rows: []row{
		{name: "slow handlers", once: true, ownBaseline: true, servers: []string{oneWorker, threeWorkers}, run: run,
			config: bench.Config{Connections: 16, Streams: 144}, values: []value{rate("messages/s")}},
		{name: "one fetch", once: true, ownBaseline: true, servers: []string{fewPending, manyPending}, run: run,
			config: bench.Config{Connections: 250}, values: []value{figure(serverCPU, "µs"), figure(peakMemory, "MiB")}},
	}}
}

func startSlowHandlers(workers int) startFunc {
	return func(t *testing.T) running {
		s := startThree(t, "", "--inline-messages")
		s.run = func(c bench.Config) (*bench.Result, error) { return runSlowHandlers(t, s, c, workers) }
		return s
	}
}

func runSlowHandlers(t *testing.T, s running, c bench.Config, workers int) (*bench.Result, error) {
	if err := createStreams(t, s, c, func(n int) (name, body string) { return orderStream(n), "0" }); err != nil {
		return nil, err
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var handled atomic.Int64
	handle := func(context.Context, int, client.MessageInfo) error {
		if time.Sleep(time.Second); handled.Add(1) == int64(c.Streams) {
			stop()
		}
		return nil
	}
	var all errgroup.Group
	began := time.Now()
	for _, url := range s.writes[:workers] {
		all.Go(func() error {
			worker, err := client.New(client.Config{URL: url})
			if err != nil {
				return err
			}
			defer worker.Close()
			return client.Consume(ctx, worker, "bench", "orders/*", handle, client.ConsumeOptions{Shared: true})
		})
	}
	if err := all.Wait(); handled.Load() != int64(c.Streams) {
		return nil, fmt.Errorf("handled %d of %d messages: %w", handled.Load(), c.Streams, err)
	}
	return &bench.Result{OK: true, Rates: map[string]float64{"messages/s": float64(c.Streams) / time.Since(began).Seconds()}}, nil
}

func startPending(streams int) startFunc {
	return func(t *testing.T) running {
		s := startOne(t, "", "--inline-messages")
		s.run = func(c bench.Config) (*bench.Result, error) {
			if c.Streams = streams; testing.Short() {
				c.Streams = min(streams, 2000)
			}
			return runFetches(t, s, c)
		}
		return s
	}
}

const (
	benchSubscription                       = base + "/__ds/subscriptions/bench"
	fetchWorkers, fetchesEach, fetchStreams = 100, 40, 10
)

// runFetches gives each stream so many messages that all of them stay pending.
func runFetches(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	conn, err := dial(t, s.addr())
	if err != nil {
		return nil, err
	}
	if _, _, err := conn.send(http.MethodPut, benchSubscription, "", `{"type":"fetch","pattern":"orders/*"}`); err != nil {
		return nil, err
	}
	messages := "[0" + strings.Repeat(",0", fetchesEach) + "]"
	if err := createStreams(t, s, c, func(n int) (name, body string) { return orderStream(n), messages }); err != nil {
		return nil, err
	}
	awaitRest(t, s)
	var workers errgroup.Group
	cpu := cpuTimeOf(s.pids)
	for worker := range fetchWorkers {
		workers.Go(func() error { return fetchRepeatedly(t, s, worker) })
	}
	err = workers.Wait()
	cpu = cpuTimeOf(s.pids) - cpu
	return &bench.Result{OK: true, Rates: map[string]float64{
		serverCPU: float64(cpu.Microseconds()) / (fetchWorkers * fetchesEach), peakMemory: peakMiB(s.pids[0]),
	}}, err
}

func fetchRepeatedly(t *testing.T, s running, worker int) error {
	conn, err := dial(t, s.addr())
	if err != nil {
		return err
	}
	var got struct {
		Streams []struct {
			Stream    string `json:"stream"`
			Lease     uint64 `json:"lease"`
			NextIndex uint64 `json:"next_index"`
		}
	}
	for range fetchesEach {
		request, _ := json.Marshal(map[string]any{
			"worker": fmt.Sprint("bench/", worker), "acks": got.Streams, "max_streams": fetchStreams, "max_messages": 1})
		_, body, err := conn.send(http.MethodPost, benchSubscription+"/fetch", "", string(request))
		if err != nil {
			return err
		}
		if json.Unmarshal(body, &got) != nil || strings.Count(string(body), `"messages":[0]`) != fetchStreams {
			return fmt.Errorf("got %s, want one message of each of %d streams", body, fetchStreams)
		}
	}
	return nil
}

// peakMiB returns the largest resident size that a process has had, or 0 without /proc.
func peakMiB(pid int) float64 {
	var kiB float64
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	_, _ = fmt.Sscan(rest, &kiB)
	return kiB / 1024
}
