package subs

// Demand describes what a waiting Fetch can get. Requests with equal demands get the same Offer, so a node wakes only one of them.
type Demand struct {
	worker       string // set if the history or the leases of this worker can restrict its offers
	leases       int
	generation   uint64
	wantsStreams bool
	isExclusive  bool
	stops        bool
}

// DemandOf returns the demand of a request of w. It must cover everything about them that OfferTo uses.
func DemandOf(w *Worker, c *Fetch) Demand {
	d := Demand{leases: len(w.Leases), generation: c.Generation, wantsStreams: c.StreamsMax > 0, isExclusive: c.IsExclusive, stops: c.Stop}
	_, nameBytes := w.room()
	if w.Failures >= failuresMax || w.HasSuspect || w.IsStopping || w.IsExclusive && len(w.Leases) > 0 || nameBytes <= 0 {
		d.worker = w.Name
	}
	return d
}

// ConcernsAllWorkers reports whether each waiting Fetch must learn of the change from before to s. Either can be nil.
func (s *Subscription) ConcernsAllWorkers(before *Subscription) bool {
	return s == nil || before == nil || s.Deleted || s.Group.Revocations != before.Group.Revocations ||
		s.IsPaused() != before.IsPaused() || s.IsPaused() && s.OfferedSince != before.OfferedSince
}
