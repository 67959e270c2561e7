package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	catchUpTimeout    = 20 * time.Second
	reconnectInterval = 20 * time.Millisecond
)

// liveReader reads a stream with SSE or long-polls through one node. When a connection ends, it
// continues at its last offset.
type liveReader struct {
	node   *harness.Node
	stream *loadStream
	mode   string // "sse" or "long-poll"

	mu          sync.Mutex
	offset      string // guarded by mu, like all fields below
	got         []byte
	connections int   // number of connections and long-polls
	err         error // unexpected response
}

// liveReaders are an SSE reader and a long-poll reader on each node.
type liveReaders struct {
	t      *testing.T
	all    []*liveReader
	cancel context.CancelFunc
	wait   sync.WaitGroup
}

func startLiveReaders(t *testing.T, c *harness.Cluster, l *load) *liveReaders {
	ctx, cancel := context.WithCancel(context.Background())
	f := &liveReaders{t: t, cancel: cancel}
	for i, n := range c.Nodes {
		for j, mode := range []string{"sse", "long-poll"} {
			one := &liveReader{node: n, stream: l.streams[(2*i+j)%(loadJSONEvery-1)], mode: mode, offset: "-1"}
			f.all = append(f.all, one)
			f.wait.Go(func() { one.run(ctx) })
		}
	}
	t.Cleanup(cancel)
	return f
}

// check waits until each reader has reached the tail, and stops it. Each must have received the
// complete content once.
func (f *liveReaders) check() {
	f.t.Helper()
	defer f.wait.Wait()
	defer f.cancel()
	opened, total := 0, 0
	for _, one := range f.all {
		whole, err := one.node.Client().ReadAll(one.stream.name, "-1", nil)
		if err != nil {
			f.t.Fatal(err)
		}
		harness.Eventually(f.t, catchUpTimeout, fmt.Sprintf("the %s reader of %s on %s reaches the tail", one.mode,
			one.stream.name, one.node.ID), func() error {
			one.mu.Lock()
			defer one.mu.Unlock()
			if one.err == nil && one.offset != whole.Next {
				return fmt.Errorf("got offset %s, want %s", one.offset, whole.Next)
			}
			return nil
		})
		one.mu.Lock()
		got, err := one.got, one.err
		opened, total = opened+one.connections, total+len(one.got)
		one.mu.Unlock()
		if err != nil {
			f.t.Fatalf("%s reader of %s on %s: %v", one.mode, one.stream.name, one.node.ID, err)
		}
		if !bytes.Equal(got, whole.Bytes()) {
			f.t.Fatalf("%s reader of %s on %s: got %d bytes, want %d: %s",
				one.mode, one.stream.name, one.node.ID, len(got), len(whole.Bytes()), difference(got, whole.Bytes()))
		}
	}
	f.t.Logf("%d live readers received %d bytes with %d requests, without missing or repeated data", len(f.all),
		total, opened)
}

// difference describes the first difference between two byte slices.
func difference(got, want []byte) string {
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	show := func(b []byte) []byte { return b[max(0, at-20):min(len(b), at+40)] }
	return fmt.Sprintf("at %d got %q, want %q", at, show(got), show(want))
}

func (f *liveReader) run(ctx context.Context) {
	client := f.node.Client()
	for ctx.Err() == nil {
		f.mu.Lock()
		f.connections++
		f.mu.Unlock()
		var err error
		if f.mode == "sse" {
			err = f.readSSE(ctx, client)
		} else {
			err = f.readLongPoll(client)
		}
		var refused *harness.Refused
		if errors.As(err, &refused) && refused.Answer.Status < 500 {
			f.mu.Lock()
			f.err = err
			f.mu.Unlock()
			return
		}
		if err != nil {
			time.Sleep(reconnectInterval)
		}
	}
}

// add stores received data and the offset after it.
func (f *liveReader) add(data []byte, next string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.got = append(f.got, data...)
	f.offset = next
}

func (f *liveReader) readSSE(ctx context.Context, client *harness.Client) error {
	tail, err := client.Tail(ctx, f.stream.name, f.offset)
	if err != nil {
		return err
	}
	defer tail.Close()
	var data []byte // complete when the control event arrives
	for {
		e, err := tail.Next()
		if errors.Is(err, io.EOF) || err != nil {
			return err
		}
		if e.Name == "data" {
			data = append(data, e.Data...)
			continue
		}
		control, err := e.Control()
		if err != nil {
			return err
		}
		f.add(data, control.Next)
		data = nil
	}
}

func (f *liveReader) readLongPoll(client *harness.Client) error {
	a, err := client.LongPoll(f.stream.name, f.offset)
	switch {
	case err != nil:
		return err
	case a.Status == http.StatusNoContent && a.Next() != f.offset && f.offset != "-1":
		return fmt.Errorf("a response with status 204 changed the offset from %s to %s: %w", f.offset, a.Next(),
			&harness.Refused{Answer: a})
	case a.Status != http.StatusOK && a.Status != http.StatusNoContent:
		return &harness.Refused{Answer: a}
	}
	f.add(a.Body, a.Next())
	return nil
}
