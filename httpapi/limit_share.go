package httpapi

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// share divides the units of one resource among clients. A client first takes units from its own part, and
// then from the total. Its further requests thus wait in a queue of their own, and the common queue has at
// most one part of each client.
type share struct {
	total *semaphore.Weighted // nil if only the parts are limited
	// ofUser and ofOther are the part of a signed-in user and of any other client. 0 is no limit.
	ofUser, ofOther int64

	mu    sync.Mutex // guards parts and their requests
	parts map[client]*part
}

// part is the part of a client that holds units or waits for them.
type part struct {
	*semaphore.Weighted
	requests int
}

// newShare returns a share. A zero argument means no limit.
func newShare(total, ofUser, ofOther int) *share {
	s := &share{ofUser: int64(ofUser), ofOther: int64(ofOther), parts: map[client]*part{}}
	if total > 0 {
		s.total = semaphore.NewWeighted(int64(total))
	}
	return s
}

// try takes one unit without waiting. It returns partFull or totalFull if there is none. Unless it fails, the
// caller must call release.
func (s *share) try(who client, partFull, totalFull error) error {
	if p := s.partOf(who, +1); p != nil && !p.TryAcquire(1) {
		s.partOf(who, -1)
		return partFull
	}
	if s.total != nil && !s.total.TryAcquire(1) {
		s.releasePart(who, 1)
		return totalFull
	}
	return nil
}

// acquire waits for n units until ctx ends. Unless it fails, the caller must call release.
func (s *share) acquire(ctx context.Context, who client, n int64) error {
	if p := s.partOf(who, +1); p != nil && p.Acquire(ctx, n) != nil {
		s.partOf(who, -1)
		return context.Cause(ctx)
	}
	if s.total != nil && s.total.Acquire(ctx, n) != nil {
		s.releasePart(who, n)
		return context.Cause(ctx)
	}
	return nil
}

func (s *share) release(who client, n int64) {
	if s.total != nil {
		s.total.Release(n)
	}
	s.releasePart(who, n)
}

// withUnit runs work while the client of a request holds one unit. work must not wait for the client.
func withUnit[T any](c *requestContext, s *share, work func() (T, error)) (result T, err error) {
	if err := s.acquire(c.Request().Context(), c.client, 1); err != nil {
		return result, err
	}
	defer s.release(c.client, 1)
	return work()
}

// demand returns the number of requests of a client that hold units or wait for them.
func (s *share) demand(who client) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.parts[who]; p != nil {
		return p.requests
	}
	return 0
}

func (s *share) releasePart(who client, n int64) {
	if p := s.partOf(who, -1); p != nil {
		p.Release(n)
	}
}

// partOf returns the part of a client, or nil if it has no limit. It adds change to the requests that use
// the part, and forgets a part without requests.
func (s *share) partOf(who client, change int) *part {
	size := s.ofOther
	if who.isUser {
		size = s.ofUser
	}
	if size == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.parts[who]
	if p == nil {
		p = &part{Weighted: semaphore.NewWeighted(size)}
		s.parts[who] = p
	}
	p.requests += change
	if p.requests == 0 {
		delete(s.parts, who)
	}
	return p
}
