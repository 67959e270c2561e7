package scrub

import (
	"context"
	"errors"
	"sync"
	"time"

	"mainstem/internal/tasks"
	"mainstem/storage"
)

// passTimer measures how long the verification of all files takes.
type passTimer struct {
	mu      sync.Mutex // guards the fields below
	started time.Time  // zero between passes
	last    time.Duration
}

func (t *passTimer) begin(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.started = now
}

func (t *passTimer) end(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.started, t.last = time.Time{}, now.Sub(t.started)
}

// duration returns that of the last pass, or of the running one once that is longer.
func (t *passTimer) duration(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.started.IsZero() {
		return t.last
	}
	return max(t.last, now.Sub(t.started))
}

// verifyAll verifies the files of all stores once per interval until ctx ends.
func (s *Scrubber) verifyAll(ctx context.Context) {
	for wait := s.cfg.Interval / firstPassDivisor; tasks.Sleep(ctx, wait) == nil; {
		started := s.cfg.Now()
		s.metrics.pass.begin(started)
		if s.verifyOnce(ctx) {
			s.metrics.passes.Inc()
			s.metrics.lastPass.Set(float64(s.cfg.Now().Unix()))
		}
		s.metrics.pass.end(s.cfg.Now())
		wait = max(s.cfg.Poll, s.cfg.Interval-s.cfg.Now().Sub(started))
	}
}

// verifyOnce reports whether all files were read and are valid.
func (s *Scrubber) verifyOnce(ctx context.Context) bool {
	valid := true
	for _, store := range s.cfg.Stores {
		err := store.Verify(ctx, s.pace)
		if ctx.Err() != nil {
			return false
		}
		s.recordResult(store.Name, err)
		switch {
		case errors.Is(err, storage.ErrCorrupt):
			s.cfg.Health.ReportCorruption(err)
			valid = false
		case err != nil:
			s.cfg.Log.Warn("the scrub could not verify a store", "store", store.Name, "err", err)
			valid = false
		}
	}
	return valid
}
