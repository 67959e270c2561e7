package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	"mainstem/httpapi"
)

// asyncConns implements httpapi.AsyncConns.
type asyncConns func(w http.ResponseWriter, notify func()) (httpapi.AsyncConn, error)

func (f asyncConns) TakeOver(w http.ResponseWriter, notify func()) (httpapi.AsyncConn, error) {
	return f(w, notify)
}

// newAsyncNode returns a node whose SSE connections are taken from net/http. They accept at most
// bytesMax bytes at a time.
func newAsyncNode(tb testing.TB, bytesMax int) *testNode {
	n := newNode(tb)
	n.asyncConns = func(w http.ResponseWriter, notify func()) (httpapi.AsyncConn, error) {
		return newFakeAsyncConn(w.(*response), bytesMax, notify), nil
	}
	return n
}

type newNodeFunc func(testing.TB) *testNode

// withAllEventWriters runs a test of live reads with the event writer of net/http, with connections
// that were taken from net/http, and with such connections that accept few bytes at a time.
func withAllEventWriters(t *testing.T, test func(*testing.T, newNodeFunc)) {
	for name, bytesMax := range map[string]int{"net/http": 0, "async": 1 << 30, "async, few bytes": 97} {
		t.Run(name, func(t *testing.T) {
			test(t, func(tb testing.TB) *testNode {
				if bytesMax == 0 {
					return newNode(tb)
				}
				return newAsyncNode(tb, bytesMax)
			})
		})
	}
}

// fakeAsyncConn implements httpapi.AsyncConn. It writes to a response. After a write of more than
// space bytes, it has space again a moment later.
type fakeAsyncConn struct {
	res          *response
	notify       func()
	bytesMax     int // at a time
	disconnected atomic.Bool
	closed       chan struct{}
	stopWatching func() bool

	// guarded by res.mu
	space    int
	reset    bool
	complete bool // The connection was closed without a reset.
}

func newFakeAsyncConn(res *response, bytesMax int, notify func()) *fakeAsyncConn {
	c := &fakeAsyncConn{res: res, notify: notify, bytesMax: bytesMax, space: bytesMax, closed: make(chan struct{})}
	client := res.client
	if client == nil {
		client = context.Background()
	}
	c.stopWatching = context.AfterFunc(client, func() {
		c.disconnected.Store(true)
		notify()
	})
	res.mu.Lock()
	defer res.mu.Unlock()
	res.conn = c
	return c
}

func (c *fakeAsyncConn) Closed() bool { return c.disconnected.Load() }

func (c *fakeAsyncConn) ResetOnClose() {
	c.res.mu.Lock()
	defer c.res.mu.Unlock()
	c.reset = true
}

func (c *fakeAsyncConn) Close() error {
	c.res.mu.Lock()
	c.complete = !c.reset
	c.res.mu.Unlock()
	c.stopWatching()
	close(c.closed)
	return nil
}

func (c *fakeAsyncConn) Write(b []byte) (int, error) {
	c.res.mu.Lock()
	defer c.res.mu.Unlock()
	if c.res.blocked {
		return 0, nil
	}
	n := min(len(b), c.space)
	if n > 0 && n < len(b) {
		c.space = 0
		go func() {
			c.res.mu.Lock()
			c.space = c.bytesMax
			c.res.mu.Unlock()
			c.notify()
		}()
	}
	return c.res.body.Write(b[:n])
}

var errNoTakeOver = errors.New("the connection cannot be taken from net/http")
