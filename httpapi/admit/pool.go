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
	// waitMax ends each wait.
	waitMax = 5 * time.Minute
	// waitTick is how often a waiting request renews its lease and looks for stalled clients.
	waitTick = 200 * time.Millisecond

	// Claims up to these sizes have shares of their own, so that neither a token nor a message waits behind the files of its client.
	tokenBytesMax   = 32 << 10
	messageBytesMax = 512 << 10
)

// pool divides a number of units among clients: bytes, or turns at some work.
type pool struct {
	size  int64
	full  error // the refusal
	waits prometheus.Observer
	// reclaim, unless nil, takes the units of one stalled request for a share. It reports whether it has found one.
	reclaim func(needy *share, fromOthers bool) bool

	mu          sync.Mutex // guards the fields below, and all shares and waiters
	used        int64
	waitersHold int64 // the part of used that no request returns before a wait has ended
	shares      map[shareKey]*share
	spare       *share // the last one that was removed; it saves an allocation for each request of a lone writer
	queue       shareQueue
	arrivals    uint64
	sentAt      time.Time // when a transfer has last made progress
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
	running int       // claims that hold units and wait for none
	waiting list.List // of *waiter, in their order
	movedAt time.Time // when a wait has last ended, or a transfer has made progress
	sentAt  time.Time // when a transfer has last made progress
	rank    int64     // see reorder
	index   int       // in pool.queue, or -1

	isPinned bool // try is about to use it, and can first abort its last request
}

// claim is what one request holds of a pool.
type claim struct {
	share *share // nil without units
	units int64
}

// waiter is a request that waits until its claim has a total of units.
type waiter struct {
	claim
	target  *share
	total   int64
	arrival uint64
	place   *list.Element // in target.waiting; nil after the wait
	err     error
	done    chan struct{}
}

func newPool(size int64, full error, waits prometheus.Observer) *pool {
	return &pool{size: size, full: full, waits: waits, shares: map[shareKey]*share{}}
}

