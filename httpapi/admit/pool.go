package admit

import (
	"container/heap"
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/httpapi/problem"
)

const (
	// shareFactor is how many times the free units of a pool one share may hold. A client that is alone thus gets three
	// quarters, two get three sevenths each, and a newcomer finds room.
	shareFactor = 3
	// standstillMax ends a wait during which the requests before it have made no progress.
	standstillMax = 20 * time.Second
	// waitMax ends each wait. The wait for a block can take longer, because the slow bodies before it also wait for each other.
	waitMax      = 5 * time.Minute
	blockWaitMax = 15 * time.Minute
	// waitTick is how often a waiting request renews its lease and looks for stalled clients.
	waitTick = 200 * time.Millisecond

	// Claims up to these sizes have shares of their own, so that neither a token nor a message waits behind the files of its client.
	// Each size can take three quarters of what the others have left. A client that is alone thus holds 3/4 of a pool
	// with one size, 15/16 with two, and 63/64 with all three.
	tokenBytesMax   = 32 << 10
	messageBytesMax = 512 << 10
	// muchFactor is how many times larger or slower a request must be, so that a later one may pass it.
	muchFactor = 4
)

// pool divides a number of units among clients: bytes, or slots for some work.
type pool struct {
	size  int64
	full  error // the refusal
	waits prometheus.Observer
	// reclaim, unless nil, takes the units of one stalled request for a share. It reports whether it has found one.
	reclaim func(needy *share, fromOthers bool, waited time.Duration) bool

	mu       sync.Mutex // guards the fields below, and all shares and waiters
	used     int64
	shares   map[shareKey]*share
	spare    *share // the last one that was removed; it saves an allocation for each request of a lone writer
	queue    shareQueue
	arrivals uint64
	sentAt   time.Time // when a transfer has last moved
}

// shareKey identifies a client and a size of claims.
type shareKey uint64

func shareKeyOf(who clientKey, units int64) shareKey {
	return shareKey(who) + shareKey(sizeClass(units))
}

func sizeClass(units int64) int64 {
	switch {
	case units <= tokenBytesMax:
		return 0
	case units <= messageBytesMax:
		return 1
	}
	return 2
}

// share is what one client holds or wants of a pool. It exists only for that time.
type share struct {
	key     shareKey
	held    int64
	running int       // claims that hold units
	waiting list.List // of *waiter, in their order
	movedAt time.Time // when a wait has last ended, or a transfer has moved
	sentAt  time.Time // when a transfer has last moved
	rank    int64     // see reorder
	index   int       // in pool.queue, or -1
	pins    int       // requests that are about to use it; see pin

	servedAt time.Time // when the end of one of its requests has last made room for a waiter
}

// claim is what one request holds of a pool.
type claim struct {
	share *share // nil without units
	units int64
}

// waiter is a request that holds nothing, and waits for a total of units.
type waiter struct {
	target  *share
	total   int64
	arrival uint64
	place   *list.Element // in target.waiting; nil after the wait
	done    chan struct{}
}

func newPool(size int64, full error, waits prometheus.Observer) *pool {
	return &pool{size: size, full: full, waits: waits, shares: map[shareKey]*share{}}
}

// acquire waits for n units. Unless it fails, the caller releases them.
func (p *pool) acquire(ctx context.Context, who clientKey, n int64, keeper Keeper) (claim, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.await(ctx, who, n, keeper)
}

// tryAcquire changes a claim to a total of units if they fit now.
func (p *pool) tryAcquire(who clientKey, c *claim, total int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.try(who, c, total)
}

// release returns the units of a claim.
func (p *pool) release(c claim) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.move(&c, nil, 0)
	p.grant()
}

func (p *pool) inUse() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// aloneMax returns what the requests of a client that is alone can hold together.
func (p *pool) aloneMax() int64 { return p.size * shareFactor / (shareFactor + 1) }

// The callers of all following methods hold the lock.

