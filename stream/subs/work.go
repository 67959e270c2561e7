package subs

import (
	"time"

	"mainstem/stream"
)

// Work is the part of a Link that Fetch maintains. It belongs to the cursor, so everything else that moves the cursor resets it.
type Work struct {
	Done     uint64 // finished messages of the append after the cursor
	Attempts uint64 // unsuccessful attempts of the next message
	Singles  uint64 // so many messages are leased one at a time; see expireLink
	Hold     Hold
	// Lease is the fencing token. It outlasts an expiry, so that a late acknowledgement counts until the next lease.
	Lease uint64
	At    stream.Time // the start or the last progress of a lease, or the end of another Hold

	SawClose bool // the lease has reported the close of the stream
	Trimmed  bool // messages were removed, and no worker has acknowledged this yet

	IsExcused  bool        // the last attempt has ended with a timer, or with what was probably an ordinary kill
	TimerSince stream.Time // while Waiting
	IsDeferred bool        // Waiting with a reason, unlike a plain timer

	Faults
}

// Faults tells the causes of failed attempts apart. It is zero below stream.ConsumerPolicyFeatureLevel.
type Faults struct {
	Errors  uint64 // of the next message, except those with a chosen delay
	Crashes uint64 // expired leases of the next message
	// Expiries counts the expired leases of the stream until it has recovered; see crash.go.
	Expiries uint64
	SliceEnd stream.Time // Until then, a recovering stream keeps its place in the queue.
}

// Hold is the reason why a link has no entry in the Queue, although it can be pending. It is stored: only add values at the end.
type Hold uint8

const (
	NotHeld    Hold = iota
	Leased          // a worker has the stream
	Revoked         // the cursor was moved, and the worker gets time to cancel its handler
	BackingOff      // the next message has failed
	Waiting         // the handler has asked for the next message at a later time; the link is not pending until then
)

const (
	// ErrorBytesMax limits the text of a failure.
	ErrorBytesMax = 256
	// UnexplainedError is the LeaseAck.Error of a worker that has given no reason, because an empty one means success.
	UnexplainedError = "the handler has failed"
	// inheritedReason replaces a reason that can quote a message of a fork's source. An erase of the source visits no links of
	// the fork, so the text would stay on the disk until the wait ends.
	inheritedReason = "the reason is not stored, because the stream has inherited this message"
	// RetryAfterMin keeps a chosen retry delay from causing a busy loop.
	RetryAfterMin = 100 * time.Millisecond
	// RetryAfterMax limits a timer.
	RetryAfterMax = 30 * 24 * time.Hour
	// Level13RetryAfterMax replaces it below stream.TimersFeatureLevel, and must stay below deadlineHorizon.
	Level13RetryAfterMax = 10 * time.Minute
	// stuckFaults is the number of errors and crashes from which a failure is unlikely to be transient.
	stuckFaults = 5
)

// QueueRank returns the rank of the link's entry in the Queue, or 0 if it has none.
func (l Link) QueueRank() uint64 {
	if l.Hold != NotHeld {
		return 0
	}
	return l.Rank
}

// DeadlineAt returns the time of the link's Deadline, or 0 if it has none.
func (w Work) DeadlineAt() stream.Time {
	if w.Hold == Leased {
		return 0 // The deadline belongs to the worker.
	}
	return w.At
}

// IsFailing reports whether the next message has failed.
func (w Work) IsFailing() bool { return w.Attempts > 0 && !w.IsExcused }

// isDelayed reports whether only a deadline keeps the link out of the queue.
func (w Work) isDelayed() bool { return w.Hold == BackingOff || w.Hold == Waiting }

// clearAttempts is called when another message becomes the next one.
func (w *Work) clearAttempts() { w.Attempts, w.Errors, w.Crashes, w.IsExcused = 0, 0, 0, false }

// forgetFailure is called when the failed message is gone. The cursor stays until the next lease, which reports the gap.
func (w *Work) forgetFailure() {
	w.clearAttempts()
	w.Trimmed = true
}

