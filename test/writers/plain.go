package writers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	plainStreams  = 16
	soakWriters   = 64
	text          = "text/plain"
	messageFormat = "w%02d-%06d\n"
	switchTime    = 2 * time.Second // time in which a client does not use a node that closed its connection
	drainSpread   = time.Second     // the default
)

// Plain is writers that append without producer headers. Therefore the cluster cannot hide
// lost or repeated appends.
type Plain struct {
	*Progress
	streams []string
	writers []*plainWriter
	stop    chan struct{}
	wait    sync.WaitGroup
	gate    sync.RWMutex // locked for writing while the writers are paused
}

type plainWriter struct {
	number     int
	stream     string
	clients    []*harness.Client
	avoidUntil []time.Time // when each node can be used again; zero if it can be used now
	lastSent   []time.Time // start of the last successful append to each node
	first      int
	acks       int
	switches   int
	slowest    time.Duration
}

// StartPlain creates the streams, and starts the writers.
func StartPlain(t *testing.T, urls []string) *Plain {
	t.Helper()
	// A stopping node closes idle connections at the end of its drain, so the pauses of a writer must be short.
	writers := plainStreams
	if tiers.Includes(tiers.Soak) {
		writers = soakWriters
	}
	l := &Plain{Progress: NewProgress(t, writers), stop: make(chan struct{})}
	for i := range plainStreams {
		name := fmt.Sprintf("plain/%02d", i)
		a, err := harness.NewClient(urls[i%len(urls)]).Create(name, harness.Headers("Content-Type", text), "")
		if err != nil || a.Status != http.StatusCreated {
			t.Fatalf("create %s: %s, %v", name, a, err)
		}
		l.streams = append(l.streams, name)
	}
	for i := range writers {
		w := &plainWriter{number: i, stream: l.streams[i%plainStreams], first: i % len(urls),
			avoidUntil: make([]time.Time, len(urls)), lastSent: make([]time.Time, len(urls))}
		for _, u := range urls {
			w.clients = append(w.clients, harness.NewClient(u))
		}
		l.writers = append(l.writers, w)
	}
	for _, w := range l.writers {
		l.wait.Go(func() { l.write(w) })
	}
	return l
}

func (l *Plain) write(w *plainWriter) {
	for {
		select {
		case <-l.stop:
			return
		default:
		}
		l.gate.RLock()
		err := w.append()
		l.gate.RUnlock()
		if err != nil {
			err = fmt.Errorf("writer %d, append %d: %w", w.number, w.acks, err)
			l.Failed.CompareAndSwap(nil, &err)
			return
		}
		w.acks++
		l.Acknowledged()
	}
}

// append sends an append to the first available node. It tries another node only if the connection
// is refused, or if the writer has missed the drain. The node has then read nothing.
func (w *plainWriter) append() error {
	body := fmt.Sprintf(messageFormat, w.number, w.acks)
	for try := range 3 * len(w.clients) {
		at := (w.first + try) % len(w.clients)
		c := w.clients[at]
		if !w.avoidUntil[at].IsZero() && try < len(w.clients) && !w.available(at) {
			continue
		}
		start := time.Now()
		a, missedDrain, err := w.send(at, body)
		if connectionRefused(err) || missedDrain {
			w.switches++
			w.avoidUntil[at] = time.Now().Add(switchTime)
			continue
		}
		if err != nil || a.Status != http.StatusNoContent {
			return fmt.Errorf("at %s, after %v: %s, %v", c.Base, time.Since(start), a, err)
		}
		w.slowest = max(w.slowest, time.Since(start))
		if a.Last {
			w.switches++
			w.avoidUntil[at] = time.Now().Add(switchTime)
		}
		return nil
	}
	return errors.New("all nodes refused the connection")
}

// send sends an append to a node. A stopping node asks its clients to leave during drainSpread, and then
// closes the idle connections. missedDrain reports that the connection broke after a longer pause of the
// writer, which a busy machine can cause.
func (w *plainWriter) send(at int, body string) (a harness.Answer, missedDrain bool, err error) {
	start, previous := time.Now(), w.lastSent[at]
	var inTime atomic.Bool
	ctx := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{
		WroteRequest: func(httptrace.WroteRequestInfo) { inTime.Store(time.Since(previous) < drainSpread) },
	})
	a, err = w.clients[at].Do(ctx, http.MethodPost, harness.StreamPath(w.stream),
		harness.Headers("Content-Type", text), strings.NewReader(body))
	if err == nil {
		w.lastSent[at] = start
		return a, false, nil
	}
	return a, !errors.Is(err, context.DeadlineExceeded) && !inTime.Load() && time.Since(previous) >= drainSpread, err
}

// available reports whether a node can be used again: the waiting time is over, and the node is
// ready.
func (w *plainWriter) available(at int) bool {
	if time.Now().Before(w.avoidUntil[at]) {
		return false
	}
	w.avoidUntil[at] = time.Now().Add(switchTime)
	if a, err := w.clients[at].Get("/readyz", nil); err != nil || a.Status != http.StatusOK {
		return false
	}
	w.avoidUntil[at] = time.Time{}
	return true
}

// connectionRefused reports whether err means that the client could not connect.
func connectionRefused(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" && errors.Is(err, syscall.ECONNREFUSED)
}

// Paused calls fn while the writers are paused.
func (l *Plain) Paused(fn func()) {
	l.gate.Lock()
	defer l.gate.Unlock()
	fn()
	l.Gap.Start()
}

// Finish stops the writers. It fails the test if a request has failed.
func (l *Plain) Finish() {
	l.T.Helper()
	close(l.stop)
	l.wait.Wait()
	if err := l.Failed.Load(); err != nil {
		l.T.Fatalf("request failed: %v", *err)
	}
	moved, slowest := 0, time.Duration(0)
	for _, w := range l.writers {
		moved += w.switches
		slowest = max(slowest, w.slowest)
	}
	l.T.Logf("%d writers, %d appends acknowledged, %d changes to another node, slowest request %v",
		len(l.writers), l.Acked.Load(), moved, slowest.Round(time.Millisecond))
}

// Check compares the replicas and checks that the streams contain the acknowledged appends once and
// in order.
func (l *Plain) Check(c *harness.Cluster) {
	l.T.Helper()
	c.WaitEqual()
	next := map[int]int{}
	for _, name := range l.streams {
		got, err := c.Nodes[0].Client().ReadAll(name, "-1", nil)
		if err != nil {
			l.T.Fatal(err)
		}
		for line := range strings.Lines(string(got.Bytes())) {
			var w, seq int
			if _, err := fmt.Sscanf(line, messageFormat, &w, &seq); err != nil || seq != next[w] {
				l.T.Fatalf("%s: got %q after append %d of this writer", name, line, next[w]-1)
			}
			next[w]++
		}
	}
	for _, w := range l.writers {
		if next[w.number] != w.acks {
			l.T.Fatalf("writer %d: got %d appends, want %d", w.number, next[w.number], w.acks)
		}
	}
}
