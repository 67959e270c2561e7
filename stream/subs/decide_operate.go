package subs

import (
	"cmp"
	"time"

	"mainstem/stream"
)

// SetPaused pauses or resumes a subscription. While it is paused, no lease and no wake begins.
//
// Bound: one subscription.
type SetPaused struct {
	ID       ID
	IsPaused bool `json:",omitempty"`
}

// SetLease changes Config.LeaseTTL.
//
// Bound: one subscription.
type SetLease struct {
	ID  ID
	TTL time.Duration
}

// LeaseChange is what a subscription keeps of its earlier lease periods. A worker relies on the old period until a response with
// the new one arrives, so no lease up to LastToken ends before Until. Nor does a revocation.
type LeaseChange struct {
	FirstTTL  time.Duration // the period in Subscription.Hash
	LastToken uint64
	Until     stream.Time
	// WakeTTL is the longest earlier period of the current wake. The protocol states the period only in the response to a claim.
	WakeTTL time.Duration `json:",omitempty"`
}

// pauseGrace is how long the worker of a wake can advance after a pause; see ignoresPause.
const pauseGrace = 2 * time.Second

// IsPaused reports whether an operator has paused the subscription.
func (s *Subscription) IsPaused() bool { return s.PausedAt != 0 }

func (d *decision) setPaused(c SetPaused) (Outcome, *Rejection) {
	s, rej := d.editByID(c.ID)
	switch {
	case rej != nil:
		return Outcome{}, rej
	case !c.IsPaused:
		s.PausedAt = 0
	case !s.IsPaused():
		s.PausedAt = d.now
		if s.Phase == Announced || s.Phase == Retrying { // After the pause, waiting workers need a new event.
			s.endWake()
		}
		s.resetFailures()
	}
	return Outcome{Number: s.Number}, nil
}

// ignoresPause reports whether an acknowledgement must end its wake. A worker that follows the queue reads each of its streams to
// the tail, and only a fence stops it. Heartbeats do not count, so that a long call can finish.
func (d *decision) ignoresPause(s *Subscription, c *Ack) bool {
	return s.IsPaused() && c.Lenient && len(c.Acks) > 0 && d.now >= s.PausedAt.Add(pauseGrace)
}

func (d *decision) setLease(c SetLease) (Outcome, *Rejection) {
	s, rej := d.editByID(c.ID)
	if rej != nil {
		return Outcome{}, rej
	}
	if old := s.Config.LeaseTTL; old != c.TTL {
		change := &s.LeaseChange
		change.FirstTTL, change.LastToken = cmp.Or(change.FirstTTL, old), d.view.LastAllocated()
		change.Until, s.Config.LeaseTTL = max(change.Until, d.now.Add(max(old, c.TTL))), c.TTL
		if s.LeaseUntil > d.now {
			change.WakeTTL = max(change.WakeTTL, old)
			s.extendLease(d.now) // The response to an earlier renewal can already state the new period.
		}
	}
	return Outcome{Number: s.Number}, nil
}

// wakeTTL returns the lease period of the current wake.
func (s *Subscription) wakeTTL() time.Duration { return max(s.Config.LeaseTTL, s.LeaseChange.WakeTTL) }

// leaseEnd returns when the lease with a token ends after a renewal.
func (s *Subscription) leaseEnd(token uint64, renewedAt stream.Time) stream.Time {
	end := renewedAt.Add(s.Config.LeaseTTL)
	if token <= s.LeaseChange.LastToken {
		return max(end, s.LeaseChange.Until)
	}
	return end
}
