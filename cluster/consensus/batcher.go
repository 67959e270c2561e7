package consensus

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"mainstem/cluster/peer"
	"mainstem/internal/tasks"
	"mainstem/stream"
)

// queueMax limits the batches that wait to be sent. Several batches wait only if they are full or
// contain a large command.
const queueMax = 5

// batcher combines envelopes that arrive at about the same time into batches. A follower combines
// commands before it forwards them, and the leader combines the envelopes of all nodes into log
// entries.
//
// A batch is sent at once if none is in flight. Otherwise it waits until it is at least as large as
// all batches in flight. So batches become larger with the load.
type batcher struct {
	limits batchLimits
	sender batchSender
	loops  *tasks.Group
	traced bool // commands may belong to traces

	mu               sync.Mutex    // guards the fields below
	queue            []*batch      // only the last one accepts envelopes
	room             chan struct{} // closed when a batch leaves the queue
	waiting          int           // callers that wait for room
	dismissals       int           // calls of dismissWaiting
	inFlight         int           // number of batches
	inFlightBytes    int
	inFlightCommands int
	starting         bool // the first batch is about to be sent, but still accepts envelopes
	wasContended     bool // several callers used the batcher when the last batch ended
	delay            commitDelay
	closed           bool
	idle             chan struct{} // closed when the batcher is closed and all batches are finished
}

type batchLimits struct{ bytes, commands, envelopes int }

// batchSender processes the batches of a batcher.
type batchSender interface {
	// send processes a batch and finishes it. It can leave the rest to another goroutine; the batch stays in flight until
	// it is finished.
	send(b *batch)
	// inFlightMax returns the number of batches that may be in flight.
	inFlightMax() int
	// expectsMore reports whether a short delay may increase a batch.
	expectsMore() bool
}

// batch is a group of envelopes that are sent together. Each envelope has its own results.
type batch struct {
	envelopes [][]byte
	first     [1][]byte // the memory of envelopes for a single writer
	bytes     int
	commands  int
	paced     int                 // commands that are paced appends; see paceTable
	arrivals  []arrival           // of its commands, if any can be paced
	inGap     bool                // the delay is that for paced appends
	opened    time.Time           // when the first envelope was added
	traced    []trace.SpanContext // see trace.go
	timing    timing              // only of batches of the proposer

	done    chan struct{} // closed by finish
	results batchResults  // set by finish
	err     error         // set by fail
}

// batchResults returns the results of the envelope at position i of a batch.
type batchResults interface {
	result(i int) ([]stream.Result, error)
}

func (b *batch) isPaced() bool { return b.paced == b.commands }

func (b *batch) finish(r batchResults) {
	b.results = r
	close(b.done)
}

// fail finishes the batch with an error.
func (b *batch) fail(err error) {
	b.err = err
	close(b.done)
}

// endsBefore waits until the batch is finished or ctx ends, and reports whether the batch is finished.
func (b *batch) endsBefore(ctx context.Context) bool {
	if ctx.Done() == nil { // A receive costs less than a select.
		<-b.done
		return true
	}
	select {
	case <-b.done:
		return true
	case <-ctx.Done():
	}
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// endsBeforeTime is endsBefore for a deadline. It needs no timer for a finished batch.
func (b *batch) endsBeforeTime(deadline time.Time) bool {
	if tasks.IsClosed(b.done) {
		return true
	}
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	return b.endsBefore(ctx)
}

// wait waits for the results of the envelope at position i.
func (b *batch) wait(i int) ([]stream.Result, error) {
	<-b.done
	if b.err != nil {
		return nil, b.err
	}
	return b.results.result(i)
}

// addTrace adds the trace of a command to the batch. The caller holds the lock of the batcher.
func (b *batch) addTrace(ctx context.Context) {
	if sc := trace.SpanContextFromContext(ctx); sc.IsSampled() && len(b.traced) < tracedMax {
		b.traced = append(b.traced, sc)
	}
}

func newBatcher(limits batchLimits, sender batchSender, loops *tasks.Group) *batcher {
	return &batcher{limits: limits, sender: sender, loops: loops, room: make(chan struct{}), idle: make(chan struct{})}
}

// add adds an envelope to a batch. If the queue is full, it waits until ctx ends. It returns the
// batch and the position of the envelope. After an error, the envelope was not added. The batcher
// keeps the envelope.
//
// If ctx cannot end and the batch is due, add sends the batch itself. This saves two goroutine switches.
func (q *batcher) add(ctx context.Context, envelope []byte, commands int) (*batch, int, error) {
	return q.addBefore(ctx, time.Time{}, commands, envelope)
}

// addBefore is add with a deadline for the wait for room. Unlike that of a context, it needs no timer while there is room.
// Zero means no deadline. All envelopes join the same batch, and the position is that of the first one.
func (q *batcher) addBefore(ctx context.Context, deadline time.Time, commands int, envelopes ...[]byte) (*batch, int, error) {
	bytes := 0
	for _, envelope := range envelopes {
		bytes += len(envelope)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for dismissals := q.dismissals; ; {
		if q.closed {
			return nil, 0, ErrClosing
		}
		if q.dismissals != dismissals {
			return nil, 0, ErrBusy
		}
		if b := q.batchFor(bytes, commands, len(envelopes)); b != nil {
			position := len(b.envelopes)
			b.envelopes = append(b.envelopes, envelopes...)
			b.bytes += bytes
			b.commands += commands
			if q.traced {
				b.addTrace(ctx)
			}
			if q.sender.expectsMore() {
				for _, envelope := range envelopes {
					q.delay.classify(b, envelope)
				}
			}
			q.delay.notify(q.fill)
			if ctx.Done() == nil && b == q.queue[0] && q.due() && q.loops.Enter() {
				q.runHere()
				q.loops.Leave()
			} else {
				q.start()
			}
			return b, position, nil
		}
		if err := q.waitForRoom(ctx, deadline); err != nil {
			return nil, 0, err
		}
	}
}

// batchFor returns the batch that accepts some envelopes, or nil if the queue is full. Envelopes
// above the limits get a batch of their own. The caller holds mu.
func (q *batcher) batchFor(bytes, commands, envelopes int) *batch {
	if n := len(q.queue); n > 0 {
		last := q.queue[n-1]
		if last.bytes+bytes <= q.limits.bytes && last.commands+commands <= q.limits.commands &&
			len(last.envelopes)+envelopes <= q.limits.envelopes {
			return last
		}
		if n == queueMax {
			return nil
		}
	}
	b := &batch{opened: time.Now(), done: make(chan struct{})}
	b.envelopes = b.first[:0]
	q.queue = append(q.queue, b)
	return b
}

// waitForRoom waits until a batch leaves the queue. The caller holds mu.
func (q *batcher) waitForRoom(ctx context.Context, deadline time.Time) error {
	if q.waiting >= waitersMax {
		return ErrBusy
	}
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, deadline, errQueuedTooLong)
		defer cancel()
	}
	room := q.room
	q.waiting++
	q.mu.Unlock()
	defer func() {
		q.mu.Lock()
		q.waiting--
	}()
	select {
	case <-room:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for a batch: %w", context.Cause(ctx))
	}
}

