package live

import (
	"context"
	"time"

	"mainstem/auth"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/request"
)

// reader is what all live reads have in common: a place among the live readers, the wait between two steps, and the
// checks that end the read. It knows no stream. It uses one timer for everything.
type reader struct {
	readers *Readers
	place   *admit.Reader
	mode    mode
	part    *part // nil if the read has its own connection

	changed   <-chan struct{} // closed when the next step has something to do; nil if it has already
	changedAt time.Time       // time of the change that caused the current step; zero if it found no data

	closeAt   time.Time // when the read ends at the latest
	atCloseAt end       // timeout or credentialExpired

	principal     *auth.Principal // nil without access control
	needsLeader   bool            // false if the client has requested the local data
	accessChanged <-chan struct{} // closed when the next check of access is due; nil before the first one

	draining <-chan struct{} // nil after this reader has noticed the drain
	drainAt  time.Time       // when the reader must end after that

	timer   *time.Timer
	timerAt time.Time // when timer fires, by Config.Now
}

// stepper is a long-poll, an SSE connection, the reader of a folder, or a response with parts.
type stepper interface {
	// step reads and sends what is due, and sets reader.changed. It returns the time of the next step if nothing
	// changes before. The zero time lets the next step follow at once. An error ends the read.
	step(ctx context.Context, now time.Time) (until time.Time, err error)
}

// newReader counts a request as a live reader until closeAt. Unless it fails, the caller must call finish.
func (l *Readers) newReader(c *request.Context, mode mode, closeAt time.Time) (reader, error) {
	place, err := c.Permit.LiveReader(mode == folderMode)
	if err != nil {
		return reader{}, err
	}
	l.metrics.readers[mode].Inc()
	r := reader{
		readers: l, place: place, mode: mode, closeAt: closeAt, atCloseAt: timeout,
		principal: c.Principal, needsLeader: !c.WantsLocalData(), draining: l.drain.started,
	}
	if p := partOf(c); p != nil {
		p.adopt(&r, c)
	}
	if p := c.Principal; p != nil && !p.Expires().IsZero() && p.Expires().Before(r.closeAt) {
		r.closeAt, r.atCloseAt = p.Expires(), credentialExpired
	}
	return r, nil
}

// run executes the steps of a live read, and returns the error that has ended it.
func (r *reader) run(ctx context.Context, s stepper, now time.Time) error {
	for {
		until, err := s.step(ctx, now)
		if err != nil {
			return err
		}
		if now, err = r.wait(ctx, until); err != nil {
			return err
		}
	}
}

// wait returns the time at which the next step is due: after a change, or at until. It returns an end before that if
// the read must not continue.
func (r *reader) wait(ctx context.Context, until time.Time) (now time.Time, err error) {
	for {
		now = r.readers.cfg.Now()
		if ctx.Err() != nil {
			return now, clientLeft
		}
		if err := r.check(now); err != nil || r.changed == nil || !now.Before(until) {
			return now, err
		}
		r.setTimer(now, r.nextCheck(until))
		select {
		case <-r.changed:
			r.changed, r.changedAt = nil, time.Now()
		case <-r.timer.C:
			r.timerAt = time.Time{}
		case <-ctx.Done():
		case <-r.draining:
		case <-r.accessChanged:
		case <-r.place.Displaced():
		}
	}
}

// check returns the end of a read that must not continue, and otherwise nil.
func (r *reader) check(now time.Time) error {
	cfg := &r.readers.cfg
	checksAccess, mustDrain := r.mustCheckAccess(), r.mustDrain(now)
	switch {
	case checksAccess && cfg.Requests.IsGateClosed():
		return gateClosed
	case checksAccess && r.principal != nil && r.principal.Revoked():
		return credentialRevoked
	case mustDrain && cfg.Replica.IsDamaged():
		return damaged
	case mustDrain: // The leader may have stopped before this node.
		return draining
	case checksAccess && r.needsLeader && cfg.Replica.IsCutOff():
		return noLeader
	case !now.Before(r.closeAt):
		return r.atCloseAt
	}
	select {
	case <-r.place.Displaced():
		return displaced
	default:
		return nil
	}
}

// mustCheckAccess reports whether Readers.Run has asked for a check since the last call.
func (r *reader) mustCheckAccess() bool {
	if r.accessChanged != nil {
		select {
		case <-r.accessChanged:
		default:
			return false
		}
	}
	r.accessChanged = r.readers.accessChanged.wait() // before the check, so that no change is missed
	return true
}

// mustDrain reports whether the server drains and the delay of this reader has passed.
func (r *reader) mustDrain(now time.Time) bool {
	if r.draining != nil {
		if !r.readers.IsDraining() {
			return false
		}
		r.draining, r.drainAt = nil, now.Add(r.readers.drain.delay())
	}
	return !now.Before(r.drainAt)
}

// nextCheck returns until, or the earlier time at which check ends the read.
func (r *reader) nextCheck(until time.Time) time.Time {
	if r.draining == nil {
		until = earlier(until, r.drainAt)
	}
	return earlier(until, r.closeAt)
}

func (r *reader) setTimer(now, at time.Time) {
	switch {
	case r.timerAt.Equal(at):
	case r.timer == nil:
		r.timer = time.NewTimer(at.Sub(now))
	default:
		r.timer.Reset(at.Sub(now))
	}
	r.timerAt = at
}

func (r *reader) stopTimer() {
	if r.timer != nil {
		r.timer.Stop()
	}
	r.timer, r.timerAt = nil, time.Time{}
}

// finish returns the place of the reader, and counts why it has ended. err is nil after a panic.
func (r *reader) finish(ctx context.Context, record *request.Record, err error) end {
	reason := failed
	if err != nil {
		reason = endOf(ctx, err)
	}
	if r.part != nil {
		reason = r.part.recordEnd(reason)
	}
	r.stopTimer()
	r.place.Release()
	r.readers.metrics.readers[r.mode].Dec()
	r.readers.metrics.ended[r.mode][reason].Inc()
	record.SetEnd(endNames[reason])
	return reason
}

// finishResponse is finish for a response that has begun, and that can therefore report no error to its client. It
// returns an unexpected error for the log.
func (r *reader) finishResponse(ctx context.Context, record *request.Record, err error) error {
	r.readers.cfg.Requests.CountSlowReader(err)
	if r.finish(ctx, record, err) == failed {
		return err
	}
	return nil
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
