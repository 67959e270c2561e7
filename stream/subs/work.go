package subs

import (
	"math/bits"
	"time"

	"mainstem/stream"
)

// Work is the part of a Link that Fetch maintains. It belongs to the cursor, so everything else that moves the cursor resets it.
type Work struct {
	Done     uint64 // finished messages of the append after the cursor
	Attempts uint64 // failed attempts of the next message
	Singles  uint64 // so many messages are leased one at a time; see expireLink
	Hold     Hold
	// Lease is the fencing token. It outlasts an expiry, so that a late acknowledgement counts until the next lease.
	Lease uint64
	At    stream.Time // the start or the last progress of a lease, or the end of another Hold

	SawClose bool // the lease has reported the close of the stream
	Trimmed  bool // messages were removed, and no worker has acknowledged this yet
}

// Hold is the reason why a link has no entry in the Queue, although it can be pending. It is stored: only add values at the end.
type Hold uint8

const (
	NotHeld    Hold = iota
	Leased          // a worker has the stream
	Revoked         // the cursor was moved, and the worker gets time to cancel its handler
	BackingOff      // the next message has failed
)

const (
	// ErrorBytesMax limits the text of a failure.
	ErrorBytesMax = 256
	// The values of Work.Singles after an expiry, and after an expiry of a message that had failed before.
	singlesAfterExpiry, singlesAfterRepeatedExpiry = 100, 1000
)

// QueueRank returns the rank of the link's entry in the Queue, or 0 if it has none.
func (l Link) QueueRank() uint64 {
	if l.Hold != NotHeld {
		return 0
	}
	return l.Rank
}

// TimerAt returns the time of the link's Timer, or 0 if it has none.
func (w Work) TimerAt() stream.Time {
	if w.Hold == Leased {
		return 0 // The deadline belongs to the worker.
	}
	return w.At
}

// isSuspect reports whether the next message may be one that kills its worker.
func (w Work) isSuspect() bool { return w.Singles > 0 && w.Attempts > 1 }

// released returns the link without its hold. If it is pending, it goes to the end of the queue.
func (l Link) released() Link {
	l.Hold, l.At, l.Rank, l.SawClose = NotHeld, 0, 0, false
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
	case BackingOff:
		l = l.released()
	}
	l.Acked, l.Work = to, work
	return l
}

// failLink counts an attempt, and keeps the link out of the queue for a time.
func (d *decision) failLink(s *Subscription, name stream.Name, l Link, pause time.Duration, text string) {
	l = l.released()
	if !d.isPending(s.Number, name, l) {
		d.setLink(s, name, l)
		return
	}
	if l.Attempts++; pause > 0 {
		l.Hold, l.At = BackingOff, d.now.Add(pause)
	}
	d.setLink(s, name, l)
	d.change.Links[len(d.change.Links)-1].Error = text
}

// expireLink ends the lease of a worker that has fallen silent. Any message of any of its batches can have killed it. The next
// messages are therefore leased one at a time, which moves the cursor and the count to the culprit. A wide jitter separates it
// from the other streams of that worker.
func (d *decision) expireLink(s *Subscription, name stream.Name, l Link, worker string) {
	pause := time.Duration(0)
	if l.Singles = singlesAfterExpiry; l.Attempts > 0 {
		l.Singles = singlesAfterRepeatedExpiry
		pause = Backoff(uint32(l.Attempts), 0) * time.Duration(scatter(l.Lease, 1000)) / 1000
	}
	d.failLink(s, name, l, pause, "the lease of worker "+worker+" has expired")
}

// scatter maps consecutive numbers evenly to 0 to n-1 (Fibonacci hashing). It gives each link its own jitter.
func scatter(number uint64, n int) int {
	high, _ := bits.Mul64(number*0x9E3779B97F4A7C15, uint64(n))
	return int(high)
}
