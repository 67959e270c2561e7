package subs

import "mainstem/stream"

// Rounds lets Subscription.PendingSince follow a worker that keeps up, but always has pending links. The
// order of the Queue does not tell their age, because a link that fails also moves to the end.
//
// A link that becomes pending joins the next round. It leaves its round when its cursor has passed the data
// of that moment, and joins again if it is still pending. The next round begins when the current one is empty.
// All unacknowledged data is thus younger than the first link of the previous round.
type Rounds struct {
	Current   uint64      `json:",omitempty"`
	Since     stream.Time `json:",omitempty"` // when the first link joined the current round
	NextSince stream.Time `json:",omitempty"` // when the first link joined the next round
	NextLinks uint64      `json:",omitempty"` // all other pending links are in the current round
}

// joinRound adds a link that is counted as pending to the next round.
func (d *decision) joinRound(s *Subscription, name stream.Name, l Link) Link {
	if s.Queue.State == NoQueue {
		return l
	}
	r := &s.Rounds
	if r.NextLinks == 0 {
		r.NextSince = d.now
	}
	r.NextLinks++
	l.Round, l.Goal = r.Current+1, d.view.Stream(name).End
	s.advanceRound()
	return l
}

// leaveRound removes a link from its round.
func (s *Subscription) leaveRound(l Link) Link {
	if l.Round > s.Rounds.Current {
		s.Rounds.NextLinks--
	}
	l.Round, l.Goal = 0, 0
	return l
}

// advanceRound begins the next round if the current one is empty.
func (s *Subscription) advanceRound() {
	if r := s.Rounds; s.Pending == 0 {
		s.Rounds = Rounds{}
	} else if r.NextLinks == s.Pending {
		s.PendingSince = max(s.PendingSince, r.Since)
		s.Rounds = Rounds{Current: r.Current + 1, Since: r.NextSince}
	}
}

// LagsSince returns Subscription.PendingSince, or the end of a minimum interval, which is an intended wait.
// The time can therefore be in the future.
func (s *Subscription) LagsSince() stream.Time {
	if s.Pending > 0 && s.WakeID == "" {
		return max(s.PendingSince, s.NotBefore)
	}
	return s.PendingSince
}
