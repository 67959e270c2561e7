package admit

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	// A transfer with less than progressBytes in stalledMin can be aborted to free memory for another client.
	stalledMin    = time.Second
	progressBytes = 16 << 10
	// A transfer with less than movementBytes in pauseMax can also be aborted for its own client. Transfers that share
	// a slow link alternate, so each of them can pause for some seconds.
	pauseMax      = 7 * time.Second
	movementBytes = 1 << 10
	// WriteMemoryMin is the memory of a write request without its body: its goroutine, headers of
	// usual size, and its place in a batch.
	WriteMemoryMin = 8 << 10
)

// memoryPool is a pool of bytes. A request claims memory before it allocates it. If there is not enough, the
// request that has made no progress for longest is aborted.
type memoryPool struct {
	*pool // Its lock also guards the fields below, and the fields of Memory that say so.

	shared map[sharedKey]*sharedMemory
	// transfers is the head of a ring of claims whose requests currently exchange data with their
	// clients, the one without progress for longest first.
	transfers Memory
	// See body.go.
	growing []*body // that have their first block
	blocked []*body // that wait for a block, sorted by their rank
	// comparisons counts the work of all tries for a block, so that a test can bound it.
	comparisons int
}

// Memory is the memory of one request. Only one goroutine at a time uses it.
type Memory struct {
	pool          *memoryPool
	client        clientKey
	sinceProgress int   // bytes that were transferred since the last progress
	hasClaimed    bool  // since the last release
	claimed       int64 // the units of claim, unless the request was aborted
	reserved      int64 // see Reserve
	wanted        int64 // by the last claim that has failed; see AwaitWanted
	attempts      int8  // waits in AwaitWanted since a step has last succeeded

	// guarded by pool.mu
	claim      claim
	shared     *sharedMemory // nil if the request holds no shared data
	aborted    bool          // the request was aborted to free memory
	wasPaused  bool          // its body has waited for a block, and TCP can need seconds to resume
	prev, next *Memory
	progressAt time.Time // of the last progress
	movedAt    time.Time // of the last movement
	transfer   Transfer
}

// Transfer is an exchange of data with a client. Abort makes it fail. It is called by another
// goroutine, must not block, and must not use a Memory.
type Transfer interface{ Abort() }

func newMemoryPool(size int64, full error, waits prometheus.Observer) *memoryPool {
	p := &memoryPool{pool: newPool(size, full, waits), shared: map[sharedKey]*sharedMemory{}}
	p.transfers.prev, p.transfers.next, p.reclaim = &p.transfers, &p.transfers, p.abortStalled
	return p
}

func (p *memoryPool) gauge(name, help string) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(p.inUse()) })
}

// WriteMemory returns the memory of a write request with these headers, without its body.
func WriteMemory(headers map[string][]string) int64 {
	n := 0
	for name, values := range headers {
		for _, value := range values {
			n += len(name) + len(value)
		}
	}
	return max(WriteMemoryMin, WriteMemoryMin/2+int64(n))
}

// Another returns an empty Memory of the same client and limit, which can outlive the request.
func (m *Memory) Another() Memory { return Memory{pool: m.pool, client: m.client} }

// HasClaimed reports whether the request has claimed memory since the last release.
func (m *Memory) HasClaimed() bool { return m.hasClaimed }

// await returns the claim of the request, and waits for a new one.
func (m *Memory) await(ctx context.Context, total int64, keeper Keeper) error {
	return m.change(func() (err error) {
		m.pool.move(&m.claim, nil, 0)
		m.claim, err = m.pool.await(ctx, m.client, total, keeper)
		return err
	})
}

// change runs a change of the claim that can wait, with the lock. The request is no stalled transfer meanwhile.
func (m *Memory) change(run func() error) error {
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	if m.aborted {
		return m.pool.full
	}
	transfer := m.transfer
	m.unlink()
	err := run()
	m.hasClaimed, m.claimed = true, m.claim.units
	if transfer != nil && err == nil {
		m.markProgress(transfer)
	}
	return err
}

// set changes the claim to a total of bytes without a wait. It returns false if they do not fit, or if the request was aborted.
func (m *Memory) set(total int64) bool {
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	return m.setLocked(total)
}

