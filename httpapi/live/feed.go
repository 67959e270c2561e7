package live

import (
	"context"
	"net/http"
	"slices"
	"time"

	"mainstem/httpapi/header"
	"mainstem/httpapi/request"
)

var valCacheNoEvents = []string{"no-store, no-transform"}

// Round is what the reader of a folder gets after a change.
type Round struct {
	Events  []byte          // complete events, for which the source has reserved memory; can be empty
	Changed <-chan struct{} // closed after the next change
	Pause   time.Duration   // before the next round
}

// Feed sends the events of a folder. These connections stay in net/http.
type Feed struct {
	reader
	request   *request.Context
	writer    eventWriter
	keepAlive keepAlive

	next     func() (Round, error)
	round    Round         // the last one
	isSent   bool          // round was sent
	isPaused bool          // the reader waits for the end of round.Pause
	never    chan struct{} // replaces the channel of changes during a pause
}

// NewFeed counts a request as the reader of a folder. Unless it fails, the caller must call Serve.
func (l *Readers) NewFeed(c *request.Context) (f *Feed, err error) {
	f = &Feed{request: c, never: make(chan struct{})}
	if f.reader, err = l.newReader(c, folderMode, l.cfg.Now().Add(l.sseLifetime())); err != nil {
		return nil, err
	}
	return f, nil
}

// Serve responds with the result of first, and then with that of next after each change, until the connection must end.
// next is also called without a change. Only an error of first reaches the client.
func (f *Feed) Serve(first, next func() (Round, error)) (err error) {
	c, hasBegun := f.request, false
	defer func() {
		if hasBegun {
			err = f.finishResponse(c.Ctx(), &c.Record, err)
		} else {
			_ = f.finish(c.Ctx(), &c.Record, err)
		}
	}()
	if f.round, err = first(); err != nil {
		return err
	}
	h := c.Response().Header()
	setEventStreamHeaders(h, c.Request())
	h[header.CacheControl] = valCacheNoEvents
	c.Response().WriteHeader(http.StatusOK)
	hasBegun = true
	if c.Request().Method == http.MethodHead {
		return answered
	}
	f.round.Events = slices.Concat(retryField, f.round.Events)
	now := f.readers.cfg.Now()
	f.next, f.writer, f.keepAlive = next, f.readers.newHTTPEventWriter(c), f.readers.newKeepAlive(now)
	if f.part != nil {
		f.writer = f.part
	}
	return f.run(c.Ctx(), f, now)
}

// step implements stepper. A round is followed by its pause, and then by the wait for a change or for the next keep-alive.
func (f *Feed) step(_ context.Context, _ time.Time) (until time.Time, err error) {
	if f.isPaused {
		f.isPaused, f.changed = false, f.round.Changed
		return f.keepAlive.due, nil
	}
	if f.isSent {
		if f.round, err = f.next(); err != nil {
			return until, err
		}
	}
	err = f.send(f.round.Events)
	f.round.Events, f.isSent, f.isPaused, f.changed = nil, true, true, f.never
	return f.readers.cfg.Now().Add(f.round.Pause), err
}

// send sends events, or a keep-alive if there are none and it is due.
func (f *Feed) send(events []byte) error {
	now, interval := f.readers.cfg.Now(), f.readers.cfg.SSEKeepAlive
	if len(events) > 0 {
		f.keepAlive.schedule(now, interval)
		return f.writer.write(eventText{text: events})
	}
	f.request.Permit.ResponseMemory.Release()
	if now.Before(f.keepAlive.due) {
		return nil
	}
	return f.writer.write(f.keepAlive.take(now, interval))
}
