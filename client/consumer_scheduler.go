package client

// The caller of each function in this file holds consumer.mu.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

// batchState is the part of a batch that consumer.mu guards.
type batchState struct {
	next                             uint64        // index of the first message that is not done
	failure                          callFailure   // of that message
	since                            time.Duration // when the batch was queued, or started
	hasEnded, isCancelled, isRevoked bool
	isSkipped                        bool
	// joined has the batches of other streams in the running call. This batch is their caller: it cancels and ends them.
	joined []*batch
	caller *batch
}

// scheduler has the batches of a worker.
type scheduler struct {
	held      map[uint64]*batch // by lease, until the server has confirmed the final ack
	queue     []*batch          // waiting for a slot, oldest first
	slots     *slots
	started   int             // the batches that have a slot
	successes []time.Duration // when the recent fast, successful batches ended
	askedAt   time.Duration   // the time of the last demand
	// gatherer is the started batch that is about to gather queued ones into its call. Until then, they get no slots.
	gatherer *batch
}

func (s *scheduler) active() int { return len(s.queue) + s.started }

// demand returns the number of leases to ask for: enough for the free slots, plus a prefetch that grows with the throughput.
// The prefetch must last for a round trip, so it counts at least the successes since the last request.
func (s *scheduler) demand(now time.Duration, streamsPerCall int) int {
	s.successes = slices.DeleteFunc(s.successes, func(at time.Duration) bool { return at < min(now-ackInterval, s.askedAt) })
	s.askedAt = now
	prefetch, queued := 2*len(s.successes), 0
	for _, b := range s.queue {
		queued += len(b.messages)
	}
	if queued >= batchMessagesMax {
		prefetch, streamsPerCall = 0, 1
	}
	return max(0, min(min(s.slots.free(), leasesMax)*streamsPerCall+prefetch-len(s.queue), leasesMax-s.active()))
}

// enqueue reports a trim at once, because giving the batch back would acknowledge it. An empty batch needs no slot.
func (w *worker) enqueue(ctx context.Context, g grant) {
	b := &batch{grant: g, batchState: batchState{next: g.Index, since: w.now()}}
	ctx, b.interrupt = context.WithCancelCause(ctx)
	b.run = func() { w.runBatch(ctx, b) }
	w.held[g.Lease] = b
	w.slots.onGrant(g)
	if g.Trimmed {
		w.reports.Go(func() { w.reportTrimmed(g.Stream) })
	}
	if g.Error != "" {
		b.failure.text = g.Error
		w.reports.Go(func() { w.report(fmt.Errorf("read %s: %s", g.Stream, g.Error), nil) })
	}
	if g.Index < g.NextIndex {
		w.queue = append(w.queue, b)
	} else {
		w.end(b)
	}
}

// dispatch starts queued batches in the free slots.
func (w *worker) dispatch(now time.Duration) {
	for b := w.takeNext(now); b != nil; b = w.takeNext(now) {
		w.start(b)
	}
}

func (w *worker) start(b *batch) { w.batches.Go(func() { w.runSlot(b) }) }

// takeNext gives a free slot to a queued batch, and returns this batch or nil. It first gives back those that another worker
// could start sooner.
func (w *worker) takeNext(now time.Duration) *batch {
	for len(w.queue) > 0 && (w.isWindingDown() || now-w.queue[0].since > consumerBeat) {
		w.end(w.queue[0])
	}
	if w.slots.isFull() || w.gatherer != nil {
		return nil
	}
	i := slices.IndexFunc(w.queue, w.slots.hasRoomFor)
	if i < 0 {
		return nil
	}
	b := w.queue[i]
	w.queue, w.slots.running[b.Stream], b.since = slices.Delete(w.queue, i, i+1), b, now
	w.started++
	if w.options.StreamsPerCall > 1 && b.Offset == "" && w.mayShareCall(b) && w.slots.strays[b.Stream] == nil {
		w.gatherer = b
	}
	return b
}

// lose cancels a batch whose lease is no longer valid.
func (w *worker) lose(b *batch, why string) {
	if b.hasEnded || b.isCancelled {
		return
	}
	err := connectionError{fmt.Errorf("the consumer has lost its lease on %s, so messages may be redelivered: %s", b.Stream, why)}
	w.cancel(b, err)
	if !b.hasEnded { // A batch that had not started repeats nothing.
		w.reports.Go(func() { w.report(err, nil) })
	}
}

// cancel ends a queued batch. A running one is interrupted, and abandoned if it outlasts a grace period.
func (w *worker) cancel(b *batch, cause error) {
	if w.slots.running[b.Stream] != b {
		w.end(b)
		return
	}
	b = cmp.Or(b.caller, b)
	for _, member := range b.members() {
		member.isCancelled = true
	}
	b.interrupt(cause)
	w.answered.Broadcast()
	time.AfterFunc(min(graceTime, w.leaseTTL), func() { w.abandon(b) })
}

// end frees the slot of a batch, and makes its next ack the final one.
func (w *worker) end(b *batch) {
	if b.hasEnded {
		return
	}
	now := w.now()
	b.hasEnded, w.endAt = true, min(w.endAt, now)
	if w.gatherer == b {
		w.gatherer = nil
	}
	if w.slots.running[b.Stream] == b {
		w.started--
		w.slots.release(b)
	} else if i := slices.Index(w.queue, b); i >= 0 {
		w.queue = slices.Delete(w.queue, i, i+1)
	}
	if b.next == b.NextIndex && b.failure.text == "" && now-b.since < ackInterval {
		w.successes = append(w.successes, now)
	}
}

// ackOf returns the state of the lease. It is final if the batch has ended.
func (w *worker) ackOf(b *batch) leaseAck {
	a := leaseAck{Stream: b.Stream, Lease: b.Lease, NextIndex: b.next, Keep: !b.hasEnded}
	if b.hasEnded {
		a.Error, a.RetryAfter = b.failure.text, (min(b.failure.delay, w.retryAfterMax) + time.Millisecond - 1).Milliseconds()
	}
	return a
}
