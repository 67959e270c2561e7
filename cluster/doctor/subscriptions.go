package doctor

import "cmp"

// FailingSubscriptions describes the subscriptions whose wakes cannot be delivered, or whose handlers fail.
type FailingSubscriptions struct {
	Total  int                   `json:"total"` // all subscriptions, also those that work
	Count  int                   `json:"count"`
	Oldest []FailingSubscription `json:"oldest"` // a limited number, in the order of their creation
}

// FailingSubscription is a subscription whose last delivery has failed, or that has failing streams.
type FailingSubscription struct {
	ID       string `json:"id"`
	Reason   string `json:"reason"`   // "" until a new leader has tried a delivery
	Failures uint32 `json:"failures"` // of deliveries; 0 if only handlers fail
}

// subscriptionChecks returns no checks for a cluster without subscriptions.
func subscriptionChecks(x Examination) []check {
	if x.Failing == nil || x.Failing.Total == 0 && x.Failing.Count == 0 {
		return nil
	}
	return []check{{name: "subscriptions", needs: anyStatus, ok: "no subscription fails", run: checkSubscriptions,
		risk: "nobody processes the affected streams, and their data can expire before that",
		fix: "run `mainstem subscription show ID`, and repair the handler, the receiver or the wake stream; " +
			"`mainstem subscription skip ID STREAM` drops one failing message, and `mainstem subscription pause ID` stops the retries"},
		{name: "subscription workers", needs: everyStatus, ok: "no subscription has old unprocessed data"}}
}

func checkSubscriptions(x Examination) (results []result) {
	for _, s := range x.Failing.Oldest {
		if s.Failures == 0 && s.Reason != "" {
			results = append(results, warning("", "subscription %q fails: %s", s.ID, s.Reason))
			continue
		}
		results = append(results, warning("", "subscription %q fails (attempt %d): %s", s.ID, s.Failures,
			cmp.Or(s.Reason, "the leader reports the reason after its next attempt")))
	}
	if more := x.Failing.Count - len(x.Failing.Oldest); more > 0 {
		results = append(results, warning("", "further failing subscriptions: %d; run `mainstem subscription list`", more))
	}
	return results
}
