package overview

import (
	"context"
	"sync/atomic"
	"time"

	"mainstem/internal/tasks"
)

const (
	countWait        = 200 * time.Millisecond // of a request for a new count
	countPauseFactor = 50                     // limits counting to 2 % of one processor
)

// streamCount counts the streams only while clients request the number.
type streamCount struct {
	requests chan chan struct{} // run closes each received channel after a count
	last     atomic.Pointer[int64]
}

// get returns a new count if it takes little time, or else the last one, or nil.
func (s *streamCount) get(ctx context.Context) *int64 {
	ctx, cancel := context.WithTimeout(ctx, countWait)
	defer cancel()
	done := make(chan struct{})
	select {
	case s.requests <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
	return s.last.Load()
}

func (s *streamCount) run(ctx context.Context, count func(context.Context) (int64, error)) {
	for {
		var done chan struct{}
		select {
		case done = <-s.requests:
		case <-ctx.Done():
			return
		}
		start := time.Now()
		if n, err := count(ctx); err == nil {
			s.last.Store(&n)
		} else {
			s.last.Store(nil)
		}
		close(done)
		_ = tasks.Sleep(ctx, countPauseFactor*time.Since(start))
	}
}
