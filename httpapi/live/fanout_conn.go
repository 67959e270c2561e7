package live

import (
	"context"
	"net/http"
	"runtime/debug"
	"time"

	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/httpapi/stall"
	"mainstem/internal/logname"
	"mainstem/stream"
)

// connState is the state of a connection in the fan-out.
type connState uint8

const (
	connIdle connState = iota
	connQueued
	connRunning
	connEnded
	connDeferred // only a result of fanOutConn.serve; the connection stays connRunning
)

// fanOutConn is an SSE connection that the fan-out serves. Only one worker at a time uses it.
type fanOutConn struct {
	*Conn
	async  asyncEventWriter // the writer of Conn
	record request.Record

	waker   *time.Timer // wakes the connection at reader.timerAt
	meter   stall.Meter
	waiting bool  // for the client to receive an event
	closing error // why the connection ends when the last event is sent; nil while it continues

	// guarded by fanOut.mu
	group       *fanOutGroup
	index       int // in group.conns
	state       connState
	runAgain    bool   // woken while running
	seenChanges uint32 // value of group.changes when the connection was last served
	nextQueued  *fanOutConn
	cancelLoad  context.CancelFunc // nil unless the connection may wait
}

func (c *fanOutConn) wake() { c.readers.fanOut.wake(c) }

// serve reads and writes as much as possible without blocking. It returns the next state: connIdle, connQueued to be
// served again soon, connRunning if it must wait, connDeferred if it needs a slot of its client, or connEnded.
// forced, unless nil, ends the connection at once. A panic ends only this connection.
func (c *fanOutConn) serve(ctx context.Context, forced error) (next connState) {
	defer func() {
		if p := recover(); p != nil {
			c.readers.cfg.Log.Error("handler panicked",
				"method", http.MethodGet, "stream", logname.WithoutHashes(string(c.stream.name)), "panic", p, "stack", string(debug.Stack()))
			next = c.disconnect(nil)
		}
	}()
	switch {
	case c.async.isBlocked() && c.async.memory.WasAborted():
		return c.disconnect(problem.ResponseMemory)
	case forced != nil:
		return c.disconnect(forced)
	case c.mustDefer() && !c.async.conn.Closed():
		return connDeferred
	case c.async.conn.Closed() || !c.async.flush():
		return c.disconnect(clientLeft)
	}
	for !c.async.isBlocked() {
		c.waiting = false
		if c.closing != nil {
			return c.disconnect(c.closing)
		}
		var until time.Time
		now := c.readers.cfg.Now()
		err := c.check(now)
		if err == nil {
			until, err = c.step(ctx, now)
		}
		_, isArchived := err.(*stream.ArchivedChunk)
		switch {
		case isArchived || c.async.memory.Lacks(err):
			return connRunning
		case err == nil && c.unsent:
			return connDeferred
		case err != nil && ctx.Err() != nil: // Only fanOut.close ends a load.
			return c.disconnect(draining)
		case err != nil && !endOf(ctx, err).isCleanEnd():
			return c.disconnect(err)
		case err != nil:
			c.closing = err
		case c.async.isBlocked():
		case until.IsZero():
			return connQueued // Other connections are served first.
		default:
			c.wakeAt(c.nextCheck(until))
			return connIdle
		}
	}
	return c.waitForClient()
}

// waitForClient waits until the connection accepts data again. It disconnects a client that has received
// nothing for SlowReaderTimeout.
func (c *fanOutConn) waitForClient() connState {
	now := c.readers.cfg.Now()
	if !c.waiting {
		c.waiting = true
		c.meter.Start(now)
	}
	received, next, ok := c.meter.Check(now, c.async.written)
	c.async.written = 0
	if !ok {
		return c.disconnect(request.ErrSlowClient)
	}
	c.async.memory.BeginTransfer(c)
	c.async.memory.Transferred(received)
	c.wakeAt(now.Add(next))
	return connIdle
}

// Abort implements admit.Transfer. The next call of serve disconnects the client.
func (c *fanOutConn) Abort() { c.wake() }

// wakeAt does nothing if the timer is already set to this time and has not fired yet.
func (c *fanOutConn) wakeAt(at time.Time) {
	now := c.readers.cfg.Now()
	if c.timerAt.Equal(at) && now.Before(at) {
		return
	}
	c.timerAt = at
	if c.waker == nil {
		c.waker = time.AfterFunc(at.Sub(now), c.wake)
		return
	}
	c.waker.Reset(at.Sub(now))
}

// disconnect closes the connection, and records it in the metrics and the request log. cause is nil after a panic.
func (c *fanOutConn) disconnect(cause error) connState {
	if c.waker != nil {
		c.waker.Stop()
	}
	c.async.close()
	if err := c.finishResponse(context.Background(), &c.record, cause); err != nil {
		c.readers.cfg.Log.Error("response aborted", "operation", http.MethodGet, "err", err)
	}
	c.record.Finish(c.async.sent)
	return connEnded
}
