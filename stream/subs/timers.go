package subs

import (
	"cmp"
	"math"
	"time"

	"mainstem/stream"
)

// Timer is an entry in the time index of a subscription. Package fsm derives the entries from the links and the workers.
type Timer struct {
	At   stream.Time
	Kind TimerKind
	Name string // of the worker or the stream
}

// TimerKind is stored: only add kinds at the end.
type TimerKind uint8

const (
	WorkerTimer TimerKind = iota
	LinkTimer
)

// Compare gives the order of the index.
func (t Timer) Compare(o Timer) int {
	return cmp.Or(cmp.Compare(t.At, o.At), cmp.Compare(t.Kind, o.Kind), cmp.Compare(t.Name, o.Name))
}

// RunTimers expires the workers and ends the holds that are due. The leader proposes it only while a worker or a link waits for
// it, so the record of an idle worker causes no command.
//
// Bound: one subscription, twice streamsPerCommand timers, and workers with twice StreamsMax leases in all, each with its link and state.
type RunTimers struct{ Number uint64 }

// timerHorizon is more than any timer lies ahead, except that of a wait. A later one is from before a stream.Rewind, and counts as due.
const timerHorizon = LeaseTTLMax + time.Minute

// schedule notes a timer, unless at is 0.
func (g *Group) schedule(at stream.Time) {
	if at != 0 && (g.Due == 0 || at < g.Due) {
		g.Due = at
	}
}

// noteTimeRepair makes the timers due after the time of the log was set back, so that runTimers corrects them.
func (d *decision) noteTimeRepair(g *Group) {
	switch step := d.view.LastTimeRepair(); {
	case !d.hasWaits():
		if g.Due >= d.now.Add(timerHorizon) {
			g.Due = d.now
		}
	case g.TimeRepair != step && g.Version != 0:
		g.TimeRepair, g.RetimeFrom = step, Timer{At: d.now}
		g.schedule(d.now)
	}
}

// runTimers must precede all other changes of a decision, because it reads the index from the View.
func (d *decision) runTimers(s *Subscription) {
	g, horizon := &s.Group, d.now.Add(timerHorizon)
	if g.Due == 0 || g.Due > d.now {
		return
	}
	var timers []Timer
	switch {
	case !d.hasWaits():
		timers = d.view.Timers(s.Number, Timer{At: horizon}, streamsPerCommand)
	case g.RetimeFrom.At != 0:
		d.retime(s)
		return
	default:
		horizon = math.MaxInt64
	}
	if len(timers) == 0 {
		timers, g.Due = d.view.Timers(s.Number, Timer{At: g.Due}, streamsPerCommand), 0
	}
	work := 0
	for i, t := range timers {
		if d.now < t.At && t.At < horizon || work >= StreamsMax || i == streamsPerCommand-1 {
			g.schedule(t.At)
			return
		}
		work += d.fire(s, t)
	}
}

// retime visits the next timers after a repair of the time. A wait that began at a time that was taken back begins again, because
// nobody knows how long ago that was.
func (d *decision) retime(s *Subscription) {
	timers, work := d.view.Timers(s.Number, s.Group.RetimeFrom, streamsPerCommand), 0
	s.Group.RetimeFrom = Timer{}
	for i, t := range timers {
		if work >= StreamsMax || i == streamsPerCommand-1 {
			s.Group.RetimeFrom = t
			return
		}
		var l Link
		if t.Kind == LinkTimer {
			l, _ = d.link(s.Number, stream.Name(t.Name))
		}
		switch {
		case l.WaitsSince > d.now:
			l.At, l.WaitsSince = d.now+l.At-l.WaitsSince, d.now
			d.setLink(s, stream.Name(t.Name), l)
		case l.Hold != Waiting && t.At >= d.now.Add(timerHorizon):
			work += d.fire(s, t)
		}
	}
}

// fire handles a timer that is due, and returns the number of leases that it has checked.
func (d *decision) fire(s *Subscription, t Timer) int {
	if t.Kind == LinkTimer {
		d.checkLink(s, stream.Name(t.Name))
		return 0
	}
	w := d.worker(s, t.Name)
	d.checkWorker(s, w)
	return len(w.Leases)
}

// checkLink ends the hold of a link whose timer is due.
func (d *decision) checkLink(s *Subscription, name stream.Name) {
	switch l, _ := d.link(s.Number, name); {
	case l.isDelayed():
		d.setLink(s, name, l.released())
	case l.At > d.now: // After a stream.Rewind, the revocation must still outlast the worker's deadline.
		d.setLink(s, name, d.moveCursor(s, l, l.Acked, l.Done))
	case d.now < s.LeaseChange.Until: // The same applies after a SetLease, or the worker could renew the lease as an orphaned one.
		l.At = s.LeaseChange.Until
		d.setLink(s, name, l)
	default:
		d.endLease(s, name, l)
	}
}

// checkWorker removes a worker whose deadline has passed, and otherwise sets its next timer.
func (d *decision) checkWorker(s *Subscription, w *Worker) {
	next := *w
	next.ActiveAt, next.TriedAt, next.TimerAt = min(w.ActiveAt, d.now), min(w.TriedAt, d.now), 0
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
		if s.Group.Workers == 0 && d.hasWaits() { // Its streams have had no worker since it fell silent.
			s.OfferedSince = earliest(s.OfferedSince, next.ActiveAt)
		}
	}
}

// removeWorkers removes the next workers of a deleted subscription that has no links, and reports whether it has found any.
func (d *decision) removeWorkers(s *Subscription) bool {
	for _, t := range d.view.Timers(s.Number, Timer{At: s.Group.Due}, streamsPerCommand) {
		d.change.Workers = append(d.change.Workers, WorkerChange{Number: s.Number, Name: t.Name, Before: &Worker{TimerAt: t.At}})
	}
	return len(d.change.Workers) > 0
}