// isOvertaken reports whether a trim has removed the next message.
func (l Link) isOvertaken(s *stream.State) bool { return s.IsTrimmed() && l.position(s) < s.Earliest }

// released returns the link without its hold. If it is pending, it goes to the end of the queue.
func (l Link) released() Link {
	l.Hold, l.At, l.Rank, l.SawClose, l.SliceEnd, l.TimerSince, l.IsDeferred = NotHeld, 0, 0, false, 0, 0, false
	return l
}

// isBefore reports whether the cursor is before a message.
func (l Link) isBefore(s *stream.State, offset stream.Offset, done uint64) bool {
	from, to := l.position(s), Link{Acked: offset}.position(s)
	return from < to || from == to && l.Done < done
}

// moveCursor returns a link whose cursor somebody other than the holder of its lease has set.
func (d *decision) moveCursor(s *Subscription, l Link, to stream.Offset, done uint64) Link {
	work := Work{Done: done}
	switch l.Hold {
	case Leased, Revoked:
		work.Hold, work.Lease, work.At = Revoked, l.Lease, d.now.Add(s.Config.LeaseTTL)
	case BackingOff, Waiting:
		l = l.released()
	}
	l.Acked, l.Work = to, work
	return l
}

// failLink counts an attempt, and keeps the link out of the queue for a time. Without a pause, it is the next to be leased.
func (d *decision) failLink(s *Subscription, name stream.Name, l Link, pause time.Duration, text string) {
	l = l.released()
	if !d.isPending(s.Number, name, l) {
		l.Faults = Faults{}
		d.setLink(s, name, l)
		return
	}
	l.Attempts++
	l.IsExcused = d.hasTimers() && pause == 0 && l.Errors == 0
	if !d.isLevel12() && l.isOvertaken(d.view.Stream(name)) {
		l.forgetFailure()
	} else if pause > 0 {
		l.Hold, l.At = BackingOff, d.now.Add(pause)
	}
	if pause > 0 || d.isLevel12() {
		d.setLink(s, name, l)
	} else {
		d.putFirst(s, name, l)
	}
	d.change.Links[len(d.change.Links)-1].Error = text
}

// retryLink ends a lease whose handler has failed, or has chosen a delay.
func (d *decision) retryLink(s *Subscription, l Link, a LeaseAck) {
	pause := a.RetryAfter
	switch {
	case pause > 0 && d.hasTimers():
		d.setTimer(s, l, a)
		return
	case d.isLevel12():
		pause = l.level12Backoff(a.Token)
	case pause == 0:
		pause = Backoff(uint32(l.Errors+l.Crashes), 0) // Attempts also counts chosen delays.
		l.Errors++
	}
	l.Lease = 0
	d.failLink(s, a.Stream, l, pause, a.Error)
}

func (d *decision) hasTimers() bool { return d.view.FeatureLevel() >= stream.TimersFeatureLevel }

// setTimer ends a lease, and holds the link for a time unless its next message is gone.
func (d *decision) setTimer(s *Subscription, l Link, a LeaseAck) {
	l = l.released()
	l.Lease = 0
	state := d.view.Stream(a.Stream)
	if l.isPending(d.view.Feed(a.Stream).ends(state), state) && !l.isOvertaken(state) {
		l.Attempts++
		l.Hold, l.At, l.TimerSince, l.IsExcused = Waiting, d.now.Add(a.RetryAfter), d.now, true
		l.IsDeferred = a.Error != UnexplainedError && d.view.FeatureLevel() >= stream.WaitReasonsFeatureLevel
	}
	d.setLink(s, a.Stream, l)
	if !l.IsDeferred {
		return
	}
	if l.isAtInherited(state) {
		a.Error = inheritedReason
	}
	d.change.Links[len(d.change.Links)-1].Error = a.Error
}

// isAtInherited reports whether the next append comes from the source of a fork, which includes the copy for a sub-offset.
func (l Link) isAtInherited(s *stream.State) bool {
	pos := l.position(s)
	return pos < s.OwnStart || pos == s.OwnStart && s.Origin != nil && s.Origin.SubOffset > 0
}
