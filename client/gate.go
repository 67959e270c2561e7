package client

import (
	"context"
	"errors"
	"net/http"
	"os"
	"sync"
	"time"
)

const (
	placesMax = 64
	// placeTime is how long a read keeps its place, because it can wait for the creation of its stream.
	placeTime = 5 * time.Second
)

// gate keeps a burst of calls from opening a connection for each.
type gate struct {
	places     chan struct{} // has a value for each running request
	isForReads bool

	mu       sync.Mutex    // guards timedOut
	timedOut chan struct{} // is closed and replaced when a running request times out
}

func newGate(isForReads bool) *gate {
	return &gate{places: make(chan struct{}, placesMax), isForReads: isForReads, timedOut: make(chan struct{})}
}

// gateOf returns nil for a request that never waits. Reads have their own gate, because they can wait for a write.
func (c *Client) gateOf(r request, choice uint64) *gate {
	switch {
	case !c.ownsHTTP || r.isLive || r.isUrgent:
		return nil
	case r.method == http.MethodGet || r.method == http.MethodHead:
		return c.nodeAt(choice).reads
	}
	return c.nodeAt(choice).writes
}

// pass calls send when a place is free. A nil gate calls it at once. If the node is silent, all waiting requests fail
// together, instead of one group after another.
func (g *gate) pass(ctx context.Context, send func() (*http.Response, error)) (*http.Response, error) {
	if g == nil {
		return send()
	}
	g.mu.Lock()
	timedOut := g.timedOut
	g.mu.Unlock()
	select {
	case g.places <- struct{}{}:
	case <-timedOut:
		return nil, unfinishedError{silenceError{}}
	case <-ctx.Done():
		return nil, unfinishedError{context.Cause(ctx)}
	}
	leave := sync.OnceFunc(func() { <-g.places })
	defer leave()
	if g.isForReads {
		defer time.AfterFunc(placeTime, leave).Stop()
	}
	res, err := send()
	if ctx.Err() == nil && (os.IsTimeout(err) || errors.Is(err, errHangs)) {
		g.mu.Lock()
		defer g.mu.Unlock()
		close(g.timedOut)
		g.timedOut = make(chan struct{})
	}
	return res, err
}