// dismissWaiting fails the callers that wait for room. They have no deadline yet, so each of them could otherwise wait
// for the deadlines of many batches.
func (q *batcher) dismissWaiting() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dismissals++
	close(q.room)
	q.room = make(chan struct{})
}

// start sends the first batch, if it is due. The caller holds mu.
func (q *batcher) start() {
	if !q.due() {
		return
	}
	q.inFlight++
	q.starting = true
	if !q.loops.Go(q.run) {
		q.inFlight--
		q.starting = false
		for len(q.queue) > 0 {
			q.take().fail(peer.NoEffect(ErrClosing))
		}
	}
}

// runHere sends the first batch on the goroutine of the caller. The caller holds mu, and runHere releases it in the
// meantime.
func (q *batcher) runHere() {
	q.inFlight++
	q.starting = true
	q.mu.Unlock()
	defer func() {
		// A panic on a new goroutine ends the process. An HTTP handler would recover from the original one, and the
		// unfinished batch would then block all later ones.
		if p := recover(); p != nil {
			go panic(fmt.Sprintf("%v\n%s", p, debug.Stack()))
		}
		q.mu.Lock()
	}()
	q.run()
}

// due reports whether the first batch should be sent now. The caller holds mu.
func (q *batcher) due() bool {
	switch {
	case q.starting || len(q.queue) == 0:
		return false
	case q.inFlight == 0:
		return true
	}
	return q.inFlight < q.sender.inFlightMax() && (len(q.queue) > 1 || q.queue[0].bytes >= q.inFlightBytes)
}

// run sends the first batch.
func (q *batcher) run() {
	q.mu.Lock()
	if q.sender.expectsMore() {
		if q.wasContended {
			q.mu.Unlock()
			runtime.Gosched() // callers that are about to add an envelope run first
			q.mu.Lock()
		}
		q.delay.wait(&q.mu, q.queue[0], q.fill, q.inFlightCommands)
	}
	b := q.take()
	q.starting = false
	q.inFlightBytes += b.bytes
	q.inFlightCommands += b.commands
	q.start()
	q.mu.Unlock()

	q.sender.send(b)
	if tasks.IsClosed(b.done) {
		q.finished(b)
		return
	}
	go func() {
		<-b.done
		q.finished(b)
	}()
}

// finished removes a batch from those in flight, and sends the next one.
func (q *batcher) finished(b *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight--
	q.wasContended = len(b.envelopes) > 1 || q.inFlight > 0 || len(q.queue) > 0
	q.delay.finished(b, q.queue)
	q.inFlightBytes -= b.bytes
	q.inFlightCommands -= b.commands
	q.start()
	q.checkIdle()
}

// fill returns the number of commands in the first batch, and whether it should be sent now. The
// caller holds mu.
func (q *batcher) fill() (commands int, complete bool) {
	b := q.queue[0]
	return b.commands, len(q.queue) > 1 || b.bytes >= q.limits.bytes || q.closed || b.inGap && !b.isPaced()
}

// take removes the first batch from the queue. The caller holds mu.
func (q *batcher) take() *batch {
	b := q.queue[0]
	q.queue = slices.Delete(q.queue, 0, 1)
	if q.waiting > 0 {
		close(q.room)
		q.room = make(chan struct{})
	}
	return b
}

// queued reports whether a batch waits to be sent.
func (q *batcher) queued() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queue) > 0
}

// close rejects new envelopes. The returned channel is closed when all batches are finished. close
// can be called repeatedly.
func (q *batcher) close() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.closed = true
		q.delay.notify(q.fill)
		close(q.room) // callers that wait for room return
		q.room = make(chan struct{})
		q.checkIdle()
	}
	return q.idle
}

func (q *batcher) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
}

// checkIdle closes idle if the batcher is closed and all batches are finished. The caller holds mu.
func (q *batcher) checkIdle() {
	if !q.closed || q.inFlight > 0 || len(q.queue) > 0 {
		return
	}
	select {
	case <-q.idle:
	default:
		close(q.idle)
	}
}
