package admit

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"
)

// A body claims its memory block by block, as it arrives. It holds its blocks while it waits for the next one, so the rule alone
// would let bodies fill the limit with their halves. mayGrow therefore also looks at what they still need.
//
// For example, seven phones each upload 9 MiB to a node with 64 MiB. Some of them pause near their end, but an append of
// 2 MiB does not wait. This also holds if one backend sends all of them. With requests of one size, such a client can hold
// 7/8 of the limit. A body without Content-Length can need the largest size of a body, so it waits sooner.

const (
	// BlockBytes is the most that one call of GrowBody should claim.
	BlockBytes = 128 << 10
	// UnknownRest stands for the rest of a body without a length.
	UnknownRest = -1

	// bodyOverheadBytes is the most that a request needs besides its body: usual headers, and a decoder for gzip.
	bodyOverheadBytes = 96 << 10
	// slowMin is the time of arrival after which a body is slow.
	slowMin = time.Second
	// latencyMax is the part of this time that says nothing about the speed of a link.
	latencyMax = 100 * time.Millisecond
	// othersPart divides the pool. A client that exceeds its share leaves so much to the others.
	othersPart = 8

	// Each try for a block compares a body with all growing ones, while no other write can get the lock. The next three
	// bound this work for hundreds of bodies, such as compressed ones, which all begin at once.
	//
	// grantBlocks ends after refusalsMax refusals, or earlier if they would need more than comparisonsMax.
	refusalsMax    = 16
	comparisonsMax = 512
	// The other bodies try again by themselves, but only about so many in each waitTick.
	retriesPerTick = 100
)

// All streams of an HTTP/2 connection share one window for unread bytes. If waiting bodies filled it, the others could not arrive.
// Each stream therefore gets a small part of the window, and the waiting bodies of a node may have nine tenths of it.
const (
	// StreamWindowBytes and ConnectionWindowBytes are for http.HTTP2Config.
	StreamWindowBytes     = 256 << 10
	ConnectionWindowBytes = 40 << 20
	// windowBytesMin is what the server of an embedded node must have.
	// With this window, 64 bodies of a client can wait.
	windowBytesMin = 24 << 20
)

// body is the state of a Permit for its request memory. While it is in a list of the pool, the lock of the pool guards it.
type body struct {
	memory   *Memory
	size     int64 // with the blocks that it has got
	wanted   int64 // with the next block
	expected int64 // at its end; wanted if it has no length
	most     int64 // at its end; the largest body if it has no length

	order    uint64        // of its first block; 0 before
	rank     int64         // in memoryPool.blocked
	begin    time.Time     // moves on by the time of each wait
	waitedAt time.Time     // zero unless it waits
	target   *share        // while it asks for a block
	done     chan struct{} // ends the wait

	window    int64 // its part of Limits.windows while it waits; 0 without HTTP/2
	hasWaited bool
}

// BeginBody precedes the reading of a body. windowBytes is the window of its HTTP/2 connection, or 0.
func (p *Permit) BeginBody(windowBytes int64) {
	p.body.begin = time.Now()
	if windowBytes > 0 {
		p.body.window = StreamWindowBytes * ConnectionWindowBytes / min(max(windowBytes, windowBytesMin), ConnectionWindowBytes)
	}
}

// GrowBody waits for n more bytes of RequestMemory. rest is what the body needs after them, or UnknownRest.
func (p *Permit) GrowBody(ctx context.Context, n, rest int64) (err error) {
	if total := p.body.size + n; total > tokenBytesMax {
		return p.RequestMemory.change(func() error { return p.awaitBlock(ctx, total, rest) })
	}
	p.body.size += n
	return p.RequestMemory.await(ctx, p.body.size, p.keeper)
}

// EndBody follows the reading of a body, and returns unused bytes that the body has claimed. It reports whether the body has
// waited so long that its client can have given up.
func (p *Permit) EndBody(unused int64) (hasWaited bool) {
	p.endGrowth()
	p.body.window = 0
	if unused > 0 {
		p.body.size -= unused
		p.RequestMemory.set(p.body.size)
	}
	return p.body.hasWaited
}

// ClaimBody waits for n more bytes of RequestMemory, for data that does not come from the client.
// Forks and batched appends need such memory after their bodies have arrived. If they fill the limit and would all wait
// for each other, the last one fails, so that the others can continue.
func (p *Permit) ClaimBody(ctx context.Context, n int64) (err error) {
	defer p.endGrowth()
	for p.body.begin = (time.Time{}); n > 0 && err == nil; n -= BlockBytes {
		err = p.GrowBody(ctx, min(n, BlockBytes), max(0, n-BlockBytes))
	}
	return err
}