// await waits for a total of units.
func (p *pool) await(ctx context.Context, who clientKey, total int64, keeper Keeper) (c claim, err error) {
	if total > p.size {
		return c, p.full
	}
	if len(p.queue) == 0 && p.try(who, &c, total) {
		return c, nil
	}
	w := &waiter{target: p.pin(who, total), total: total, done: make(chan struct{})}
	defer p.unpin(w.target)
	p.enqueue(w)
	begin := time.Now()
	advance := func() (standstill time.Duration, ticks int) {
		if w.place != nil && w.target.first() == w {
			p.makeRoom(w.target, claim{}, total, time.Since(begin))
		}
		p.grant()
		return p.standstill(w.target), 1
	}
	if err := p.wait(ctx, w.done, waitMax, keeper, advance); err != nil {
		p.dequeue(w)
		p.grant()
		return c, err
	}
	return claim{w.target, total}, nil
}

// wait releases the lock until done is closed. It regularly calls keeper unless that is nil, and advance. advance tries to end
// the wait. It returns for how long the requests before this one have made no progress, and the ticks until its next call.
func (p *pool) wait(
	ctx context.Context, done <-chan struct{}, limit time.Duration, keeper Keeper, advance func() (standstill time.Duration, ticks int),
) error {
	_, ticks := advance()
	if isClosed(done) {
		return nil
	}
	begin, ticker := time.Now(), time.NewTicker(waitTick)
	defer ticker.Stop()
	defer func() { p.waits.Observe(time.Since(begin).Seconds()) }()
	for {
		p.mu.Unlock()
		hasLeft := awaitTicks(ctx, done, ticker, ticks, keeper)
		p.mu.Lock()
		switch {
		case isClosed(done):
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case hasLeft:
			return problem.Cancelled
		}
		var standstill time.Duration
		standstill, ticks = advance()
		waited := time.Since(begin)
		if !isClosed(done) && (waited >= limit || min(waited, standstill) >= standstillMax) {
			return p.full
		}
	}
}

