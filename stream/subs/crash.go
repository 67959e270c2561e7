package subs

import (
	"time"

	"mainstem/stream"
)

// Any message in any batch of a dead worker can have killed it, but usually none has. The search therefore escalates:
//
//	first expiry   The stream goes first. For one time slice, its messages are leased one at a time, which moves the cursor to a culprit.
//	second expiry  Single leases outlast the time slice. The next message is a suspect, and no worker holds two suspects.
//	third crash    The message backs off like a failed one, so the other suspects get ahead of it.
//
// A stream has recovered when it reaches its tail, or survives a time slice with whole batches.
const (
	singlesAfterExpiry, singlesAfterRepeatedExpiry = 100, 1000
	// recoverySlice covers the second of work that a client leaves unacknowledged, plus the round trips of single leases.
	recoverySlice = 2 * time.Second
	// innocentCrashes is how often a message can crash beside the culprit.
	innocentCrashes = 2
	// firstSuspectsMax limits the suspects that keep their place when a Fetch passes them, because that rewrites their links.
	firstSuspectsMax = 32
)

// isSuspect reports whether the next message may be one that kills its worker.
func (f Faults) isSuspect() bool { return f.Crashes > 0 && f.Expiries > 1 }

// expireLink ends the lease of a worker that has fallen silent.
func (d *decision) expireLink(s *Subscription, name stream.Name, l Link, worker string) {
	var pause time.Duration
	if d.isLevel12() {
		pause = l.countLevel12Crash()
	} else {
		pause = l.countCrash()
	}
	d.failLink(s, name, l, pause, "the lease of worker "+worker+" has expired")
}

func (w *Work) countCrash() (pause time.Duration) {
	w.Crashes, w.Expiries, w.Singles = w.Crashes+1, w.Expiries+1, singlesAfterExpiry
	if w.Expiries > 1 {
		w.Singles = singlesAfterRepeatedExpiry
	}
	if w.Crashes <= innocentCrashes {
		return 0
	}
	return Backoff(uint32(w.Crashes-innocentCrashes-1), 0)
}

// retractCrash is called when the worker of an expired lease turns out to be alive, for example after a network outage.
func (d *decision) retractCrash(s *Subscription, name stream.Name, l Link) {
	if l.Crashes > 0 {
		l.Crashes, l.Expiries, l.Lease = l.Crashes-1, max(l.Expiries, 1)-1, 0
		d.setLink(s, name, l)
	}
}

// finishLease ends a lease without a failure. During its time slice, a recovering stream stays first. Otherwise each of its single
// messages would wait for the whole backlog.
func (d *decision) finishLease(s *Subscription, name stream.Name, l Link, hasMoved bool) {
	sliceEnd := min(l.SliceEnd, d.now.Add(recoverySlice)) // The clock can have been repaired.
	switch {
	case sliceEnd == 0, l.Crashes > 0:
	case d.now < sliceEnd:
		if hasMoved {
			l = l.released()
			l.Lease, l.SliceEnd = 0, sliceEnd
			d.putFirst(s, name, l)
			return
		}
	case l.Singles == 0:
		l.Expiries = 0
	case l.Expiries == 1:
		l.Singles = 0
	}
	d.endLease(s, name, l)
}

// returnSuspects puts back the suspects that the head of the queue has passed.
func (d *decision) returnSuspects(s *Subscription, names []stream.Name) {
	for i := len(names) - 1; i >= 0; i-- {
		if l, _ := d.link(s.Number, names[i]); i < firstSuspectsMax {
			d.putFirst(s, names[i], l.released())
		} else {
			d.requeue(s, names[i])
		}
	}
}
