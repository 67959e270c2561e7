package client

// A running batch reports its results to its worker through this file and consumer_join.go.
// Each function takes consumer.mu itself.

import (
	"context"

	"mainstem/internal/tasks"
)

// awaitStray waits until no earlier call for the stream runs. It reports false if the batch must end first.
func (w *worker) awaitStray(ctx context.Context, b *batch) bool {
	for {
		w.mu.Lock()
		isFree, mustEnd := w.slots.strays[b.Stream] == nil, w.isWindingDown()
		w.mu.Unlock()
		if isFree || mustEnd || tasks.Sleep(ctx, ackInterval) != nil {
			return isFree
		}
	}
}

// advance records that the messages before index are done, and reports whether the batch continues. It then waits until
// the lease is surely valid, and a crash would repeat only about a second of work.
func (w *worker) advance(b *batch, index, end uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	if b.isCancelled { // The handler may have returned without doing its work.
		return false
	}
	if index > b.next {
		w.advancedAt = now
		if w.progressAt == never {
			w.progressAt = now
			w.changed.Request()
		}
	}
	b.next = index
	for _, other := range b.joined {
		other.next = other.Index + uint64(len(other.messages))
	}
	if index == end {
		return false
	}
	for ; !b.isCancelled && now >= min(w.leaseEnd, min(w.unconfirmedAt, w.progressAt)+consumerBeat); now = w.now() {
		w.answered.Wait()
	}
	return !b.isCancelled && !w.isPaused // During a pause, a batch does not even finish its append.
}

// mustYield reports whether a batch must end early: for a stop, a pause, a waiting stream, or other workers.
func (w *worker) mustYield(b *batch) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	age, hasBacklog := w.now()-b.since, w.hasMore || len(w.queue) > 0
	return w.isWindingDown() || b.next > b.Index && (hasBacklog && age > consumerBeat || age > w.policy.timeSlice)
}

// fail records and reports the failure that ends a batch. An error after a cancellation is not the fault of the message,
// and a chosen delay is no error.
func (w *worker) fail(b *batch, err error, info *MessageInfo) {
	f := failureOf(err)
	w.mu.Lock()
	counts := !b.isCancelled
	if counts {
		b.failure = f
	}
	w.mu.Unlock()
	if counts && f.delay == 0 {
		w.report(err, info)
	}
}

// deny stops the worker, whose credential may not read a stream.
func (w *worker) deny(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.denial = err
	w.stop()
}

// finish ends a batch, and passes its slot on. The caller must run the result unless it is nil.
func (w *worker) finish(b *batch) (next *batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, member := range b.members() {
		if w.slots.strays[member.Stream] == member {
			delete(w.slots.strays, member.Stream)
			w.endAt = min(w.endAt, w.now()) // The next request asks for the free slot.
		}
		w.end(member)
	}
	elapsed := w.now() - b.since
	if b.failure.text != "" {
		elapsed = consumerBeat
	}
	w.pace.record(b.next-b.Index, elapsed)
	now := w.now()
	next = w.takeNext(now)
	w.dispatch(now)
	if len(w.queue) == 0 {
		w.changed.Request()
	}
	return next
}

// abandon ends a cancelled batch whose call has outlasted its grace period.
func (w *worker) abandon(b *batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, member := range b.members() {
		if !member.hasEnded && w.policy.awaitsStrays && w.slots.strays[member.Stream] == nil {
			w.slots.strays[member.Stream] = member
		}
		w.end(member)
	}
	w.changed.Request()
}