// awaitTicks returns after some ticks, or earlier if the wait has ended. It needs no lock.
func awaitTicks(ctx context.Context, done <-chan struct{}, ticker *time.Ticker, ticks int, keeper Keeper) (hasLeft bool) {
	for ; ticks > 0 && !hasLeft; ticks-- {
		select {
		case <-done:
			return false
		case <-ctx.Done():
			return false
		case <-ticker.C:
			if keeper != nil {
				keeper.KeepAlive()
				hasLeft = keeper.HasLeft()
			}
		}
	}
	return hasLeft
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// standstill returns for how long the requests have made no progress for which a share waits: its own, or else those of all clients.
func (p *pool) standstill(s *share) time.Duration {
	if s.running == 0 && p.sentAt.After(s.movedAt) {
		return time.Since(p.sentAt)
	}
	return time.Since(s.movedAt)
}

// try changes a claim to a total of units if they fit now. It passes the queue. A claim can always shrink.
func (p *pool) try(who clientKey, c *claim, total int64) bool {
	if total == 0 {
		p.move(c, nil, 0)
		p.grant()
		return true
	}
	s := p.pin(who, total)
	fits := total <= c.units || p.makeRoom(s, *c, total, 0)
	if fits {
		p.move(c, s, total)
	}
	p.unpin(s)
	p.grant()
	return fits
}

// mustQueue reports whether a claim would pass a waiting request of its share that is not much larger. A flood thus
// cannot keep a large request waiting: the first of its requests that does not fit stops the later ones.
func (p *pool) mustQueue(who clientKey, total int64) bool {
	s := p.shares[shareKeyOf(who, total)]
	return s != nil && s.waiting.Len() > 0 && s.waiting.Back().Value.(*waiter).total <= muchFactor*total
}

// permits is the rule. It reports whether a share may hold some units while others remain free. A request
// that runs alone in its share may use all free units.
func permits(held, free int64, isAlone bool) bool {
	return free >= 0 && (held <= shareFactor*free || isAlone)
}

// fits reports whether a claim may have a total of units in a share.
func (p *pool) fits(s *share, c claim, total int64) bool {
	held, running := s.without(c)
	return permits(held+total, p.size-p.used+c.units-total, running == 0)
}

// without returns the units and the number of the other claims of the share.
func (s *share) without(c claim) (held int64, running int) {
	if c.share == s {
		return s.held - c.units, s.running - 1
	}
	return s.held, s.running
}

// makeRoom reclaims units until a claim fits, and reports whether it does.
func (p *pool) makeRoom(s *share, c claim, total int64, waited time.Duration) bool {
	for !p.fits(s, c, total) {
		lacksRoom := p.used-c.units+total > p.size
		if p.reclaim == nil || total > p.size || !p.reclaim(s, lacksRoom, waited) {
			return false
		}
	}
	return true
}

// move replaces the units of a claim. s is nil for 0 units.
func (p *pool) move(c *claim, s *share, total int64) {
	p.used += total - c.units
	if s != nil {
		s.held += total
		s.running++
		p.reorder(s)
	}
	if old := c.share; old != nil {
		old.held -= c.units
		old.running--
		p.reorder(old)
		p.forgetIfUnused(old)
	}
	*c = claim{s, total}
}

// pin returns the share for a claim of this size. It exists until unpin, also if its last request is aborted.
func (p *pool) pin(who clientKey, total int64) *share {
	key := shareKeyOf(who, total)
	s := p.shares[key]
	if s == nil {
		if s, p.spare = p.spare, nil; s == nil {
			s = new(share)
		}
		*s = share{key: key, index: -1}
		p.shares[key] = s
	}
	s.pins++
	return s
}

func (p *pool) unpin(s *share) {
	s.pins--
	p.forgetIfUnused(s)
}

func (p *pool) forgetIfUnused(s *share) {
	if s.held == 0 && s.pins == 0 {
		delete(p.shares, s.key)
		p.spare = s
	}
}

func (p *pool) enqueue(w *waiter) {
	p.arrivals++
	w.arrival, w.place = p.arrivals, w.target.waiting.PushBack(w)
	p.reorder(w.target)
}

func (p *pool) dequeue(w *waiter) {
	w.target.waiting.Remove(w.place)
	w.place = nil
	p.reorder(w.target)
}

// grant ends the waits that can end.
func (p *pool) grant() {
	for len(p.queue) > 0 {
		w := p.next()
		if w == nil {
			return
		}
		p.dequeue(w)
		w.target.movedAt = time.Now()
		p.move(&claim{}, w.target, w.total)
		close(w.done)
	}
}

// next returns a waiter that fits, or nil. It visits the first waiter of each share, in the order of shareQueue.
func (p *pool) next() *waiter {
	var passed []*share
	defer func() {
		for _, s := range passed {
			heap.Push(&p.queue, s)
		}
	}()
	isPromised := false
	for len(p.queue) > 0 {
		s := p.queue[0]
		switch w := s.first(); {
		case isPromised && s.running > 0: // Its requests would take the free units again and again.
		case p.fits(s, claim{}, w.total):
			return w
		case s.running > 0: // It waits for its own client, and delays no other.
		case w.total <= tokenBytesMax: // The pool is full.
			return nil
		default: // It gets the next free units.
			isPromised = true
		}
		passed = append(passed, heap.Pop(&p.queue).(*share))
	}
	return nil
}

func (s *share) first() *waiter { return s.waiting.Front().Value.(*waiter) }

// reorder gives a share that has changed its place in the queue. The share that holds least goes first. Each larger size counts
// as an eighth of the pool, so that tokens can pass a file that waits for room, but cannot keep it waiting.
func (p *pool) reorder(s *share) {
	hasWaiters := s.waiting.Len() > 0
	if hasWaiters {
		s.rank = s.held + sizeClass(s.first().total)*p.size/8
	}
	switch {
	case hasWaiters && s.index < 0:
		heap.Push(&p.queue, s)
	case hasWaiters:
		heap.Fix(&p.queue, s.index)
	case s.index >= 0:
		heap.Remove(&p.queue, s.index)
	}
}

// shareQueue is a heap of the shares with waiters. The first one has the lowest rank, or else has waited longest.
type shareQueue = indexedHeap[*share]

func (s *share) precedes(other *share) bool {
	if s.rank != other.rank {
		return s.rank < other.rank
	}
	return s.first().arrival < other.first().arrival
}

func (s *share) setIndex(i int) { s.index = i }
