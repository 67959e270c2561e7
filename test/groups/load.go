// Package groups runs a consumer group and writers with message IDs against a cluster with faults, and checks what
// they saw. The simulation and the chaos tests share it, so it uses only the HTTP API.
//
// Two writers race to append the numbers 0, 1, 2 … to each stream, with each number as its own message ID. Every
// message must therefore equal its index, whichever requests were lost or repeated. Meanwhile, the workers set
// timers, and an operator changes the patterns.
package groups

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	streamCount = 4
	workerCount = 3
	leasePeriod = 2 * time.Second
)

// Reply is a response. The zero value stands for a request that got none.
type Reply struct {
	Status int
	Header http.Header
	Body   string
}

// Config connects a Load to a cluster.
type Config struct {
	Name string // of the subscription, and of the folder with its streams
	Seed uint64
	// Pause is the longest time between two requests of a worker. A writer pauses four times as long.
	Pause time.Duration
	// Send sends a request to a random node. The target is relative to /v1/stream/.
	Send func(r *rand.Rand, method, target string, header map[string]string, body string) Reply
	// HadWrongClock reports whether a node's clock has been wrong, which can shorten leases. It can be nil.
	HadWrongClock func() bool
}

// Load is a set of running writers and workers.
type Load struct {
	cfg                      Config
	stopWriters, stopWorkers context.CancelFunc
	writers, workers         sync.WaitGroup

	mu      sync.Mutex // guards history
	history history
}

// Start starts the clients, which create the subscription and the streams. End them with Finish or Close.
func Start(cfg Config) *Load {
	writing, stopWriters := context.WithCancel(context.Background())
	working, stopWorkers := context.WithCancel(context.Background())
	l := &Load{cfg: cfg, stopWriters: stopWriters, stopWorkers: stopWorkers, history: history{folder: cfg.Name + "/", stored: map[string]int{}}}
	for i := range 2 * streamCount {
		l.writers.Go(func() { l.newClient(i).write(writing, fmt.Sprintf("%s/%d", cfg.Name, i/2)) })
	}
	l.writers.Go(func() { l.newClient(99).writeAndTrim(writing, cfg.Name+"-trimmed") })
	for i := range 2 {
		l.writers.Go(func() { l.newClient(97+i).write(writing, fmt.Sprintf("%s/%d", l.outerFolder(), i)) })
	}
	l.writers.Go(func() { l.newClient(96).changePatterns(writing) })
	for i := range workerCount {
		l.workers.Go(func() { (&worker{client: l.newClient(100 + i)}).run(working, writing) })
	}
	return l
}

// Finish stops the writers, lets the workers drain the backlog, and checks the history. The faults must have ended.
func (l *Load) Finish(timeout time.Duration) Report {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c := l.newClient(200)
	for hasBegun := false; !hasBegun && c.pause(ctx, l.cfg.Pause); { // Even the shortest run must test something.
		l.record(func(h *history) {
			hasBegun = h.report.Duplicates > 0 && h.report.PatternChanges > 0 &&
				slices.ContainsFunc(h.fetches, func(f fetch) bool { return len(f.Streams) > 0 })
		})
	}
	l.stopWriters()
	l.writers.Wait()
	for {
		reply, ok := c.retry(ctx, http.MethodGet, l.subscription(), nil, "")
		if !ok {
			l.errorf("the workers did not drain the backlog within %v", timeout)
		}
		if !ok || !strings.Contains(reply.Body, `"pending_streams"`) && !strings.Contains(reply.Body, `"waiting_streams"`) {
			break
		}
	}
	l.Close()
	return l.history.check()
}

// Close stops all clients, and waits for them.
func (l *Load) Close() {
	l.stopWriters()
	l.stopWorkers()
	l.writers.Wait()
	l.workers.Wait()
}

func (l *Load) subscription() string { return "__ds/subscriptions/" + l.cfg.Name }

func (l *Load) record(change func(*history)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(&l.history)
}

func (l *Load) errorf(format string, args ...any) {
	l.record(func(h *history) { h.report.errorf(format, args...) })
}

// client sends one request at a time.
type client struct {
	*Load
	random *rand.Rand
}

func (l *Load) newClient(number int) client {
	return client{l, rand.New(rand.NewPCG(l.cfg.Seed, uint64(number)))}
}

