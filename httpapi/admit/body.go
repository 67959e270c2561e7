package admit

import (
	"context"
	"time"
)

// A body with a length waits once, for all its memory. One without a length learns its size as it arrives, and holds memory while it
// waits for more. Such bodies must not fill the limit, or each would wait for the others. They therefore also count in a second pool,
// which leaves room for the largest body. A body that does not fit into that pool waits for the memory of the largest one, and then
// cannot wait again.

// bodyOverheadBytes is the most that a request needs besides its body: usual headers, and a decoder for gzip.
const bodyOverheadBytes = 96 << 10

// All streams of an HTTP/2 connection share one window for unread bytes. If waiting bodies filled it, the others could not arrive.
// Each stream therefore gets a small part of the window, and only a limited number of such bodies can wait.
const (
	// StreamWindowBytes and ConnectionWindowBytes are for http.HTTP2Config.
	StreamWindowBytes     = 256 << 10
	ConnectionWindowBytes = (multiplexedWaitersMax + 16) * StreamWindowBytes
	multiplexedWaitersMax = 80
)

// body is the state of a Permit for its request memory.
type body struct {
	needed        int64 // can be less than the claim until EndBody
	growing       claim // in Limits.growingBodies
	isMultiplexed bool
	hasWaited     bool
}

// BeginBody precedes the reading of a body. isMultiplexed is true for HTTP/2.
func (p *Permit) BeginBody(isMultiplexed bool) { p.body.isMultiplexed = isMultiplexed }

// ClaimBody waits for n more bytes of RequestMemory.
func (p *Permit) ClaimBody(ctx context.Context, n int64) error {
	p.body.needed += n
	return p.claimBody(ctx, p.body.needed)
}

// GrowBody is ClaimBody for a body that can need more afterwards.
func (p *Permit) GrowBody(ctx context.Context, n int64) error {
	b := &p.body
	b.needed += n
	canHalt := b.needed > max(tokenBytesMax, p.RequestMemory.claimed)
	if canHalt && !p.limits.growingBodies.tryAcquire(p.key, &b.growing, b.needed) {
		return p.claimBody(ctx, max(b.needed, p.limits.largestBody))
	}
	return p.claimBody(ctx, b.needed)
}

func (p *Permit) claimBody(ctx context.Context, total int64) error {
	m := &p.RequestMemory
	switch {
	case total <= m.claimed:
		return nil
	case total <= tokenBytesMax:
		return m.await(ctx, total, p.keeper)
	case p.body.isMultiplexed:
		var window claim
		if p.limits.multiplexedWaiters.tryAcquire(p.key, &window, 1) {
			defer p.limits.multiplexedWaiters.release(window)
		} else if !m.set(total) {
			return m.pool.full
		}
	}
	begin := time.Now()
	err := m.await(ctx, total, p.keeper)
	p.body.hasWaited = p.body.hasWaited || time.Since(begin) >= waitTick
	return err
}

// EndBody follows the reading of a body, and returns unused bytes that the body has claimed. It reports whether the body has
// waited so long that its client can have given up.
func (p *Permit) EndBody(unused int64) (hasWaited bool) {
	p.endGrowth()
	p.body.isMultiplexed = false
	p.body.needed -= unused
	if m := &p.RequestMemory; m.claimed > p.body.needed {
		m.set(p.body.needed)
	}
	return p.body.hasWaited
}

func (p *Permit) endGrowth() {
	if p.body.growing.units > 0 {
		p.limits.growingBodies.release(p.body.growing)
		p.body.growing = claim{}
	}
}
