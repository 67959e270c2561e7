package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	defaultLease = 10 * time.Second
	// heartbeatIntervalMax is shorter than a lease needs, because a heartbeat also detects that the stream was closed.
	heartbeatIntervalMax = time.Second
	backlogBytesMax      = 1 << 20 // Write waits while this much data is not stored.
	// farewellTimeout limits the requests after the end of a writer.
	farewellTimeout = 3 * time.Second
)

// NoLease is the WriterOptions.Lease for a stream that outlives its writer.
const NoLease time.Duration = -1

var errWriterEnded = fmt.Errorf("the writer has ended; write before Close, Fail or Release: %w", ErrClosed)

// failure closes the stream of a writer that has not finished.
var failure = AppendOptions{Close: true, CloseReason: ClosedByLease}

// WriterOptions configures a Writer.
type WriterOptions struct {
	// Create describes the stream. The default content type is application/json.
	Create CreateOptions
	// Existing opens a stream that already exists, regardless of its properties. The credential then needs no
	// permission to create streams, and all fields of Create except ContentType are ignored.
	Existing bool
	// Lease is how long the server waits for a silent writer before it closes the stream, in whole seconds. Raise
	// it if the process can pause for longer. The default is 10 s. Servers other than Mainstem need NoLease.
	Lease time.Duration
	// Will is appended as the last message if the writer dies or fails. Choose a value that your readers treat as
	// an error. Without a will, they receive ErrWriterFailed instead. For a non-JSON stream, it must be a string
	// of printable ASCII.
	Will any
	// Retry, if not nil, is called when the client has given up on a request with ErrUnavailable. If it returns
	// true, the writer retries immediately, so the function must do its own backoff. It can be called
	// concurrently.
	Retry func(err error) bool
}

// Writer appends messages to one stream, exactly once and in order. Messages that you write while a request is in
// flight are batched into the next append. A Writer is safe for concurrent use.
//
// A writer with a lease sends at least one heartbeat per second while it is idle or its upload is slow. Heartbeats
// count towards the node's request rate limit. The lease is not a lock: a second writer on the same stream does
// not stop the first.
//
// End a writer with Close, Fail or Release. Only the first of these calls takes effect, so you can defer Fail and
// call Close on success.
type Writer struct {
	ctx    context.Context // of the writer's goroutine, which outlives the calls of its methods
	cancel context.CancelCauseFunc
	wake   chan struct{} // has a value after a change of queue or ending
	done   chan struct{} // is closed when the goroutine has ended
	sender               // only the goroutine changes it

	appending sync.Mutex // orders the calls of Append, and guards appender
	appender  Producer   // Each call has a new epoch, so a failed call cannot be taken for the next one.

	mu         sync.Mutex // guards the fields below
	changed    *sync.Cond // of stored and result
	queue      [][]byte   // messages that are not stored yet
	ids        []string   // the escaped ID of each message in queue, or ""
	queueBytes int
	stored     int  // number of messages
	tail       Info // after the last stored message
	ending     ending
	last       AppendOptions // of the append that closes the stream
	hasEnded   bool
	result     error
}

// ending is what a writer does after its last message.
type ending int

const (
	notEnding ending = iota
	closing
	releasing
)

// NewWriter creates a stream, unless it exists with the same properties, and starts a lease.
//
// If ctx ends while the writer is open, the writer discards its queued messages, and closes the stream with the
// will and the reason ClosedByLease. With NoLease, it leaves the stream open. So if an HTTP handler starts an
// answer that should continue after the user disconnects, pass context.WithoutCancel of the request's context.
func (c *Client) NewWriter(ctx context.Context, name string, options WriterOptions) (*Writer, error) {
	s, err := c.openSender(ctx, name, options)
	if err != nil {
		return nil, err
	}
	w := &Writer{sender: s, wake: make(chan struct{}, 1), done: make(chan struct{}), appender: sharedProducer()}
	w.ctx, w.cancel = c.writers.bind(ctx)
	w.changed = sync.NewCond(&w.mu)
	if !c.writers.start(w.run) {
		w.run() // It closes the stream with the will.
		return nil, ErrClientClosed
	}
	return w, nil
}