// send reports whether a request has succeeded. All requests are valid, so only a fault may fail them.
func (c client) send(method, target string, ids []string, body string) (Reply, bool) {
	header := map[string]string{"Content-Type": "application/json"}
	if len(ids) == 1 {
		header["Stream-Message-Id"] = ids[0]
	} else if len(ids) > 1 {
		header["Stream-Message-Ids"] = strings.Join(ids, "=1,") + "=1"
	}
	reply := c.cfg.Send(c.random, method, target, header, body)
	if reply.Status/100 == 4 && reply.Status != http.StatusRequestTimeout && reply.Status != http.StatusTooManyRequests {
		c.errorf("%s %s %s was rejected: %d %s", method, target, body, reply.Status, reply.Body)
	}
	return reply, reply.Status/100 == 2
}

// retry sends a request until it succeeds or ctx ends.
func (c client) retry(ctx context.Context, method, target string, ids []string, body string) (Reply, bool) {
	for c.pause(ctx, 4*c.cfg.Pause) {
		if reply, ok := c.send(method, target, ids, body); ok {
			return reply, true
		}
	}
	return Reply{}, false
}

// pause waits for a random time up to limit, and reports whether ctx is still active.
func (c client) pause(ctx context.Context, limit time.Duration) bool {
	select {
	case <-time.After(time.Duration(c.random.Int64N(int64(limit)))):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// write appends up to three numbers at a time. It sometimes repeats old ones, whose IDs have been through the faults.
func (c client) write(ctx context.Context, stream string) {
	c.retry(ctx, http.MethodPut, stream, nil, "")
	for next := 0; ; {
		first := next
		if c.random.IntN(5) == 0 {
			first = c.random.IntN(next + 1)
		}
		ids := make([]string, 1+c.random.IntN(3))
		for i := range ids {
			ids[i] = strconv.Itoa(first + i)
		}
		reply, ok := c.retry(ctx, http.MethodPost, stream, ids, "["+strings.Join(ids, ",")+"]")
		if !ok {
			return
		}
		duplicates := strings.Count(reply.Header.Get("Stream-Duplicate"), "true")
		if duplicates < min(len(ids), next-first) {
			c.errorf("%s has forgotten one of the message IDs %v", stream, ids)
		}
		next = max(next, first+len(ids))
		c.record(func(h *history) {
			h.stored[stream] = max(h.stored[stream], next)
			h.report.Duplicates += duplicates
		})
	}
}

// writeAndTrim removes each of its messages at once, and then repeats an earlier ID. A wrong clock can end the day for which
// such an ID lasts.
func (c client) writeAndTrim(ctx context.Context, stream string) {
	c.retry(ctx, http.MethodPut, stream, nil, "")
	for next := 0; ; next++ {
		reply, ok := c.retry(ctx, http.MethodPost, stream, []string{strconv.Itoa(next)}, "0")
		if !ok {
			return
		}
		c.cfg.Send(c.random, http.MethodPatch, stream, map[string]string{"Stream-Earliest-Offset": reply.Header.Get("Stream-Next-Offset")}, "")
		id := strconv.Itoa(c.random.IntN(next + 1))
		reply, ok = c.retry(ctx, http.MethodPost, stream, []string{id}, "0")
		if ok && reply.Header.Get("Stream-Duplicate") != "true" && (c.cfg.HadWrongClock == nil || !c.cfg.HadWrongClock()) {
			c.errorf("%s has forgotten the message ID %s after a trim", stream, id)
		}
	}
}

// read returns the first messages of a batch, or none during a fault.
func (c client) read(b batch) []int {
	messages := b.Messages
	if b.Offset != "" {
		reply, ok := c.send(http.MethodGet, b.Stream+"?offset="+b.Offset, nil, "")
		first, err := strconv.Atoi(reply.Header.Get("Stream-Index"))
		if !ok || err != nil || json.Unmarshal([]byte(reply.Body), &messages) != nil {
			return nil
		}
		messages = slices.Delete(messages, 0, min(len(messages), b.Index-first))
	}
	messages = messages[:min(len(messages), b.NextIndex-b.Index)]
	for i, message := range messages {
		if message != b.Index+i {
			c.errorf("%s has message %d at index %d: a message is lost or duplicated", b.Stream, message, b.Index+i)
			break
		}
	}
	return messages
}
