package subs

import (
	"math/bits"
	"time"

	"mainstem/stream"
)

// This file has the failure policy of stream.FetchFeatureLevel. Old log entries need exactly these results.

func (d *decision) isLevel12() bool { return d.view.FeatureLevel() < stream.ConsumerPolicyFeatureLevel }

func (w *Work) countLevel12Crash() (pause time.Duration) {
	if w.Attempts == 0 {
		w.Singles = singlesAfterExpiry
		return 0
	}
	w.Singles = singlesAfterRepeatedExpiry
	return Backoff(uint32(w.Attempts), 0) * time.Duration(scatter(w.Lease, 1000)) / 1000
}

func (w *Work) level12Backoff(token uint64) time.Duration {
	return Backoff(uint32(w.Attempts), scatter(token, 2*JitterMax+1)-JitterMax)
}

// isLevel12Suspect reports whether a link must be the only one in its response.
func (d *decision) isLevel12Suspect(l Link) bool {
	return l.Singles > 0 && l.Attempts > 1 && d.isLevel12()
}

func (d *decision) countLevel12Failure(w *Worker) { w.Failures, w.TriedAt = w.Failures+1, d.now }

func (d *decision) level12LeftoverMax(s *Subscription, w *Worker) int {
	w.TriedAt = d.now
	if s.Group.Busy > 0 {
		return 1
	}
	return StreamsMax
}

func (w *Worker) isLevel12Draining(s *Subscription, now stream.Time) bool {
	return w.TriedAt != 0 && now < w.TriedAt.Add(s.Config.LeaseTTL)
}

// scatter maps consecutive numbers evenly to 0 to n-1 (Fibonacci hashing). It gives each link its own jitter.
func scatter(number uint64, n int) int {
	high, _ := bits.Mul64(number*0x9E3779B97F4A7C15, uint64(n))
	return int(high)
}