func (m *Memory) setLocked(total int64) bool {
	if m.aborted {
		return false
	}
	// A request that has waited for its memory may complete it.
	mustQueue := m.attempts == 0 && total > m.claimed && m.pool.mustQueue(m.client, total)
	if mustQueue || !m.pool.try(m.client, &m.claim, total) {
		m.wanted = total
		return false
	}
	m.hasClaimed, m.claimed = true, total
	return true
}

// abortStalled implements pool.reclaim. It aborts the request that has made no progress for longest. A request of the
// needy share itself must have stopped, and the other requests of that share must not make room soon. If nothing of that
// share moves, no other transfer explains its pause.
// An upload that the node has paused gets pauseMax, whichever client needs the memory.
func (p *memoryPool) abortStalled(needy *share, fromOthers bool, waited time.Duration) bool {
	now := time.Now()
	isStuck := min(waited, now.Sub(needy.servedAt)) >= stalledMin
	for m := p.transfers.next; m != &p.transfers && now.Sub(m.progressAt) >= stalledMin; m = m.next {
		if m.wasPaused && now.Sub(m.progressAt) < pauseMax {
			continue
		}
		hasStopped := isStuck && now.Sub(m.movedAt) >= pauseMax || now.Sub(needy.sentAt) >= stalledMin
		if isOwn := m.share() == needy; isOwn && hasStopped || !isOwn && fromOthers {
			m.aborted = true
			m.transfer.Abort()
			p.remove(m)
			return true
		}
	}
	return false
}

// remove frees the memory of m and removes m from the ring.
func (p *memoryPool) remove(m *Memory) {
	p.move(&m.claim, nil, 0)
	p.unshare(m)
	m.unlink()
}

func (m *Memory) unlink() {
	if m.next != nil {
		m.prev.next, m.next.prev = m.next, m.prev
		m.prev, m.next, m.transfer = nil, nil, nil
	}
}

// BeginTransfer allows the limit to abort t if the client is too slow. A repeated call does not
// count as progress.
func (m *Memory) BeginTransfer(t Transfer) {
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	if !m.aborted && (m.claim.units > 0 || m.shared != nil) && m.next == nil {
		m.markProgress(t)
	}
}

// Transferred records bytes that the client has sent or received. While a watchedWriter sends, only its
// checks call Transferred.
func (m *Memory) Transferred(n int) {
	before := m.sinceProgress
	m.sinceProgress += n
	if m.sinceProgress/movementBytes == before/movementBytes {
		return
	}
	now := time.Now()
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	m.movedAt = now
	if m.next == nil {
		return
	}
	if m.sinceProgress >= progressBytes {
		m.sinceProgress = 0
		m.markProgress(m.transfer)
	}
	m.pool.sentAt = now
	if s := m.share(); s != nil {
		s.movedAt, s.sentAt = now, now
	}
}

// share returns the share for which the transfer of m counts, or nil.
func (m *Memory) share() *share {
	if m.shared != nil {
		return m.shared.claim.share
	}
	return m.claim.share
}

// markProgress makes m the last of the ring.
func (m *Memory) markProgress(t Transfer) {
	m.unlink()
	head := &m.pool.transfers
	m.transfer, m.progressAt = t, time.Now()
	m.movedAt = m.progressAt
	m.prev, m.next = head.prev, head
	m.prev.next, head.prev = m, m
}

// WasAborted reports whether the request was aborted to free memory.
func (m *Memory) WasAborted() bool {
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	return m.aborted
}

// EndTransfer is called when the exchange of data is complete. It returns false if the request was
// aborted to free memory.
func (m *Memory) EndTransfer() bool {
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	m.unlink()
	return !m.aborted
}

// Release frees all memory of the claim. The claim can be used again unless the request was
// aborted.
func (m *Memory) Release() {
	m.reserved, m.claimed = 0, 0
	if !m.hasClaimed { // Most responses and events claim nothing. They must not wait for the lock.
		return
	}
	m.hasClaimed = false
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	isLarge := m.claim.units > tokenBytesMax
	s, waiters := m.share(), 0
	if s != nil {
		waiters = s.waiting.Len()
	}
	m.pool.remove(m)
	m.pool.grant()
	if waiters > 0 && s.waiting.Len() < waiters {
		s.servedAt = time.Now()
	}
	if isLarge {
		m.pool.grantBlocks()
	}
}
