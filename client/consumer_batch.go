package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"mainstem/internal/tasks"
)

var errHandlerTimeout = fmt.Errorf("the handler timed out; speed it up, or raise Timeout (%w)", context.DeadlineExceeded)

// batch calls the handler for the messages of one lease, in order. The methods in this file take consumer.mu as needed.
type batch struct {
	grant
	worker    *worker
	start     func()
	interrupt context.CancelCauseFunc

	// consumer.mu guards these fields.
	next                             uint64        // index of the first message that is not done
	failure                          callFailure   // of that message
	since                            time.Duration // when the batch was queued, or started
	hasEnded, isCancelled, isRevoked bool
	isSkipped                        bool
}

func (b *batch) run(ctx context.Context) {
	defer b.finish()
	w, messages := b.worker, b.messages
	if !b.awaitStray(ctx) {
		return
	}
	if b.Offset != "" {
		messages = b.read(ctx)
	}
	end, isFinishing := min(b.Index+uint64(len(messages)), b.NextIndex), false
	for index := b.Index; b.advance(index, end); {
		if !isFinishing && b.mustYield() {
			if !w.policy.finishesAppends || index == b.Index {
				return
			}
			end, isFinishing = b.endOfAppend(ctx, index, end), true
			continue
		}
		count := min(end-index, uint64(w.callSize))
		if count > 1 {
			count = w.suspects.limit(b.KeyPrefix, index, count)
		}
		switch err := b.call(ctx, index, messages[index-b.Index:][:count]); {
		case err == nil:
			index += count
		case count == 1, ctx.Err() != nil, errors.As(err, new(*RetryAfterError)):
			b.fail(err, new(b.infoAt(index)))
			return
		default: // This failure identifies no message, so it only shrinks the next calls.
			w.report(fmt.Errorf("messages %d to %d of %s: %w", index, index+count-1, b.Stream, err), nil)
			size := (count + 1) / 2
			if errors.Is(err, errHandlerTimeout) {
				size = 1 // Each halving would cost another timeout, and leave another hung call.
			}
			w.suspects.narrow(b.KeyPrefix, index, count, size)
		}
	}
}

// awaitStray waits until no earlier call for the stream runs. It reports false if the batch must end first.
func (b *batch) awaitStray(ctx context.Context) bool {
	for w := b.worker; ; {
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
func (b *batch) advance(index, end uint64) bool {
	w := b.worker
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
	if index == end {
		return false
	}
	for ; !b.isCancelled && now >= min(w.leaseEnd, min(w.unconfirmedAt, w.progressAt)+consumerBeat); now = w.now() {
		w.answered.Wait()
	}
	return !b.isCancelled && !w.isPaused // During a pause, a batch does not even finish its append.
}

// mustYield reports whether the batch must end early: for a stop, a pause, a waiting stream, or other workers.
func (b *batch) mustYield() bool {
	w := b.worker
	w.mu.Lock()
	defer w.mu.Unlock()
	age, hasBacklog := w.now()-b.since, w.hasMore || len(w.queue) > 0
	return w.isWindingDown() || b.next > b.Index && (hasBacklog && age > consumerBeat || age > w.policy.turn)
}

func (b *batch) infoAt(index uint64) MessageInfo {
	return MessageInfo{b.Stream, index, b.KeyPrefix + strconv.FormatUint(index, 10), b.UpToDate && index == b.NextIndex-1}
}

func (b *batch) call(ctx context.Context, index uint64, messages [][]byte) error {
	if index == b.Index && b.Attempt > 1 {
		ctx = WithCounts(ctx, b.Attempt, b.Crashes)
	}
	if len(messages) > 1 {
		return b.callWithSeveral(ctx, index, messages)
	}
	w, message, info := b.worker, messages[0], b.infoAt(index)
	if w.options.Timeout == 0 {
		return w.handle(ctx, message, info)
	}
	limited, cancel := context.WithTimeoutCause(ctx, w.options.Timeout, errHandlerTimeout)
	defer cancel()
	stop := context.AfterFunc(limited, func() { b.fail(errHandlerTimeout, new(info)) }) // for a handler that hangs
	err := w.handle(limited, message, info)
	stop()
	return cmp.Or(context.Cause(limited), err)
}

// callWithSeveral keeps the lease after a timeout, so it abandons a hung call itself.
func (b *batch) callWithSeveral(ctx context.Context, index uint64, messages [][]byte) error {
	w, infos := b.worker, make([]MessageInfo, len(messages))
	for i := range infos {
		infos[i] = b.infoAt(index + uint64(i))
	}
	if w.options.Timeout == 0 {
		return w.handleSeveral(ctx, messages, infos)
	}
	limited, cancel := context.WithTimeoutCause(ctx, w.options.Timeout, errHandlerTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- w.handleSeveral(limited, messages, infos) }()
	select {
	case err := <-done:
		return cmp.Or(context.Cause(limited), err)
	case <-limited.Done():
	}
	select {
	case <-done:
	case <-time.After(graceTime):
	}
	return context.Cause(limited)
}

// fail records and reports the first failure. An error after a cancellation is not the fault of the message.
func (b *batch) fail(err error, info *MessageInfo) {
	w, f := b.worker, failureOf(err)
	isSuspect := info != nil && w.callSize > 1 && !errors.As(err, new(*RetryAfterError))
	w.mu.Lock()
	counts := !b.isCancelled
	if counts {
		b.failure = f
	}
	if counts && isSuspect {
		w.suspects.narrow(b.KeyPrefix, info.Index, 1, 1)
	}
	if counts && errors.Is(err, errHandlerTimeout) {
		b.cancel(err)
	}
	w.mu.Unlock()
	if counts {
		w.report(err, info)
	}
}

// finish ends the batch, and passes its slot on.
func (b *batch) finish() {
	w := b.worker
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.slots.strays[b.Stream] == b {
		delete(w.slots.strays, b.Stream)
		w.endAt = min(w.endAt, w.now()) // The next request asks for the free slot.
	}
	elapsed := w.now() - b.since
	if b.failure.text != "" {
		elapsed = consumerBeat
	}
	w.pace.record(b.next-b.Index, elapsed)
	b.end()
	w.dispatch(w.now())
	if len(w.queue) == 0 {
		w.changed.Request()
	}
}

// abandon ends a batch whose call has outlasted its grace period.
func (b *batch) abandon() {
	w := b.worker
	w.mu.Lock()
	defer w.mu.Unlock()
	if !b.hasEnded && w.policy.awaitsStrays && w.slots.strays[b.Stream] == nil {
		w.slots.strays[b.Stream] = b
	}
	b.end()
	w.changed.Request()
}
