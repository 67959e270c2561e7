package admit

import (
	"context"
	"errors"

	"mainstem/stream"
)

// A read holds one chunk at a time, and its memory counts for Config.OutgoingBytesMax:
//
//   - Before the database copies data, and before the server encodes data, the read reserves the size.
//   - Data of a cache needs no copy. A stalled reader keeps it in memory after the cache has dropped
//     it, so it counts once for all readers that hold it.
//   - A read learns its size only while it runs. If that does not fit, it drops all that it has, waits in
//     AwaitWanted, and runs again.
//   - While the client receives the response, the limit can abort the read.

const (
	// UnclaimedBytesMax is the memory that a read may use without a claim. Small reads therefore do not
	// wait for the lock of the limit. This memory is a part of the memory of their connection.
	UnclaimedBytesMax = 16 << 10
	// claimBytesMin is the smallest claim of Reserve, so that many small calls rarely take the lock.
	claimBytesMin = 4 << 10
	// attemptsMax limits how often one step waits for memory.
	attemptsMax = 8
)

// sharedKey identifies data that several requests send.
type sharedKey struct {
	first *byte
	bytes int
}

// sharedMemory is the memory of data that several requests send. It counts for the client of the
// first request. The lock of the pool guards it.
type sharedMemory struct {
	key     sharedKey
	claim   claim
	holders int
}

// AwaitWanted follows each step of a read that can run again, and gets its error. If the step has lacked memory, AwaitWanted
// waits for it, and reports that the step must run again. The caller must keep no data of the step.
func (m *Memory) AwaitWanted(ctx context.Context, err error) (again bool) {
	if m.Lacks(err) {
		m.Release()
		// The step has stopped at its first claim that failed, and usually needs more.
		again = m.await(ctx, max(m.wanted, min(2*m.wanted, m.pool.size/4)), nil) == nil
	}
	m.wanted = 0
	m.attempts++
	if !again {
		m.attempts = 0
	}
	return again
}

// Lacks reports whether AwaitWanted would wait after this error.
func (m *Memory) Lacks(err error) bool {
	return m.wanted > 0 && m.attempts < attemptsMax && errors.Is(err, m.pool.full)
}

// GiveUp prevents that the current step runs again.
func (m *Memory) GiveUp() { m.wanted = 0 }

// Restart begins a new chunk in place of an earlier one. It keeps the memory for which the read has waited.
func (m *Memory) Restart() {
	if m.attempts == 0 {
		m.Release()
	}
	m.reserved = 0
}

// Reserve implements stream.Memory. It claims memory when all calls since the last release exceed
// UnclaimedBytesMax together.
func (m *Memory) Reserve(n int) bool {
	total := m.reserved + int64(n)
	if total > max(UnclaimedBytesMax, m.claimed) && !m.set(max(total, m.claimed+claimBytesMin)) {
		return false
	}
	m.reserved = total
	return true
}

// Resize changes the claim to exactly n bytes. It is called when a copy replaces the data of the read.
func (m *Memory) Resize(n int) bool {
	m.reserved = int64(n)
	return m.set(m.reserved)
}

// Share replaces the claim with a part in n bytes of shared data that begin with first. After a failure, nothing has changed.
func (m *Memory) Share(first []byte, n int) bool {
	if n <= UnclaimedBytesMax {
		m.Release()
		return true
	}
	p, key := m.pool, sharedKey{&first[0], n}
	p.mu.Lock()
	defer p.mu.Unlock()
	shared := p.shared[key]
	if m.aborted || shared == nil && !m.setLocked(int64(n)) {
		return false
	}
	if shared == nil {
		shared = &sharedMemory{key: key, claim: m.claim}
		p.shared[key], m.claim = shared, claim{}
	}
	shared.holders++
	p.unshare(m)
	m.shared, m.reserved = shared, 0
	return m.setLocked(0)
}

// unshare frees the shared data of m if no other request holds it. The caller holds the lock.
func (p *memoryPool) unshare(m *Memory) {
	shared := m.shared
	if shared == nil {
		return
	}
	m.shared = nil
	if shared.holders--; shared.holders == 0 {
		p.move(&shared.claim, nil, 0)
		delete(p.shared, shared.key)
	}
}

// HoldChunk makes the claim that of a chunk. Its read has not reserved the parts that are from a cache.
func (m *Memory) HoldChunk(chunk *stream.Chunk) bool {
	n := chunk.Len()
	switch {
	case int64(n) <= m.reserved:
		return m.attempts == 0 || m.set(m.reserved)
	case m.reserved == 0:
		return m.Share(chunk.Body[0], n)
	}
	return m.Reserve(n - int(m.reserved))
}

// MoveTo passes all memory to an empty Memory of the same client. Neither of them has a transfer.
func (m *Memory) MoveTo(to *Memory) {
	if !m.hasClaimed {
		return
	}
	m.pool.mu.Lock()
	defer m.pool.mu.Unlock()
	to.hasClaimed, to.claimed, to.reserved, to.claim, to.shared = true, m.claim.units, m.reserved, m.claim, m.shared
	m.hasClaimed, m.claimed, m.reserved, m.claim, m.shared = false, 0, 0, claim{}, nil
}
