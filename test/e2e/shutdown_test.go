package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	shutdownTimeout = 30 * time.Second // as documented
	// A node waits for other nodes only during a part of this time.
	shortShutdownTimeout = 10 * time.Second
)

func TestShutdownSingleNode(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	testShutdown(t, harness.StartCluster(t, 1, "--long-poll-timeout", "10m"),
		func(c *harness.Cluster) *harness.Node { return c.Nodes[0] })
}

func TestShutdownLeader(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3, "--long-poll-timeout", "10m", "--shutdown-timeout", shortShutdownTimeout.String())
	testShutdown(t, c, (*harness.Cluster).Leader)
	for _, n := range c.Nodes { // the last nodes stop without a quorum
		start := time.Now()
		n.Stop()
		took := time.Since(start).Round(time.Millisecond)
		t.Logf("%s stopped in %v", n.ID, took)
		harness.CheckRatio(t, "the stop of "+n.ID, took, shortShutdownTimeout, 1.2)
	}
}

// testShutdown sends SIGTERM to a node that has producers, a waiting long-poll, an SSE reader and
// an incomplete append. All of them must end without an error.
func testShutdown(t *testing.T, c *harness.Cluster, pick func(*harness.Cluster) *harness.Node) {
	n := pick(c)
	l := startLoad(t, c.URLs())
	client := n.Client()
	var a harness.Answer
	var err error
	for _, name := range []string{"in-flight", "quiet"} {
		if a, err = client.Create(name, harness.Headers("Content-Type", text), "here "); err != nil || a.Status != 201 {
			t.Fatalf("create: %s, %v", a, err)
		}
	}

	poll := async(func() error { return checkLongPollEnds(client, a.Next()) })
	tail := async(func() error { return checkSSEEnds(client) })
	half := newSlowAppend()
	inFlight := async(func() error { return half.send(n.Client()) })
	harness.Eventually(t, shutdownTimeout, "the node has received all three requests", func() error {
		if readers, err := metric(n, "mainstem_live_readers"); err != nil || readers != 2 || !half.begun.Load() {
			return fmt.Errorf("got %v live readers, %v; the append has begun: %v", readers, err, half.begun.Load())
		}
		return nil
	})
	l.WaitAcks(appendsPerStep)

	start := time.Now()
	n.Terminate()
	time.Sleep(50 * time.Millisecond) // so that the body ends during the shutdown
	half.finish()
	for name, wait := range map[string]func() error{"long-poll": poll, "SSE": tail, "append in flight": inFlight} {
		if err := wait(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if code := n.Exit(shutdownTimeout); code != 0 {
		t.Fatalf("exit code %d, want 0", code)
	}
	took := time.Since(start)

	n.Start()
	n.WaitReady()
	l.WaitAcks(appendsPerStep)
	l.finish()
	l.logSummary(0)
	l.check(c.Nodes)
	got, err := n.Client().ReadAll("in-flight", "-1", nil)
	if err != nil || string(got.Bytes()) != "here "+half.whole {
		t.Fatalf("stream with the append in flight: got %q, %v, want %q", got.Bytes(), err, half.whole)
	}
	t.Logf("the node exited %v after SIGTERM; the long-poll got 204, the SSE connection ended, and the append was "+
		"acknowledged", took.Round(time.Millisecond))
}

// async runs f in a goroutine and returns a function that waits for the result.
func async(f func() error) func() error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	return func() error {
		select {
		case err := <-done:
			return err
		case <-time.After(harness.Limit(shutdownTimeout)):
			return errors.New("the request did not end")
		}
	}
}

func checkLongPollEnds(c *harness.Client, at string) error {
	a, err := c.LongPoll("quiet", at)
	switch {
	case err != nil:
		return err
	case a.Status != http.StatusNoContent || a.Next() != at || !a.UpToDate() || a.Header.Get("Stream-Cursor") == "":
		return fmt.Errorf("want 204 with offset %s and all headers, got %s", at, a)
	}
	return nil
}

func checkSSEEnds(c *harness.Client) error {
	tail, err := c.Tail(context.Background(), "quiet", "-1")
	if err != nil {
		return err
	}
	defer tail.Close()
	events, data := 0, 0
	for {
		e, err := tail.Next()
		switch {
		case errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
			if data != 1 || events < 2 {
				return fmt.Errorf("got %d data events and %d events in total", data, events)
			}
			return nil
		case err != nil:
			return err
		case e.Name == "data":
			data++
		}
		events++
	}
}

// slowAppend is an append whose body is sent in two parts. The node receives SIGTERM between them.
type slowAppend struct {
	whole string
	body  *io.PipeReader
	feed  *io.PipeWriter
	begun atomic.Bool // The node reads the body.
}

func newSlowAppend() *slowAppend {
	h := &slowAppend{whole: "first half, second half"}
	h.body, h.feed = io.Pipe()
	return h
}

// send sends the request with the first part. The append must succeed.
func (h *slowAppend) send(c *harness.Client) error {
	go h.feed.Write([]byte(h.whole[:len(h.whole)/2])) // returns when the client has read it
	trace := &httptrace.ClientTrace{Got100Continue: func() { h.begun.Store(true) }}
	a, err := c.Do(httptrace.WithClientTrace(context.Background(), trace), http.MethodPost, harness.StreamPath("in-flight"),
		harness.Headers("Content-Type", text, "Expect", "100-continue"), h.body)
	if err != nil || a.Status != http.StatusNoContent {
		return fmt.Errorf("want 204, got %s, %v", a, err)
	}
	return nil
}

func (h *slowAppend) finish() {
	h.feed.Write([]byte(h.whole[len(h.whole)/2:])) // the request returns the error
	h.feed.Close()                                 // the end of the body
}
