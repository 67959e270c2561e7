package doctor

import (
	"cmp"
	"time"

	"mainstem/cluster"
)

// RecentLoss is how long a loss of unhandled messages is reported. The console uses the same value.
const RecentLoss = 24 * time.Hour

// FailingSubscriptions describes the subscriptions whose wakes cannot be delivered, whose handlers fail, or that have
// recently lost messages.
type FailingSubscriptions struct {
	Total  int                   `json:"total"` // all subscriptions, also those that work
	Count  int                   `json:"count"`
	Oldest []FailingSubscription `json:"oldest"` // a limited number, in the order of their creation

	LossCount int                `json:"loss_count,omitempty"`
	Losses    []SubscriptionLoss `json:"losses,omitempty"` // a limited number, in the order of their creation
}

// SubscriptionLoss is a subscription whose unhandled data a TTL or retention has removed within RecentLoss.
type SubscriptionLoss struct {
	ID    string    `json:"id"`
	Bytes uint64    `json:"bytes"` // since its creation
	At    time.Time `json:"at"`    // of the latest loss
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
			"`mainstem subscription skip ID STREAM` drops one failing message, and `mainstem subscription pause ID` stops the retries, " +
			"but not TTLs and retention"},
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
	return append(results, checkLosses(x)...)
}

func checkLosses(x Examination) (results []result) {
	for _, s := range x.Failing.Losses {
		results = append(results, warning("",
			"subscription %q has lost messages: a TTL or retention removed %s of unhandled data, most recently %s ago",
			s.ID, cluster.FormatBytes(int64(s.Bytes)), cluster.FormatAge(max(x.At.Sub(s.At), 0))))
	}
	if more := x.Failing.LossCount - len(x.Failing.Losses); more > 0 {
		results = append(results, warning("", "further subscriptions that have lost messages: %d; run `mainstem subscription list`", more))
	}
	for i := range results {
		results[i].risk = "these messages are never handled, and more can follow; this warning ends a day after the last loss"
		results[i].fix = "run `mainstem subscription show ID`, let the workers catch up, and raise the TTL or the retention " +
			"above their longest outage: docs/runbooks/Consumers.md"
	}
	return results
}