// acquire waits for n units. Unless it fails, the caller releases them.
func (p *pool) acquire(ctx context.Context, who clientKey, n int64, keeper Keeper) (claim, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.await(ctx, who, claim{}, n, keeper)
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

// await changes a claim to a total of units, and waits until they fit. It returns the new claim, and after an error the old one.
// It releases the lock while it waits, and regularly calls keeper unless that is nil.
func (p *pool) await(ctx context.Context, who clientKey, c claim, total int64, keeper Keeper) (claim, error) {
	if total > p.size {
		return c, p.full
	}
	if (len(p.queue) == 0 || total <= c.units) && p.try(who, &c, total) {
		return c, nil
	}
	w := p.enqueue(who, c, total)
	p.advance(w)
	if w.place == nil {
		return w.claim, w.err
	}
	begin, ticker := time.Now(), time.NewTicker(waitTick)
	defer ticker.Stop()
	for w.place != nil {
		p.mu.Unlock()
		hasLeft := false
		select {
		case <-w.done:
		case <-ctx.Done():
		case <-ticker.C:
			if keeper != nil {
				keeper.KeepAlive()
				hasLeft = keeper.HasLeft()
			}
		}
		p.mu.Lock()
		switch waited := time.Since(begin); {
		case w.place == nil:
			continue
		case ctx.Err() != nil:
			p.endWait(w, context.Cause(ctx))
		case hasLeft:
			p.endWait(w, problem.Cancelled)
		case waited >= waitMax || min(waited, p.standstill(w.target)) >= standstillMax:
			p.endWait(w, p.full)
		}
		p.advance(w)
	}
	p.waits.Observe(time.Since(begin).Seconds())
	return w.claim, w.err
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
	s := p.shareOf(shareKeyOf(who, total))
	s.isPinned = true
	fits := total <= c.units || p.makeRoom(s, *c, total, false)
	if fits {
		p.move(c, s, total)
	}
	s.isPinned = false
	p.forgetIfUnused(s)
	p.grant()
	return fits
}

func (p *pool) hasWaiters(who clientKey, total int64) bool {
	s := p.shares[shareKeyOf(who, total)]
	return s != nil && s.waiting.Len() > 0
}

// fits is the rule. It reports whether a claim may have a total of units in a share.
func (p *pool) fits(s *share, c claim, total int64, isWaiting bool) bool {
	free := p.size - p.used + c.units - total
	return free >= 0 && (s.heldWith(c, total) <= shareFactor*free || s.isFirst(c, isWaiting))
}

// heldWith returns what the share holds after a claim has got a total of units in it.
func (s *share) heldWith(c claim, total int64) int64 {
	if c.share == s {
		return s.held - c.units + total
	}
	return s.held + total
}

// isFirst reports whether no other request of the share is running. Such a request may use all free units.
func (s *share) isFirst(c claim, isWaiting bool) bool {
	if c.share == s && !isWaiting {
		return s.running == 1
	}
	return s.running == 0
}

// makeRoom reclaims units until a claim fits, and reports whether it does.
func (p *pool) makeRoom(s *share, c claim, total int64, isWaiting bool) bool {
	for !p.fits(s, c, total, isWaiting) {
		lacksRoom := p.used-c.units+total > p.size
		if p.reclaim == nil || total > p.size || !p.reclaim(s, lacksRoom) {
			return false
		}
	}
	return true
}

// move replaces the units of a claim that does not wait. s is nil for 0 units.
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

func (p *pool) shareOf(key shareKey) *share {
	s := p.shares[key]
	if s == nil {
		if s, p.spare = p.spare, nil; s == nil {
			s = new(share)
		}
		*s = share{key: key, index: -1}
		p.shares[key] = s
	}
	return s
}

func (p *pool) forgetIfUnused(s *share) {
	if s.held == 0 && s.waiting.Len() == 0 && !s.isPinned {
		delete(p.shares, s.key)
		p.spare = s
	}
}

// enqueue adds a waiter. One that holds units goes to the front of its share, because it returns them only at its end.
func (p *pool) enqueue(who clientKey, c claim, total int64) *waiter {
	p.arrivals++
	s := p.shareOf(shareKeyOf(who, total))
	w := &waiter{claim: c, target: s, total: total, arrival: p.arrivals, done: make(chan struct{})}
	if c.units == 0 {
		w.place = s.waiting.PushBack(w)
	} else {
		w.place = s.waiting.PushFront(w)
		c.share.running--
		p.waitersHold += c.units
	}
	p.reorder(s)
	return w
}

// advance reclaims units for the first waiter of a share, and grants what fits.
func (p *pool) advance(w *waiter) {
	if w.place != nil && w.target.first() == w {
		p.makeRoom(w.target, w.claim, w.total, true)
	}
	p.grant()
}

// grant ends the waits that can end. It visits the first waiter of each share, in the order of shareQueue.
func (p *pool) grant() {
	for len(p.queue) > 0 {
		w, err := p.next()
		if w == nil {
			return
		}
		p.endWait(w, err)
	}
}

// next returns a waiter that fits, or one that must be refused because all would otherwise wait for each other.
func (p *pool) next() (*waiter, error) {
	var passed []*share
	defer func() {
		for _, s := range passed {
			heap.Push(&p.queue, s)
		}
	}()
	var stuck *waiter
	willMove, isPromised := false, false
	for len(p.queue) > 0 {
		s := p.queue[0]
		switch w := s.first(); {
		case isPromised && s.running > 0: // Its requests would take the free units again and again.
		case p.fits(s, w.claim, w.total, true):
			return w, nil
		case s.running > 0: // It waits for its own client, and delays no other.
			willMove = willMove || w.units > 0
		case w.total-w.units > p.size-p.waitersHold: // Only the end of another wait can make room.
			if w.units > 0 {
				stuck = w
			}
		case w.total <= tokenBytesMax: // The pool is full.
			return nil, nil
		default: // It gets the next free units.
			willMove, isPromised = true, true
		}
		passed = append(passed, heap.Pop(&p.queue).(*share))
	}
	if stuck == nil || willMove {
		return nil, nil
	}
	return stuck, p.full
}

// endWait removes a waiter, and gives it its units unless there is an error.
func (p *pool) endWait(w *waiter, err error) {
	s := w.target
	s.waiting.Remove(w.place)
	w.place, w.err = nil, err
	if w.units > 0 {
		w.share.running++
		p.waitersHold -= w.units
	}
	p.reorder(s)
	if err == nil {
		s.movedAt = time.Now()
		p.move(&w.claim, s, w.total)
	}
	p.forgetIfUnused(s)
	close(w.done)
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
