package live

import (
	"context"
	"time"

	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
)

// Attempt reports whether a request has its response. Otherwise it runs again after a change, or after a pause that is not 0.
type Attempt func() (isDone bool, pause time.Duration, err error)

// awaiter is a long-poll for something other than the data of one stream.
type awaiter struct {
	reader
	changes <-chan struct{}
	attempt Attempt
}

// Await repeats an attempt for up to waitMax, with the limits and checks of a long-poll. A timeout or a drain is no error.
func (l *Readers) Await(c *request.Context, waitMax time.Duration, changes <-chan struct{}, attempt Attempt) (err error) {
	now, a := l.cfg.Now(), &awaiter{changes: changes, attempt: attempt}
	if a.reader, err = l.newReader(c, longPollMode, now.Add(min(waitMax, l.cfg.LongPollTimeout))); err != nil {
		return err
	}
	var ended error
	defer func() { _ = a.finish(c.Ctx(), &c.Record, ended) }()
	switch ended = a.run(c.Ctx(), a, now); ended {
	case answered, draining, timeout, credentialExpired, displaced:
		return nil
	}
	return refusalOf(c, ended)
}

// step implements stepper.
func (a *awaiter) step(_ context.Context, now time.Time) (until time.Time, err error) {
	isDone, pause, err := a.attempt()
	switch a.changed = a.changes; {
	case err != nil:
		return until, err
	case isDone:
		return until, answered
	case pause > 0:
		return now.Add(pause), nil
	}
	return a.closeAt, nil
}

// refusalOf returns the error for a request whose wait has ended without a response. It is nil if the client can simply ask again.
func refusalOf(c *request.Context, ended error) error {
	switch ended {
	case credentialRevoked, gateClosed:
		return c.PassGate() // A key that was only edited is still valid, so the next request decides.
	case noLeader:
		return problem.NoLeader
	case damaged:
		return problem.Damaged
	case clientLeft:
		return context.Cause(c.Ctx())
	}
	return ended
}
