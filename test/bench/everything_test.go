package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/cmd/mainstem/bench"
	"mainstem/internal/tasks"
	"mainstem/test/harness"
)

var soakFor = flag.Duration("soak-for", 30*time.Minute, "length of the soak test with everything on")

const (
	everythingOn  = "1 KiB, everything on"
	everythingAge = 30 * time.Second
	followEvery   = 100 // Every nth stream has a live reader.
)

func everythingRow() row {
	r := steadyRow(everythingOn, bench.Config{Size: 1 << 10, Streams: 10_000, Duration: 3 * everythingAge})
	r.servers, r.once = []string{inlineNodes}, true
	r.run = func(t *testing.T, s running, c bench.Config) (*bench.Result, error) { return runEverything(t, s, c) }
	return r
}

func TestEverythingOnLevelsOff(t *testing.T) {
	if !harness.Soak() {
		t.Skip("takes half an hour; run make soak-everything")
	}
	const maxMemoryMiB = 512
	load, nodes := everythingRow(), server{inlineNodes, starter(inlineNodes, "")}
	peak := alternate(t, load, 1, nodes)[0]
	if peak.problem != "" {
		t.Fatal("the peak rate is unknown:", peak.problem)
	}
	rate := peak.median(throughput) / 2
	load.config.Duration = *soakFor
	r, err := runEverything(t, nodes.start(t), load.config, fmt.Sprintf("-interval=%fs", steadyWriters/rate))
	if err != nil || !r.OK {
		t.Fatalf("got %+v, %v", r, err)
	}
	t.Log(load.describe(func(v value) float64 { return v.of(r) }))
	if throughput.of(r) < 0.8*rate || nodeMemory.of(r) > maxMemoryMiB {
		t.Errorf("want about %.0f appends/s, with at most %d MiB", rate, maxMemoryMiB)
	}
	// Constant growth from zero would give a factor of 1.5. Latency is the noisiest.
	for name, factor := range map[string]float64{nodeDisk.name: 1.2, nodeMemory.name: 1.2, loadP99.name: 1.4} {
		first, second, last := r.Rates[ofThird(name, 1)], r.Rates[ofThird(name, 2)], r.Rates[ofThird(name, 3)]
		t.Logf("%s in each third: %.0f, %.0f, %.0f", name, first, second, last)
		if last == 0 || last > factor*max(first, second) {
			t.Errorf("%s does not level off", name)
		}
	}
}

// runEverything runs a steady load beside a consumer group and live readers, and checks that they miss nothing.
func runEverything(t *testing.T, s running, c bench.Config, flags ...string) (*bench.Result, error) {
	ctx, cancel := context.WithCancelCause(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel(nil)
	consumed, followed := newProgress(c.Streams), newProgress(c.Streams)
	handle := func(_ context.Context, e event, _ client.MessageInfo) error {
		if err := consumed.add(e); err != nil {
			cancel(fmt.Errorf("the consumer: %w", err))
		}
		return nil
	}
	for i, url := range s.writes {
		conn, err := client.New(client.Config{URL: url})
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { conn.Close() })
		readers.Go(func() {
			cancel(client.Consume(ctx, conn, "bench", "orders/*", handle, client.ConsumeOptions{Shared: true}))
		})
		for stream := i * followEvery; stream < c.Streams; stream += len(s.writes) * followEvery {
			readers.Go(func() { cancel(follow(ctx, conn, fmt.Sprint("orders/", stream), followed)) })
		}
	}
	r, err := runSteady(t, s, c, append([]string{"-ids", fmt.Sprint("-retain-age=", everythingAge)}, flags...)...)
	if err != nil || !r.OK {
		return r, err
	}
	for end := time.Now().Add(everythingAge); consumed.count(1) != int(r.Rates["appends"]) || followed.count(1) != consumed.count(followEvery); {
		if tasks.Sleep(ctx, 100*time.Millisecond) != nil || time.Now().After(end) {
			return nil, fmt.Errorf("the consumer got %d messages, and the readers %d of %d: %w; figures: %v", consumed.count(1), followed.count(1),
				consumed.count(followEvery), cmp.Or(context.Cause(ctx), context.DeadlineExceeded), r.Rates)
		}
	}
	return r, context.Cause(ctx)
}

// follow creates a stream as the load generator does, and reads it until an error occurs.
func follow(ctx context.Context, conn *client.Client, name string, p *progress) error {
	if _, _, err := conn.Create(ctx, name, client.CreateOptions{ContentType: "application/json", RetentionAge: everythingAge}); err != nil {
		return err
	}
	for chunk, err := range conn.FollowSSE(ctx, name, "-1") {
		var events []event
		if err == nil && len(chunk.Data) > 0 {
			err = json.Unmarshal(chunk.Data, &events)
		}
		if err = cmp.Or(err, p.add(events...)); err != nil {
			return fmt.Errorf("the reader of %s: %w", name, err)
		}
	}
	return errors.New(name + " was closed")
}

// event identifies a message of the load generator.
type event struct {
	Stream int `json:"w"`
	Number int `json:"n"`
}

// progress has the number of the next message of each stream.
type progress struct {
	mu   sync.Mutex
	next []int
}

func newProgress(streams int) *progress { return &progress{next: make([]int, streams)} }

// add returns an error for a gap or a repetition.
func (p *progress) add(events ...event) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range events {
		if e.Number != p.next[e.Stream] {
			return fmt.Errorf("got message %d of stream %d, want %d", e.Number, e.Stream, p.next[e.Stream])
		}
		p.next[e.Stream]++
	}
	return nil
}

// count returns the number of messages in every nth stream.
func (p *progress) count(every int) (sum int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for stream := 0; stream < len(p.next); stream += every {
		sum += p.next[stream]
	}
	return sum
}
