package live

import (
	"context"
	"time"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// Conn is an SSE connection (§5.8). step reads and sends the next chunk and never waits for the
// stream. Two callers use it:
//
//   - Serve, on the goroutine of the request. It waits for changes between the steps.
//   - the fan-out, after the client has caught up. It waits for the changes of all connections.
type Conn struct {
	reader
	stream    follower
	writer    eventWriter
	chunk     stream.Chunk // the last chunk; it has a body only until it is sent
	unsent    bool         // chunk must still be sent
	encoding  dataEncoding
	utf8      bool   // events must not end within a UTF-8 character
	cursor    uint64 // never decreases
	keepAlive keepAlive
	heldUntil time.Time // until when an incomplete character is held back; zero if there is none

	isLarge     bool // the last chunk has more than largeChunkBytes
	defersLarge bool // the connection is in the fan-out, and holds no slot of its client
}

// largeChunkBytes is the size above which a write takes many times as long as that of a message.
const largeChunkBytes = 64 << 10

// step reads and sends at most one chunk; see stepper. A step that has failed to read keeps the position of the
// client, so it can be repeated.
func (c *Conn) step(ctx context.Context, now time.Time) (until time.Time, err error) {
	for {
		until, err = c.tryStep(ctx, now)
		if !c.stream.mayLoad || !c.stream.memory.AwaitWanted(ctx, err) {
			return until, err
		}
		// After its timeout, the client would connect again, and wait at the end of the queue.
		now = c.readers.cfg.Now()
		if err = c.check(now); err != nil && err != timeout {
			return until, err
		}
	}
}

func (c *Conn) tryStep(ctx context.Context, now time.Time) (until time.Time, err error) {
	if !c.unsent {
		if err := c.readNext(ctx, now); err != nil {
			return until, err
		}
	}
	if c.mustDefer() {
		return until, nil
	}
	if c.unsent {
		caughtUp, err := c.send(ctx, now)
		if err != nil || !caughtUp {
			return until, err
		}
	}
	if !now.Before(c.keepAlive.due) && !c.writer.isBlocked() {
		if err := c.writer.write(c.keepAlive.take(now, c.readers.cfg.SSEKeepAlive)); err != nil {
			c.stream.memory.GiveUp()
			return until, err
		}
	}
	until = c.stream.renewal.Limit(c.keepAlive.due)
	if !c.heldUntil.IsZero() {
		until = earlier(until, c.heldUntil)
	}
	return until, nil
}

// mustDefer reports whether the next step needs a slot of the client. A large chunk is often followed by another one, so
// this includes the next read.
func (c *Conn) mustDefer() bool { return c.isLarge && c.defersLarge && !c.stream.mayLoad }

func (c *Conn) readNext(ctx context.Context, now time.Time) error {
	c.stream.renewal.RenewIfDue(c.stream.name, now)
	wasMissing := c.chunk.Next.IsZero()
	if err := c.stream.advance(ctx, &c.chunk, c.readers.EventChunkBytes()); err != nil {
		return err
	}
	if wasMissing && !c.chunk.Next.IsZero() {
		if err := c.adoptContentType(c.chunk.ContentType); err != nil {
			return err
		}
	}
	c.unsent = c.chunk.Next != c.chunk.From || c.chunk.Len() > 0 || c.chunk.EndOfStream()
	c.isLarge = c.chunk.Len() > largeChunkBytes
	if !c.unsent {
		c.changedAt = time.Time{}
	}
	return nil
}

// adoptContentType selects the encoding for a stream that was created after the response had begun. Only a
// header can announce base64, so the client of a binary stream must connect again.
func (c *Conn) adoptContentType(t stream.ContentType) error {
	if c.encoding = encodingOf(t); c.encoding == base64Line {
		return binaryCreated
	}
	c.utf8 = c.encoding == textLines && isUTF8(t)
	return nil
}

// send sends the unsent chunk. It reports whether the client has caught up with the stream.
func (c *Conn) send(ctx context.Context, now time.Time) (caughtUp bool, err error) {
	hold := false
	if err = c.limitLines(ctx); err == nil && c.utf8 && splitsCharacter(c.chunk.Body) {
		hold, err = c.completeCharacter(ctx, now)
	}
	var events eventText
	if !hold && err == nil {
		events, err = c.encodeAndHold()
	}
	if hold || err != nil {
		c.discardBody()
		c.stream.memory.Release()
		c.chunk.Next = c.chunk.From // to read it again, together with the following data
		return hold, err
	}
	c.heldUntil = time.Time{}
	c.discardBody() // before the write, during which only the events count for the limit
	if err = c.writer.write(events); err != nil {
		c.stream.memory.GiveUp() // A part of the events can have left, so the step must not run again.
	}
	c.readers.metrics.delivered(c.changedAt)
	c.changedAt = time.Time{}
	switch {
	case err != nil:
		return false, err
	case c.chunk.EndOfStream():
		return false, streamClosed
	}
	return c.chunk.UpToDate(), nil
}

// encodeAndHold returns the events of the chunk. Large ones claim their memory while the step can still run again.
func (c *Conn) encodeAndHold() (eventText, error) {
	events, err := c.encode(&c.chunk)
	if err == nil && len(events.text) > admit.UnclaimedBytesMax && !events.holdIn(c.stream.memory) {
		return eventText{}, problem.ResponseMemory
	}
	return events, err
}

// discardBody releases the body of the chunk, so that an idle connection does not hold it.
func (c *Conn) discardBody() {
	c.unsent = false
	c.chunk.Body, c.chunk.RowEnds, c.chunk.Memo, c.chunk.Release = nil, nil, nil, nil
}

// limitLines reads a shorter chunk if the encoding of its lines makes the event too large.
func (c *Conn) limitLines(ctx context.Context) error {
	size := c.chunk.Len()
	if c.encoding == base64Line || size <= eventLinesMax || size > eventDataMax { // The last is a single append.
		return nil
	}
	if eventsLenMax(c.encoding, &c.chunk) <= eventBytesMax+eventsFrameMax {
		return nil
	}
	shorter, err := c.stream.readAt(ctx, c.chunk.From, eventLinesMax)
	if err == nil {
		c.chunk = shorter
	}
	return err
}