func (p *Permit) endGrowth() {
	if p.body.order == 0 { // No other body has counted on it.
		p.body.most = 0
		return
	}
	pool := p.RequestMemory.pool
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.growing = without(pool.growing, &p.body)
	p.body.order, p.body.most = 0, 0
	pool.grantBlocks()
}

// The callers of all following functions hold the lock.

// awaitBlock waits until the request has a total of bytes.
func (p *Permit) awaitBlock(ctx context.Context, total, rest int64) error {
	b, m, pool := &p.body, &p.RequestMemory, p.RequestMemory.pool
	declared := b.most
	b.memory, b.wanted, b.expected, b.most = m, total, total+rest, total+rest
	if rest == UnknownRest {
		b.expected, b.most = total, max(total, p.limits.largestBody)
	}
	if m.claim.units <= tokenBytesMax { // A small claim is a part of the memory of the connection.
		pool.move(&m.claim, nil, 0)
	} else if b.order == 0 {
		pool.begin(b)
	}
	b.target = pool.pin(m.client, b.expected)
	defer pool.unpin(b.target)
	// The other bodies have counted on the memory of a request that now needs more than it has declared.
	isRaised := b.most > declared && m.claim.units > 0
	if b.most > pool.size || isRaised && !pool.canFinish(b, pool.size-pool.othersOf(b, time.Now()).held) {
		return pool.full
	}
	if pool.tryBlock(b) {
		return nil
	}
	if b.window > 0 {
		var window claim
		if !p.limits.windows.tryAcquire(p.key, &window, b.window) {
			return pool.full
		}
		defer p.limits.windows.release(window)
	}
	return pool.waitForBlock(ctx, b, p.keeper)
}

func (p *memoryPool) waitForBlock(ctx context.Context, b *body, keeper Keeper) error {
	begin := time.Now()
	b.waitedAt, b.done, b.memory.wasPaused = begin, make(chan struct{}), true
	// First come the fast bodies that have begun and need least, then the new ones in their order, and then the slow ones.
	if b.rank = b.rest(); b.order == 0 {
		b.rank = p.size
	}
	if b.isSlow(begin) {
		b.rank += p.size
	}
	i := sort.Search(len(p.blocked), func(i int) bool { return p.blocked[i].rank > b.rank })
	p.blocked = slices.Insert(p.blocked, i, b)
	if b.memory.claim.units > 0 { // Another body can now be the only one that runs.
		p.grantBlocks()
	}
	err := p.wait(ctx, b.done, blockWaitMax, keeper, func() (standstill time.Duration, ticks int) {
		if !isClosed(b.done) {
			p.makeRoom(b.target, b.memory.claim, b.most, time.Since(begin))
			p.tryBlock(b)
		}
		return time.Since(p.sentAt), 1 + len(p.blocked)/retriesPerTick
	})
	if err != nil {
		p.blocked = without(p.blocked, b)
	}
	b.hasWaited = b.hasWaited || time.Since(begin) >= waitTick
	return err
}

// grantBlocks ends the waits for blocks that can end.
func (p *memoryPool) grantBlocks() {
	refusals := min(refusalsMax, 1+comparisonsMax/(1+len(p.growing)))
	for i := 0; i < min(len(p.blocked), refusals); {
		if !p.tryBlock(p.blocked[i]) {
			i++
		}
	}
}

// tryBlock gives a body its next block if it may grow.
func (p *memoryPool) tryBlock(b *body) bool {
	m, now := b.memory, time.Now()
	p.comparisons += len(p.growing)
	if !p.mayGrow(b, now) {
		return false
	}
	if b.order == 0 {
		p.begin(b)
	}
	p.move(&m.claim, b.target, b.wanted)
	b.size, m.movedAt, p.sentAt = b.wanted, now, now
	if b.waits() {
		if !b.begin.IsZero() {
			b.begin = b.begin.Add(now.Sub(b.waitedAt))
		}
		b.waitedAt, p.blocked = time.Time{}, without(p.blocked, b)
		close(b.done)
	}
	return true
}

func (p *memoryPool) begin(b *body) {
	p.arrivals++
	b.order, p.growing = p.arrivals, append(p.growing, b)
}

