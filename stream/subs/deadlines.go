package subs

import (
	"cmp"
	"math"
	"time"

	"mainstem/stream"
)

// Deadline is an entry in the time index of a subscription. Package fsm derives the entries from the links and the workers.
type Deadline struct {
	At   stream.Time
	Kind DeadlineKind
	Name string // of the worker or the stream
}

// DeadlineKind is stored: only add kinds at the end.
type DeadlineKind uint8

const (
	WorkerDeadline DeadlineKind = iota
	LinkDeadline
)

// Compare gives the order of the index.
func (t Deadline) Compare(o Deadline) int {
	return cmp.Or(cmp.Compare(t.At, o.At), cmp.Compare(t.Kind, o.Kind), cmp.Compare(t.Name, o.Name))
}

// RunDeadlines expires the workers and ends the holds that are due. The leader proposes it only while a worker or a link waits for
// it, so the record of an idle worker causes no command.
//
// Bound: one subscription, twice streamsPerCommand deadlines, and workers with twice StreamsMax leases in all, each with its link and state.
type RunDeadlines struct{ Number uint64 }

// deadlineHorizon is more than any deadline lies ahead, except that of a timer. A later one is from before a clock repair, and counts as due.
const deadlineHorizon = LeaseTTLMax + time.Minute

// schedule notes a deadline, unless at is 0.
func (g *Group) schedule(at stream.Time) {
	if at != 0 && (g.Due == 0 || at < g.Due) {
		g.Due = at
	}
}

// noteTimeRepair makes the deadlines due after the time of the log was set back, so that runDeadlines corrects them.
func (d *decision) noteTimeRepair(g *Group) {
	switch step := d.view.LastTimeRepair(); {
	case !d.hasTimers():
		if g.Due >= d.now.Add(deadlineHorizon) {
			g.Due = d.now
		}
	case g.TimeRepair != step && g.Version != 0:
		g.TimeRepair, g.RetimeFrom = step, Deadline{At: d.now}
		g.schedule(d.now)
	}
}

// runDeadlines must precede all other changes of a decision, because it reads the index from the View.
func (d *decision) runDeadlines(s *Subscription) {
	g, horizon := &s.Group, d.now.Add(deadlineHorizon)
	if g.Due == 0 || g.Due > d.now {
		return
	}
	var deadlines []Deadline
	switch {
	case !d.hasTimers():
		deadlines = d.view.Deadlines(s.Number, Deadline{At: horizon}, d.stepSize())
	case g.RetimeFrom.At != 0:
		d.retime(s)
		return
	default:
		horizon = math.MaxInt64
	}
	if len(deadlines) == 0 {
		deadlines, g.Due = d.view.Deadlines(s.Number, Deadline{At: g.Due}, d.stepSize()), 0
	}
	work := 0
	for i, t := range deadlines {
		if d.now < t.At && t.At < horizon || work >= StreamsMax || i == d.stepSize()-1 {
			g.schedule(t.At)
			return
		}
		work += d.fire(s, t)
	}
}

// retime visits the next deadlines after a repair of the time. A timer that began at a time that was taken back begins again, because
// nobody knows how long ago that was.
func (d *decision) retime(s *Subscription) {
	deadlines, work := d.view.Deadlines(s.Number, s.Group.RetimeFrom, streamsPerCommand), 0
	s.Group.RetimeFrom = Deadline{}
	for i, t := range deadlines {
		if work >= StreamsMax || i == streamsPerCommand-1 {
			s.Group.RetimeFrom = t
			return
		}
		var l Link
		if t.Kind == LinkDeadline {
			l, _ = d.link(s.Number, stream.Name(t.Name))
		}
		switch {
		case l.TimerSince > d.now:
			l.At, l.TimerSince = d.now+l.At-l.TimerSince, d.now
			d.setLink(s, stream.Name(t.Name), l)
		case l.Hold != Waiting && t.At >= d.now.Add(deadlineHorizon):
			work += d.fire(s, t)
		}
	}
}

// fire handles a deadline that is due, and returns the number of leases that it has checked.
func (d *decision) fire(s *Subscription, t Deadline) int {
	if t.Kind == LinkDeadline {
		d.checkLink(s, stream.Name(t.Name))
		return 0
	}
	w := d.worker(s, t.Name)
	d.checkWorker(s, w)
	return len(w.Leases)
}

// checkLink ends the hold of a link whose deadline is due.
func (d *decision) checkLink(s *Subscription, name stream.Name) {
	switch l, _ := d.link(s.Number, name); {
	case l.isDelayed():
		d.setLink(s, name, l.released())
	case l.At > d.now: // After a clock repair, the revocation must still outlast the worker's deadline.
		d.setLink(s, name, d.moveCursor(s, l, l.Acked, l.Done))
	case d.now < s.LeaseChange.Until: // The same applies after a SetLease, or the worker could renew the lease as an orphaned one.
		l.At = s.LeaseChange.Until
		d.setLink(s, name, l)
	default:
		d.endLease(s, name, l)
	}
}

// checkWorker removes a worker whose deadline has passed, and otherwise sets its next deadline.
func (d *decision) checkWorker(s *Subscription, w *Worker) {
	next := *w
	next.ActiveAt, next.TriedAt, next.DeadlineAt = min(w.ActiveAt, d.now), min(w.TriedAt, d.now), 0
	next.DrainUntil = min(w.DrainUntil, d.now.Add(s.Config.LeaseTTL))
	if d.now < next.deadline(s) {
		d.putWorker(s, w, next)
		return
	}
	for _, lease := range w.Leases {
		if l, _ := d.link(s.Number, lease.Stream); l.Hold == Leased && l.Lease == lease.Token {
			d.expireLink(s, lease.Stream, l, w.Name)
		}
	}
	d.removeWorker(s, w)
	if len(w.Leases) > 0 {
		d.change.LeasesExpired++
		if s.Group.Workers == 0 && d.hasTimers() { // Its streams have had no worker since it fell silent.
			s.OfferedSince = earliest(s.OfferedSince, next.ActiveAt)
		}
	}
}

// removeWorkers removes the next workers of a deleted subscription that has no links, and reports whether it has found any.
func (d *decision) removeWorkers(s *Subscription) bool {
	for _, t := range d.view.Deadlines(s.Number, Deadline{At: s.Group.Due}, streamsPerCommand) {
		d.change.Workers = append(d.change.Workers, WorkerChange{Number: s.Number, Name: t.Name, Before: &Worker{DeadlineAt: t.At}})
	}
	return len(d.change.Workers) > 0
}
