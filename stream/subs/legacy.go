package subs

import (
	"time"

	"mainstem/stream"
)

// This file has the failure policy of stream.FetchFeatureLevel. Old log entries and held clusters need exactly these results.

func (d *decision) isLegacy() bool { return d.view.FeatureLevel() < stream.ConsumerPolicyFeatureLevel }

func (w *Work) countLegacyCrash() (pause time.Duration) {
	if w.Attempts == 0 {
		w.Singles = singlesAfterExpiry
		return 0
	}
	w.Singles = singlesAfterRepeatedExpiry
	return Backoff(uint32(w.Attempts), 0) * time.Duration(scatter(w.Lease, 1000)) / 1000
}

// isLegacySuspect reports whether a link must be the only one in its response.
func (d *decision) isLegacySuspect(l Link) bool {
	return l.Singles > 0 && l.Attempts > 1 && d.isLegacy()
}

func (d *decision) countLegacyFailure(w *Worker) { w.Failures, w.TriedAt = w.Failures+1, d.now }

func (d *decision) legacyLeftoverMax(s *Subscription, w *Worker) int {
	w.TriedAt = d.now
	if s.Group.Busy > 0 {
		return 1
	}
	return StreamsMax
}

func (w *Worker) isLegacyDraining(s *Subscription, now stream.Time) bool {
	return w.TriedAt != 0 && now < w.TriedAt.Add(s.Config.LeaseTTL)
}