// mayGrow reports whether a body may take its next block. It needs all of these:
//
//   - The block fits beside the rest of each body that has begun earlier. Bodies of one speed thus finish in their order.
//   - The whole body fits beside the slow ones. It would otherwise take the memory that they leave, and then wait.
//   - All bodies can still finish.
//
// For the last two, a slow body leaves the fast ones a quarter of what the heavier ones do not hold. A client can be
// a backend with many phones, so its heavier bodies do not count for the rule while a part of the pool stays free.
// If all other bodies of its speed have halted, a body that has begun needs only the memory for its own end.
func (p *memoryPool) mayGrow(b *body, now time.Time) bool {
	c, others := b.memory.claim, p.othersOf(b, now)
	held, running := b.target.without(c)
	held, free, rest := held+b.wanted, p.size-p.used+c.units-b.wanted, b.expected-b.wanted
	idle := others.ownWaiters
	// What ClaimBody takes does not come from the client, so it returns soon.
	if b.begin.IsZero() || free-others.rests-rest >= p.size/othersPart {
		held, idle = held-others.ownHeavy, others.ownIdle
	}
	isAlone := running == idle && free >= rest
	if !others.run && (c.units > 0 || others.held == 0) && b.most <= p.size-others.held {
		return permits(held, free, isAlone)
	}
	size := p.size
	if b.isSlow(now) {
		size -= (p.size - others.heavy) / (shareFactor + 1)
	}
	return permits(held+others.ownRests, free-others.rests, isAlone) &&
		others.slow+b.expected <= size && p.canFinish(b, size-others.held)
}

// otherBodies sums up the growing bodies beside one. "own" means those of its share.
type otherBodies struct {
	held            int64
	slow            int64 // what the slow ones hold
	heavy, ownHeavy int64 // what the heavier ones hold
	rests, ownRests int64 // what those still expect that it may not pass
	ownWaiters      int
	ownIdle         int  // those that wait, or are much slower or heavier
	run             bool // one of about its speed neither waits nor has stopped
}

// othersOf compares a body with the others. It passes those that are much slower, will end after it, or are heavier.
// A heavier body is slow, and either much slower or holds more than twice the size of this one and of a message.
// After a pause, a body seems faster than it is, because the network has stored a part of it. Its speed then counts less.
func (p *memoryPool) othersOf(b *body, now time.Time) (sum otherBodies) {
	isSlow, pace, timeLeft := b.isSlow(now), b.pace(now), b.timeLeft(now)
	for _, other := range p.growing {
		c := other.memory.claim
		if other == b || c.units == 0 { // It was aborted.
			continue
		}
		var slow, heavy, rest int64
		if other.isSlow(now) {
			slow = c.units
		}
		isSlower := other.pace(now) > muchFactor*pace
		if slow > 2*max(b.expected, messageBytesMax) || isSlower && !b.memory.wasPaused {
			heavy = slow
		}
		isPassed := heavy > 0 || isSlower
		endsLater := !b.memory.wasPaused && other.timeLeft(now) > timeLeft+slowMin
		if (b.order == 0 || other.order < b.order) && !isPassed && !endsLater {
			rest = other.expected - c.units
		}
		sum.held, sum.slow, sum.heavy, sum.rests = sum.held+c.units, sum.slow+slow, sum.heavy+heavy, sum.rests+rest
		if c.share == b.target {
			sum.ownHeavy, sum.ownRests = sum.ownHeavy+heavy, sum.ownRests+rest
			if other.waits() {
				sum.ownWaiters++
			}
			if other.waits() || isPassed {
				sum.ownIdle++
			}
		}
		if !isPassed && (slow > 0 || !isSlow) && !other.waits() && now.Sub(other.memory.movedAt) < pauseMax {
			sum.run = true
		}
	}
	return sum
}

// canFinish reports whether a body with its next block can reach its end, after other bodies have reached theirs. room is
// what the others do not hold. Those that remain could finish before this block, so they can do so after the end of the body.
func (p *memoryPool) canFinish(b *body, room int64) bool {
	if room >= b.most {
		return true
	}
	slices.SortFunc(p.growing, func(a, b *body) int { return cmp.Compare(a.rest(), b.rest()) })
	for _, other := range p.growing {
		if other != b && other.rest() <= room-b.wanted {
			room += other.memory.claim.units
		}
	}
	return room >= b.most
}

func (b *body) isSlow(now time.Time) bool { return b.age(now) >= slowMin }

func (b *body) waits() bool { return !b.waitedAt.IsZero() }

func (b *body) rest() int64 { return b.most - b.memory.claim.units }

// age returns for how long the node has waited for the client.
func (b *body) age(now time.Time) time.Duration {
	if b.begin.IsZero() {
		return 0
	}
	return cmp.Or(b.waitedAt, now).Sub(b.begin)
}

// pace returns the time that the client needs for a KiB.
func (b *body) pace(now time.Time) time.Duration {
	return max(0, b.age(now)-latencyMax) / time.Duration(1+b.size>>10)
}

// timeLeft returns how long the client needs for the expected rest.
func (b *body) timeLeft(now time.Time) time.Duration {
	return b.pace(now) * time.Duration((b.expected-b.size)>>10)
}

func without(bodies []*body, b *body) []*body {
	return slices.DeleteFunc(bodies, func(other *body) bool { return other == b })
}
