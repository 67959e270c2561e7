package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/internal/tasks"
)

const (
	// setupConnections is the number of connections that create and delete the streams of a run.
	setupConnections = 16
	progressInterval = 100 * time.Millisecond
)

// scenario is a kind of load.
type scenario struct {
	help     string
	defaults Config // that differ from the general ones
	run      func(context.Context, *trial) (*Result, error)
}

func scenarios() map[string]scenario {
	return map[string]scenario{
		"append": {"Measure appends: each writer sends a message when the previous one is acknowledged", Config{},
			runAppend},
		"batch": {"Measure appends of several messages", Config{Batch: 100}, runAppend},
		"catchup": {"Measure catch-up reads: readers read a large stream from its start to its tail",
			Config{Connections: 4, Streams: 1, Size: 1024, Batch: 256}, runCatchup},
		"fanout": {"Measure the delivery of messages to many live readers of one stream",
			Config{Connections: 1, Streams: 1}, runLive},
		"mixed": {"Measure the delivery of messages in many streams with one live reader each",
			Config{Connections: 64, Streams: 1000, Readers: 1000, Rate: 1000}, runLive},
		"answers": {"Measure the load of AI answers: many streams, each with a producer, a TTL, a lease and a live reader",
			Config{Connections: 256, Streams: 1000, Readers: 1000, Size: 128, Rate: RateUnlimited}, runAnswers},
		"firstread": {"Measure the first reads of streams that were written at the same time",
			Config{Connections: 64, Streams: 256, Size: 4096}, runFirstRead},
		"create": {"Measure the creation and deletion of streams, and HEAD requests", Config{Streams: 10_000}, runCreate},
	}
}

// Scenarios returns the names of all scenarios.
func Scenarios() []string { return slices.Sorted(maps.Keys(scenarios())) }

// Help returns a description of a scenario.
func Help(name string) string { return scenarios()[name].help }

// trial is one run of a scenario.
type trial struct {
	Config
	targets []target
	format  *format
	headers string // lines for each request
	id      string // part of the stream names of this run
	errors  errorCounter

	writesAnswers bool // The streams have a producer, a TTL and a lease.
}

// Run runs a scenario once. Result.OK is false if the server made errors. Run returns an error if
// there is no result.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	t := &trial{Config: cfg.withDefaults(), id: strings.ToLower(rand.Text()[:10])}
	t.Label = cmp.Or(t.Label, t.Targets[0])
	if t.Progress == nil {
		t.Progress = func(string, float64) {}
	}
	for _, text := range t.Targets {
		target, err := parseTarget(text)
		if err != nil {
			return nil, err
		}
		t.targets = append(t.targets, target)
	}
	for _, h := range t.Headers {
		t.headers += h + "\r\n"
	}
	t.format = newFormat(!t.Bytes, t.Size)
	r, err := scenarios()[t.Scenario].run(ctx, t)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.Scenario, err)
	}
	r.Scenario, r.Label = t.Scenario, t.Label
	r.Errors = t.errors.counts()
	r.OK = len(r.Errors) == 0 && (r.Check == nil || r.Check.OK())
	return r, nil
}

func (t *trial) stream(i int) string { return fmt.Sprintf("bench-%s-%d", t.id, i) }

// client returns a client for one of the targets.
func (t *trial) client(i int) *client {
	return &client{target: t.targets[i%len(t.targets)], headers: t.headers, roots: t.Roots, timeout: t.Timeout}
}

// forEach calls fn for 0 to n-1 and returns the first error. Each worker has its own client.
func (t *trial) forEach(ctx context.Context, n, workers int, fn func(c *client, i int) error) error {
	g, ctx := errgroup.WithContext(ctx)
	workers = min(workers, n)
	for w := range workers {
		g.Go(func() error {
			c := t.client(w)
			defer c.close()
			for i := w; i < n; i += workers {
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				if err := fn(c, i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

func (t *trial) createStreams(ctx context.Context) error {
	t.Progress("create streams", 0)
	headers, workers := "Content-Type: "+t.format.contentType()+"\r\n", setupConnections
	if t.writesAnswers {
		headers, workers = headers+answerHeaders, max(workers, t.Connections)
	}
	return t.forEach(ctx, t.Streams, workers, func(c *client, i int) error {
		return c.create(t.stream(i), headers)
	})
}

// deleteStreams ignores errors, because the result is already complete.
func (t *trial) deleteStreams() {
	if t.Keep {
		return
	}
	_ = t.forEach(context.Background(), t.Streams, setupConnections, func(c *client, i int) error {
		_, err := c.do("DELETE", t.stream(i), "", "", nil)
		return err
	})
}

// measure waits for the warm-up, calls start, and waits for the measurement.
func (t *trial) measure(ctx context.Context, start func()) error {
	if t.Warmup > 0 {
		if err := t.wait(ctx, "warm up", t.Warmup); err != nil {
			return err
		}
	}
	start()
	return t.wait(ctx, "measure", t.Duration)
}

// wait waits and reports the progress.
func (t *trial) wait(ctx context.Context, step string, d time.Duration) error {
	end := time.Now().Add(d)
	for {
		left := time.Until(end)
		t.Progress(step, 1-max(0, float64(left)/float64(d)))
		if left <= 0 {
			return nil
		}
		if err := tasks.Sleep(ctx, min(left, progressInterval)); err != nil {
			return err
		}
	}
}
