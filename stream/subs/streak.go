package subs

import (
	"slices"
	"time"

	"mainstem/stream"
)

// Streak describes the failures of a worker since its last success. A broken worker fails faster than the others succeed, and
// would take most streams, so it yields to them. But the cause can also be the messages, or an outage that is over.
type Streak struct {
	Failures uint64      `json:",omitempty"`
	TriedAt  stream.Time `json:",omitempty"` // see level12.go

	FailedStreams []stream.Name `json:",omitempty"` // the first failuresMax
	Repeats       uint64        `json:",omitempty"` // further failures in these
	// A lease with a token above ProbesAfter began while the worker was already failing.
	ProbesAfter uint64      `json:",omitempty"`
	DrainUntil  stream.Time `json:",omitempty"` // Until then, it gets no streams beside those that it has.
}

// failuresMax is the number of failures in a row after which a worker yields to the others.
const failuresMax = 3

// IsFailing reports whether all recent messages of the worker have failed, in several streams.
func (k *Streak) IsFailing() bool { return k.Failures-k.Repeats >= failuresMax }

// mustYield also lets another worker try a message that keeps failing at this one, unless this would delay other streams.
func (k *Streak) mustYield(s *Subscription) bool {
	return k.IsFailing() || k.Failures >= failuresMax && s.Pending <= uint64(s.Group.FailingLinks+s.Group.Leased)
}

// countFailure counts the failure of a lease, whose link was l, against its worker.
func (d *decision) countFailure(s *Subscription, w *Worker, name stream.Name, l Link) {
	if d.isLevel12() {
		d.countLevel12Failure(w)
		return
	}
	switch {
	case slices.Contains(w.FailedStreams, name):
		w.Repeats++
	case !w.IsFailing():
		w.FailedStreams, w.ProbesAfter = append(slices.Clip(w.FailedStreams), name), s.Group.Version
	// A new message has failed too. A standby can only take over when no call runs, so the remaining calls get time to fail.
	case w.IsExclusive && l.Lease > w.ProbesAfter && l.Attempts == 0:
		w.DrainUntil = d.now.Add(min(2*time.Duration(d.now-l.At)*time.Millisecond, s.Config.LeaseTTL))
	}
	w.Failures++
}

// leftoverMax returns how many streams a worker gets after it has yielded. The number doubles as long as its calls do not fail,
// so a broken worker uses up few attempts, and a recovered one soon fills its slots, even with long calls.
func (d *decision) leftoverMax(s *Subscription, w *Worker) int {
	switch {
	case d.isLevel12():
		return d.level12LeftoverMax(s, w)
	case s.Group.Busy == 0: // The others had room for the streams, and are probably dead.
		return StreamsMax
	}
	return len(w.Leases) + 1
}
