package client

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// scheduler has the batches of a worker. Everything in this file needs consumer.mu.
type scheduler struct {
	held      map[uint64]*batch // by lease, until the server has confirmed the final ack
	queue     []*batch          // waiting for a slot, oldest first
	slots     *slots
	started   int             // the batches that have a slot
	successes []time.Duration // when the recent fast, successful batches ended
}

func (s *scheduler) active() int { return len(s.queue) + s.started }

// demand returns the number of leases to ask for: the free slots, plus a prefetch that grows with the throughput.
func (s *scheduler) demand(now time.Duration) int {
	s.successes = slices.DeleteFunc(s.successes, func(at time.Duration) bool { return now-at > ackInterval })
	prefetch, queued := 2*len(s.successes), 0
	for _, b := range s.queue {
		queued += len(b.messages)
	}
	if queued >= batchMessagesMax {
		prefetch = 0
	}
	return max(0, min(min(s.slots.free(), leasesMax)+prefetch-len(s.queue), leasesMax-s.active()))
}

// enqueue reports a trim at once, because giving the batch back would acknowledge it. An empty batch needs no slot.
func (w *worker) enqueue(ctx context.Context, g grant) {
	b := &batch{grant: g, worker: w, next: g.Index, since: w.now()}
	ctx, b.interrupt = context.WithCancelCause(ctx)
	b.start = func() { w.batches.Go(func() { b.run(ctx) }) }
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
		b.end()
	}
}

// dispatch starts queued batches in the free slots, and gives back those that another worker could start sooner.
func (w *worker) dispatch(now time.Duration) {
	for len(w.queue) > 0 && (w.isWindingDown() || now-w.queue[0].since > consumerBeat) {
		w.queue[0].end()
	}
	for !w.slots.isFull() {
		i := slices.IndexFunc(w.queue, w.slots.hasRoomFor)
		if i < 0 {
			return
		}
		b := w.queue[i]
		w.queue, w.slots.running[b.Stream], b.since = slices.Delete(w.queue, i, i+1), b, now
		w.started++
		b.start()
	}
}

// lose cancels a batch whose lease is no longer valid.
func (b *batch) lose(why string) {
	if b.hasEnded || b.isCancelled {
		return
	}
	err := connectionError{fmt.Errorf("the consumer has lost its lease on %s, so messages may be redelivered: %s", b.Stream, why)}
	b.cancel(err)
	if !b.hasEnded { // A batch that had not started repeats nothing.
		b.worker.reports.Go(func() { b.worker.report(err, nil) })
	}
}

// cancel ends a queued batch. A running one is interrupted, and abandoned if it outlasts a grace period.
func (b *batch) cancel(cause error) {
	w := b.worker
	if w.slots.running[b.Stream] != b {
		b.end()
		return
	}
	b.isCancelled = true
	b.interrupt(cause)
	w.answered.Broadcast()
	time.AfterFunc(min(graceTime, w.leaseTTL), b.abandon)
}

// end frees the slot of a batch, and makes its next ack the final one.
func (b *batch) end() {
	if b.hasEnded {
		return
	}
	w, now := b.worker, b.worker.now()
	b.hasEnded, w.endAt = true, min(w.endAt, now)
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

// ack returns the state of the lease. It is final if the batch has ended.
func (b *batch) ack() leaseAck {
	a := leaseAck{Stream: b.Stream, Lease: b.Lease, NextIndex: b.next, Keep: !b.hasEnded}
	if b.hasEnded {
		a.Error, a.RetryAfter = b.failure.text, min(b.failure.delay, b.worker.retryAfterMax).Milliseconds()
	}
	return a
}
