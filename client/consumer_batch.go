package client

// The functions in this file run on the goroutine of a batch, without consumer.mu. They reach the state of the worker
// only through consumer_results.go and consumer_join.go.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"time"
)

var errHandlerTimeout = fmt.Errorf("the handler timed out; speed it up, or raise Timeout (%w)", context.DeadlineExceeded)

// batch is the work on one lease.
type batch struct {
	grant
	run       func() // calls runBatch
	interrupt context.CancelCauseFunc
	batchState
}

// runSlot runs a batch, and then each one that inherits its slot. A new goroutine for each would have to grow its stack
// again, which takes as long as decoding a message.
func (w *worker) runSlot(b *batch) {
	defer func() {
		if b == nil {
			return
		}
		if next := w.finish(b); next != nil { // The handler has called runtime.Goexit.
			w.start(next)
		}
	}()
	for b != nil {
		b.run()
		b = w.finish(b)
	}
}

// runBatch calls the handler for the messages of a batch, in order.
func (w *worker) runBatch(ctx context.Context, b *batch) {
	if !w.awaitStray(ctx, b) {
		return
	}
	messages := b.messages
	if b.Offset != "" {
		messages = w.read(ctx, b)
	}
	end, isFinishing := min(b.Index+uint64(len(messages)), b.NextIndex), false
	for index := b.Index; w.advance(b, index, end); {
		if !isFinishing && w.mustYield(b) {
			if !w.policy.finishesAppends || index == b.Index {
				return
			}
			end, isFinishing = w.endOfAppend(ctx, b.Stream, index, end), true
			continue
		}
		count := min(end-index, uint64(w.callSize))
		if count > 1 {
			count = w.suspects.limit(b.KeyPrefix, index, count)
		}
		joined := w.join(b, count)
		err := w.call(ctx, b, index, messages[index-b.Index:][:count], joined)
		if err == nil {
			index += count
			continue
		}
		choseDelay := errors.As(err, new(*RetryAfterError))
		if len(joined) > 0 { // A chosen delay can also be meant for only one of the streams.
			w.suspects.narrow(b.KeyPrefix, index, count, count)
			w.split(b)
			if !choseDelay && ctx.Err() == nil {
				w.report(fmt.Errorf("messages of %s and %d other streams: %w", b.Stream, len(joined), err), nil)
			}
			continue
		}
		if w.callSize > 1 && !choseDelay && ctx.Err() == nil {
			w.suspects.narrow(b.KeyPrefix, index, count, narrowedSize(count, err))
		}
		if count == 1 || choseDelay || ctx.Err() != nil {
			w.fail(b, err, new(b.infoAt(index)))
			return
		}
		// This failure identifies no message, so it counts no attempt.
		w.report(fmt.Errorf("messages %d to %d of %s: %w", index, index+count-1, b.Stream, err), nil)
	}
}

// call passes one or more messages to the handler. It abandons a call that outlasts its timeout by the grace period.
func (w *worker) call(ctx context.Context, b *batch, index uint64, messages [][]byte, joined []*batch) error {
	if index == b.Index && b.Attempt > 1 {
		ctx = WithCounts(ctx, b.Attempt, b.Crashes)
	}
	infos := make([]MessageInfo, len(messages))
	for i := range infos {
		infos[i] = b.infoAt(index + uint64(i))
	}
	messages = slices.Clip(messages) // An append must not overwrite the messages of other batches.
	for _, other := range joined {
		messages = append(messages, other.messages...)
		for i := range other.messages {
			infos = append(infos, other.infoAt(other.Index+uint64(i)))
		}
	}
	if w.options.Timeout == 0 {
		return w.handle(ctx, messages, infos)
	}
	limited, cancel := context.WithTimeoutCause(ctx, w.options.Timeout, errHandlerTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- w.handle(limited, messages, infos) }()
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

// narrowedSize returns the size of the calls that search the messages of a failed call.
func narrowedSize(count uint64, err error) uint64 {
	if errors.Is(err, errHandlerTimeout) {
		return 1 // Each halving would cost another timeout, and leave another hung call.
	}
	return (count + 1) / 2
}

func (g *grant) infoAt(index uint64) MessageInfo {
	info := MessageInfo{
		Stream: g.Stream, Index: index, Key: g.KeyPrefix + strconv.FormatUint(index, 10), UpToDate: g.UpToDate && index == g.NextIndex-1,
	}
	if later := sort.Search(len(g.Times), func(i int) bool { return uint64(g.Times[i][0]) > index }); later > 0 {
		info.AppendedAt = time.UnixMilli(g.Times[later-1][1])
	}
	return info
}
