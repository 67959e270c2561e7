package subs

import (
	"math"

	"mainstem/stream"
)

// settleLeases applies the acknowledgements, and leaves the worker with the leases that continue.
func (d *decision) settleLeases(s *Subscription, w *Worker, c *Fetch, out *Outcome) {
	held, unmentioned := w.Leases, make(map[Lease]bool, len(w.Leases))
	for _, lease := range held {
		unmentioned[lease] = true
	}
	w.Leases, w.HasSuspect, w.RunningSince = nil, false, 0
	hasSucceeded, oldestKept := false, uint64(math.MaxUint64)
	for _, a := range c.Acks {
		if a.Keep {
			oldestKept = min(oldestKept, a.Token)
		}
	}
	for _, a := range c.Acks {
		isOwn := unmentioned[a.Lease]
		delete(unmentioned, a.Lease)
		l, _ := d.link(s.Number, a.Stream)
		state := d.stateOfLease(l, a.Token, isOwn)
		hasSucceeded = d.acknowledgeLease(s, l, a, state) || hasSucceeded
		isValid := state == leaseCurrent || state == leaseOrphaned
		switch {
		case a.Keep && isValid:
			l, _ = d.link(s.Number, a.Stream)
			d.addLease(w, a.Lease, l)
		case a.Keep:
			out.Revoked = append(out.Revoked, a.Token)
		// While an older call runs, no other worker could take over from an exclusive one, so yielding would only stall the group.
		case a.Error != "" && a.RetryAfter == 0 && isValid && (!c.IsExclusive || a.Token < oldestKept):
			d.countFailure(s, w, a.Stream, l)
		}
	}
	if hasSucceeded {
		w.Streak = Streak{}
	}
	for _, lease := range held {
		if !unmentioned[lease] {
			continue
		}
		switch l, _ := d.link(s.Number, lease.Stream); {
		case l.Lease != lease.Token:
		case l.Hold == Leased && !c.Stop && lease.Token > d.view.BranchedAt():
			d.grant(s, w, lease.Stream, l, out)
		default:
			d.endLease(s, lease.Stream, l)
		}
	}
}

// leaseState is the state of a lease that a worker mentions.
type leaseState uint8

const (
	leaseCurrent  leaseState = iota
	leaseOrphaned            // Its stream has ended. This revokes nothing, because the handler may have deleted it.
	leaseExpired             // and nobody has leased the stream since
	leaseRevoked
	leaseForeign // It is over, or belongs to another worker.
)

func (d *decision) stateOfLease(l Link, token uint64, isOwn bool) leaseState {
	switch {
	case l.Lease != token && isOwn:
		return leaseOrphaned
	case l.Lease != token, l.Hold == Leased && !isOwn:
		return leaseForeign
	// After a restore, other messages can have the indexes that the worker has seen.
	case l.Hold == Revoked, token <= d.view.BranchedAt():
		return leaseRevoked
	case l.Hold == Leased:
		return leaseCurrent
	}
	return leaseExpired
}

// acknowledgeLease reports whether the cursor has moved.
func (d *decision) acknowledgeLease(s *Subscription, l Link, a LeaseAck, state leaseState) (hasMoved bool) {
	switch {
	case state == leaseCurrent:
		before := l
		hasMoved, l.Trimmed = d.advanceCursor(&l, a), false
		if !a.Keep {
			d.applyFinalAck(s, l, a, hasMoved)
		} else if l != before {
			d.setLink(s, a.Stream, l)
		}
	case state == leaseExpired && !a.Keep && s.Phase != Claimed:
		hasMoved = d.advanceCursor(&l, a)
		if hasMoved {
			l.Trimmed = false
			d.applyFinalAck(s, l, a, hasMoved)
		} else {
			d.retractCrash(s, a.Stream, l)
		}
	case state == leaseRevoked && !a.Keep:
		d.endLease(s, a.Stream, l)
	case state == leaseRevoked && l.Hold == Leased:
		d.setLink(s, a.Stream, d.moveCursor(s, l, l.Acked, l.Done))
	}
	return hasMoved
}

func (d *decision) applyFinalAck(s *Subscription, l Link, a LeaseAck, hasMoved bool) {
	if a.Error != "" {
		d.retryLink(s, l, a)
		return
	}
	// In an empty stream, the cursor of an explicit link can still belong to an earlier stream.
	if state := d.view.Stream(a.Stream); l.SawClose && l.WakeOn != OnAppend && l.position(state) == state.End {
		l.AckedClose = state.Incarnation
		l.clearAttempts()
	}
	d.finishLease(s, a.Stream, l, hasMoved)
}

// advanceCursor reports whether the acknowledgement moves the cursor forward.
func (d *decision) advanceCursor(l *Link, a LeaseAck) bool {
	state := d.view.Stream(a.Stream)
	if !l.isBefore(state, a.To, a.Done) || d.cursorError(*l, Cursor{Stream: a.Stream, Offset: a.To}) != "" {
		return false
	}
	l.Acked, l.Done, l.At = a.To, a.Done, d.now
	l.clearAttempts()
	if l.Singles = max(l.Singles, 1) - 1; a.To.Pos == state.End {
		l.Singles, l.Faults = 0, Faults{}
	}
	return true
}

func (d *decision) endLease(s *Subscription, name stream.Name, l Link) {
	l.Lease = 0
	d.setLink(s, name, l.released())
}
