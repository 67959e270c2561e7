package subs

import (
	"cmp"

	"mainstem/stream"
)

// Idle workers write nothing, so silence does not show that a worker is dead. Silence while work is on offer does. A pause
// keeps the work on offer for this purpose, and waiting workers then report regularly.

// Attendance sums up the workers of a subscription.
type Attendance struct {
	Absent       int         // those of Group.Workers for which IsAbsent holds
	Failing      int         // those of Group.FailingWorkers that are not absent
	RunningSince stream.Time // the earliest Worker.RunningSince; 0 for none
}

// EachWorker visits the workers of a subscription until visit returns false.
type EachWorker func(number uint64, visit func(*Worker) bool) error

// Attendance reads up to WorkersMax workers, and none of an idle subscription.
func (s *Subscription) Attendance(each EachWorker, now stream.Time) (a Attendance, err error) {
	if s.Group.Leased == 0 && (s.Group.Workers == 0 || s.ignoredSince(0, now) == 0) {
		return Attendance{Failing: s.Group.FailingWorkers}, nil
	}
	err = each(s.Number, func(w *Worker) bool {
		if s.IsAbsent(w, now) {
			a.Absent++
		} else if w.IsFailing() && !w.IsStopping {
			a.Failing++
		}
		a.RunningSince = earliest(a.RunningSince, w.RunningSince)
		return true
	})
	a.Absent = min(a.Absent, s.Group.Workers) // The workers can be newer than s.
	return a, err
}

// IsAbsent reports whether a worker has ignored work that it could have taken for a lease period.
func (s *Subscription) IsAbsent(w *Worker, now stream.Time) bool {
	isStandby := w.IsExclusive && s.Group.Busy > 0
	return len(w.Leases) == 0 && !w.IsStopping && !isStandby && s.ignoredSince(w.ActiveAt, now) != 0
}

// UnattendedSince returns since when a backlog has had no worker, or 0 if that is less than a lease period.
func (s *Subscription) UnattendedSince(now stream.Time) stream.Time {
	if s.IsPaused() {
		return 0
	}
	return s.WithoutWorkersSince(now)
}

// WithoutWorkersSince is UnattendedSince that also applies during a pause, in which live workers keep reporting.
func (s *Subscription) WithoutWorkersSince(now stream.Time) stream.Time {
	if s.Group.Busy+s.Group.Leased > 0 {
		return 0
	}
	return s.ignoredSince(s.Group.FetchedAt, now)
}

// ignoredSince returns since when work has been on offer after a last activity, or 0 if that is less than a lease period.
func (s *Subscription) ignoredSince(activeAt, now stream.Time) stream.Time {
	since := max(cmp.Or(s.OfferedSince, s.PendingSince), activeAt) // Older feature levels have no OfferedSince.
	if !s.offersWork() || s.IsPaused() && s.OfferedSince == 0 || now < since.Add(s.Config.LeaseTTL) {
		return 0
	}
	return since
}

// offersWork reports whether a new worker would get a stream, unless the subscription is paused. The leader calls a webhook, so that
// needs no waiting worker.
func (s *Subscription) offersWork() bool {
	return s.Config.Kind != Webhook && s.Pending > 0 && s.hasReadyStream() && s.Group.Exclusive == 0
}

// noteOffers maintains Subscription.OfferedSince at the end of a decision.
func (d *decision) noteOffers() {
	for _, s := range d.change.Subscriptions {
		if !s.offersWork() || s.IsPaused() && !(d.hasTimers() && s.Group.Version != 0) {
			s.OfferedSince = 0
		} else if s.OfferedSince == 0 && !d.isLevel12() {
			s.OfferedSince = d.now
		}
	}
}

// earliest ignores a time of 0.
func earliest(a, b stream.Time) stream.Time { return min(cmp.Or(a, b), cmp.Or(b, a)) }