// Context returns a context that is cancelled when the writer ends. Pass it to whatever produces the messages,
// such as a model call. Its context.Cause matches ErrClosed if another client closed the stream, which is how a
// user stops an answer, and also after a successful Close, Fail or Release.
func (w *Writer) Context() context.Context { return w.ctx }

// Write encodes a message as JSON and queues it. For a non-JSON stream, pass a string or a []byte, which is stored
// unchanged. Write blocks only while 1 MiB is already waiting to be stored.
//
// A nil error does not mean that the message is stored, and an error can stem from an earlier message. Call Flush
// or Close to find out whether all messages are stored.
func (w *Writer) Write(message any) error { return w.write("", message) }

// WriteWithID is like Write, but the stream drops the message if it has already seen the ID; see AppendOptions.ID.
// Messages are still batched and stay in order, and each is deduplicated individually. A duplicate counts as
// stored. To find out whether a message was a duplicate, use Append.
func (w *Writer) WriteWithID(id string, message any) error {
	if id == "" || len(id) > idBytesMax {
		return fmt.Errorf("the message ID has %d bytes; use 1 to %d: %w", len(id), idBytesMax, ErrInvalid)
	}
	return w.write(escapeID(id), message)
}

func (w *Writer) write(id string, message any) error {
	text, err := w.encode(message)
	if err != nil || len(text) == 0 {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.queueBytes >= backlogBytesMax && !w.hasEnded {
		w.changed.Wait()
	}
	if w.ctx.Err() != nil {
		return context.Cause(w.ctx)
	}
	if w.ending != notEnding {
		return errWriterEnded
	}
	w.enqueue(id, text)
	return nil
}

// Flush waits until all messages written so far are stored. The result's Name, Next, NextIndex and Closed describe
// the stream after the last append.
func (w *Writer) Flush() (Info, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for written := w.stored + len(w.queue); w.stored < written; w.changed.Wait() {
		if w.hasEnded {
			return Info{}, w.result
		}
	}
	return w.tail, nil
}

// Append flushes the queued messages, and then stores data as one append, exactly once. Use it when you need
// options, such as a condition or a checkpoint. The content type defaults to the writer's. To close the stream,
// use Close.
//
// If this append fails, the writer stays usable. The error matches ErrOutcomeUnknown if the server may have stored
// the data.
func (w *Writer) Append(data []byte, options AppendOptions) (Info, error) {
	if options.Close {
		return Info{}, errors.New("Writer.Append cannot close the stream; use Writer.Close")
	}
	if _, err := w.Flush(); err != nil {
		return Info{}, err
	}
	w.appending.Lock()
	defer w.appending.Unlock()
	options.ContentType = cmp.Or(options.ContentType, w.contentType)
	send := func(p *Producer, temporary *temporaryProducer) (Info, error) {
		options.Producer = p
		r := w.request(options.header(), nil)
		r.body, r.isAppend, r.temporary = data, true, temporary
		return w.send(w.ctx, r)
	}
	var tail Info
	var err error
	switch {
	case options.Producer != nil || options.ID != "":
		tail, err = send(options.Producer, nil)
		if unknown, ok := errors.AsType[*unknownOutcomeError](err); ok {
			err = &unknownOutcomeError{cause: unknown.cause, hasProducer: true}
		}
	case w.retry == nil:
		tail, err = w.client.producers.use(options, func(p *temporaryProducer) (Info, error) { return send(&p.Producer, p) })
	default: // The retries can outlast a temporary producer.
		tail, err = send(&w.appender, nil)
		if isFenced(err) && !errors.Is(err, ErrOutcomeUnknown) { // Another writer has chosen the same ID.
			w.appender = Producer{ID: rand.Text()}
			tail, err = send(&w.appender, nil)
		}
		w.appender.Epoch++
		if unknown, ok := errors.AsType[*unknownOutcomeError](err); ok {
			err = &unknownOutcomeError{cause: unknown.cause}
		}
	}
	if errors.Is(err, ErrOutcomeUnknown) {
		return Info{}, err
	}
	if err != nil && w.ctx.Err() == nil {
		err = w.explainClosed(w.ctx, err)
	}
	if err == nil {
		w.markStored(0, tail)
	}
	return tail, err
}

// Close flushes the queued messages and closes the stream.
func (w *Writer) Close() error { return w.CloseWithLabels("") }

// CloseWithLabels is like Close, but also changes labels, atomically with the close.
func (w *Writer) CloseWithLabels(change Labels) error {
	return w.end(closing, AppendOptions{Close: true, Labels: change})
}

// Fail flushes the queued messages, appends the will, and closes the stream with the reason ClosedByLease. Readers
// and listings see the failure at once, instead of after the lease has expired.
func (w *Writer) Fail() error { return w.end(closing, failure, w.will...) }

// Release flushes the queued messages and releases the lease. The stream stays open for another writer.
func (w *Writer) Release() error { return w.end(releasing, AppendOptions{}) }

func (w *Writer) end(how ending, last AppendOptions, messages ...[]byte) error {
	w.mu.Lock()
	if w.ending == notEnding && !w.hasEnded {
		w.ending, w.last = how, last
		w.enqueue("", messages...)
	}
	w.mu.Unlock()
	<-w.done
	return w.result
}

// enqueue adds messages and wakes the goroutine. The caller holds mu.
func (w *Writer) enqueue(id string, messages ...[]byte) {
	for _, text := range messages {
		w.queue, w.queueBytes = append(w.queue, text), w.queueBytes+len(id)+len(text)
		w.ids = append(w.ids, id)
	}
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *Writer) run() {
	defer close(w.done)
	err := w.explainClosed(w.ctx, w.sendAll())
	isAbandoned := err != nil && w.ctx.Err() != nil || errors.Is(err, ErrInvalid)
	w.cancel(cmp.Or(err, errWriterEnded))
	if isAbandoned && w.lease != nil { // The stream is intact, and its readers need not wait for the lease.
		w.sendWill(w.ctx)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hasEnded, w.result = true, err
	w.changed.Broadcast()
}

// sendAll takes one step at a time until the writer ends, so a heartbeat never follows the end of the lease.
func (w *Writer) sendAll() error {
	for {
		w.mu.Lock()
		waiting, ids, how, last := w.queue, w.ids, w.ending, w.last
		w.mu.Unlock()
		switch {
		case len(waiting) > 0 || how == closing:
			count, tail, err := w.sendMessages(w.ctx, waiting, ids, last)
			if err != nil {
				return err
			}
			w.markStored(count, tail)
			if how == closing && count == len(waiting) && !startsWithID(ids) {
				return nil
			}
		case how == releasing:
			return w.sendRelease(w.ctx)
		default:
			if err := w.idle(); err != nil {
				return err
			}
		}
	}
}

// idle waits for a call of a method, or sends a heartbeat if none comes in time.
func (w *Writer) idle() error {
	var heartbeat <-chan time.Time
	if w.lease != nil {
		heartbeat = time.After(w.heartbeatInterval)
	}
	select {
	case <-w.wake:
		return nil
	case <-w.ctx.Done():
		return context.Cause(w.ctx)
	case <-heartbeat:
		return w.sendHeartbeat(w.ctx)
	}
}

func (w *Writer) markStored(count int, tail Info) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, text := range w.queue[:count] {
		w.queueBytes -= len(w.ids[i]) + len(text)
	}
	w.ids = w.ids[count:]
	clear(w.queue[:count])
	w.queue, w.stored, w.tail = w.queue[count:], w.stored+count, tail
	w.changed.Broadcast()
}

// encode returns a message in the form in which the stream stores it. The result shares no memory with the message.
func (s *sender) encode(message any) ([]byte, error) {
	if !isJSON(s.contentType) {
		switch data := message.(type) {
		case string:
			return []byte(data), nil
		case []byte:
			return bytes.Clone(data), nil
		}
		return nil, fmt.Errorf("a message for the content type %s is a %T; use a string or a []byte", s.contentType, message)
	}
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if err := e.Encode(message); err != nil {
		return nil, fmt.Errorf("encode the message: %w", err)
	}
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), nil
}
