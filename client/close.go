package client

import (
	"context"
	"errors"
	"sync"
)

// ErrClientClosed is the error of a call that Client.Close has ended, and of all later calls.
var ErrClientClosed = errors.New("the client is closed; close it after its readers and writers")

// Close ends the writers of the client as the end of their contexts does, and waits for them. It then ends all reads
// and other calls with ErrClientClosed. It closes the connections, unless they belong to a Config.HTTPClient.
// Close can be called again. It always returns nil.
func (c *Client) Close() error {
	c.writers.end()
	c.writers.running.Wait() // They need requests to append their wills.
	c.requests.end()
	if c.ownsHTTP {
		c.http.CloseIdleConnections() // also those that become idle later
	}
	return nil
}

// scope ends a group of contexts together.
type scope struct {
	mu      sync.Mutex // orders start and end
	ended   context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newScope() *scope {
	s := new(scope)
	s.ended, s.cancel = context.WithCancel(context.Background())
	return s
}

// bind returns a context that also ends with the scope. The caller must cancel it.
func (s *scope) bind(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if s.ended.Err() != nil {
		cancel(ErrClientClosed)
	}
	stop := context.AfterFunc(s.ended, func() { cancel(ErrClientClosed) })
	return ctx, func(cause error) {
		stop()
		cancel(cause)
	}
}

// start runs f in a goroutine that counts as running. It reports false if the scope has ended.
func (s *scope) start(f func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended.Err() != nil {
		return false
	}
	s.running.Go(f)
	return true
}

func (s *scope) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancel()
}
