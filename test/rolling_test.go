package test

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
)

const (
	rollingRounds = 2                      // number of restarts of each node
	switchTime    = 2 * time.Second        // time in which a client does not use a node that closed its connection
	gapGoal       = 500 * time.Millisecond // on a machine without other load
	gapMax        = 2 * time.Second        // with -soak
	stopTimeout   = 20 * time.Second
	drainSpread   = time.Second // the default
)

// TestRollingRestart restarts all nodes one after the other under load. The clients behave like a
// load balancer: they use another node if a node closes or refuses the connection. They do not
// repeat appends, so any other error fails the test.
func TestRollingRestart(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	c := harness.StartCluster(t, 3)
	l := startPlainLoad(t, c.URLs())
	for round := range rollingRounds {
		for _, n := range c.Nodes {
			l.waitAcks(appendsPerStep)
			leader := c.Leader() == n
			l.gap.Reset()
			start := time.Now()
			l.hurry(1 << 40) // during the whole drain
			n.Stop()
			l.hurry(0)
			stopped := time.Since(start)
			n.Start()
			n.WaitReady()
			ready := time.Since(start)
			l.waitAcks(appendsPerStep)
			gap := l.gap.Longest()
			t.Logf("round %d, %s (leader %v): stopped in %v, ready after %v, longest time without an acknowledgement %v (goal %v)",
				round+1, n.ID, leader, stopped.Round(time.Millisecond), ready.Round(time.Millisecond), gap, gapGoal)
			if harness.Soak() && gap > gapMax {
				t.Errorf("the longest time without an acknowledgement is %v, want at most %v", gap, gapMax)
			}
			if stopped > harness.Limit(stopTimeout) {
				t.Errorf("%s took %v to stop", n.ID, stopped)
			}
		}
	}
	l.finish()
	l.check(c)
}

// TestStopAllNodes stops all nodes at the same time. They cannot wait for each other.
func TestStopAllNodes(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3, waitForQuorum)
	start := time.Now()
	for _, n := range c.Nodes {
		n.Terminate()
	}
	for _, n := range c.Nodes {
		if code := n.Exit(stopAllTimeout); code != 0 {
			t.Errorf("%s: got exit code %d, want 0", n.ID, code)
		}
	}
	t.Logf("three nodes stopped together in %v", time.Since(start).Round(time.Millisecond))
	c.Start()
	c.WaitReady()
}

const stopAllTimeout = 5 * time.Second

// waitForQuorum lets a stopping node wait for a quorum for longer than a test waits for the node.
const waitForQuorum = "--shutdown-timeout=1h"

// TestStopWaitsForQuorum stops a second node while the first one is stopped. The second node must
// continue to serve until the first one is back.
func TestStopWaitsForQuorum(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3, waitForQuorum)
	l := startPlainLoad(t, c.URLs())
	first, second := c.Nodes[0], c.Nodes[1]
	first.Stop()
	time.Sleep(failureDetectionTime)
	l.waitAcks(appendsPerStep)
	second.Terminate()
	time.Sleep(observationTime)
	if !second.Running() {
		t.Fatalf("%s stopped although the cluster then has no quorum", second.ID)
	}
	l.waitAcks(appendsPerStep)
	first.Start()
	if code := second.Exit(stopTimeout); code != 0 {
		t.Fatalf("exit code %d, want 0", code)
	}
	first.WaitReady()
	l.waitAcks(appendsPerStep)
	second.Start()
	second.WaitReady()
	l.finish()
	l.check(c)
	t.Logf("longest gap between acknowledgements %v", l.gap.Longest())
}

// failureDetectionTime is longer than the time in which a node treats two stopping nodes as one
// shutdown of the cluster.
const failureDetectionTime = 4 * time.Second

func TestSecondSignalStopsImmediately(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3, waitForQuorum)
	c.Nodes[0].Kill()
	c.Nodes[1].Terminate()
	time.Sleep(observationTime)
	if !c.Nodes[1].Running() {
		t.Fatal("the node did not wait for the quorum")
	}
	c.Nodes[1].Terminate()
	c.Nodes[1].Exit(time.Second)
}

// plainLoad is writers that append without producer headers. Therefore the cluster cannot hide
// lost or repeated appends.
type plainLoad struct {
	*progress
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

func startPlainLoad(t *testing.T, urls []string) *plainLoad {
	t.Helper()
	// A stopping node closes idle connections at the end of its drain, so the pauses of a writer must be short.
	writers := loadStreams
	if harness.Soak() {
		writers = loadWriters
	}
	l := &plainLoad{progress: newProgress(t, writers), stop: make(chan struct{})}
	for i := range loadStreams {
		name := fmt.Sprintf("plain/%02d", i)
		a, err := harness.NewClient(urls[i%len(urls)]).Create(name, harness.Headers("Content-Type", text), "")
		if err != nil || a.Status != http.StatusCreated {
			t.Fatalf("create %s: %s, %v", name, a, err)
		}
		l.streams = append(l.streams, name)
	}
	for i := range writers {
		w := &plainWriter{number: i, stream: l.streams[i%loadStreams], first: i % len(urls),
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

func (l *plainLoad) write(w *plainWriter) {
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
			l.failed.CompareAndSwap(nil, &err)
			return
		}
		w.acks++
		l.acknowledged()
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

// paused calls fn while the writers are paused.
func (l *plainLoad) paused(fn func()) {
	l.gate.Lock()
	defer l.gate.Unlock()
	fn()
	l.gap.Start()
}

func (l *plainLoad) finish() {
	l.t.Helper()
	close(l.stop)
	l.wait.Wait()
	if err := l.failed.Load(); err != nil {
		l.t.Fatalf("request failed: %v", *err)
	}
	moved, slowest := 0, time.Duration(0)
	for _, w := range l.writers {
		moved += w.switches
		slowest = max(slowest, w.slowest)
	}
	l.t.Logf("%d writers, %d appends acknowledged, %d changes to another node, slowest request %v",
		len(l.writers), l.acked.Load(), moved, slowest.Round(time.Millisecond))
}

// check compares the replicas and checks that the streams contain the acknowledged appends once and
// in order.
func (l *plainLoad) check(c *harness.Cluster) {
	l.t.Helper()
	c.WaitEqual()
	next := map[int]int{}
	for _, name := range l.streams {
		got, err := c.Nodes[0].Client().ReadAll(name, "-1", nil)
		if err != nil {
			l.t.Fatal(err)
		}
		for line := range strings.Lines(string(got.Bytes())) {
			var w, seq int
			if _, err := fmt.Sscanf(line, messageFormat, &w, &seq); err != nil || seq != next[w] {
				l.t.Fatalf("%s: got %q after append %d of this writer", name, line, next[w]-1)
			}
			next[w]++
		}
	}
	for _, w := range l.writers {
		if next[w.number] != w.acks {
			l.t.Fatalf("writer %d: got %d appends, want %d", w.number, next[w.number], w.acks)
		}
	}
}
