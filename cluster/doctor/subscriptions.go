package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mainstem/cluster/doctor/triage"
)

// FailingSubscriptions describes the subscriptions whose wakes cannot be delivered, whose handlers fail, or that have
// recently lost messages.
type FailingSubscriptions struct {
	Total  int                   `json:"total"` // all subscriptions, also those that work
	Count  int                   `json:"count"`
	Oldest []FailingSubscription `json:"oldest"` // a limited number, in the order of their creation

	LossCount int                `json:"loss_count,omitempty"`
	Losses    []SubscriptionLoss `json:"losses,omitempty"` // a limited number, in the order of their creation

	Deferrals []SubscriptionDeferral `json:"deferrals,omitempty"` // a limited number, in the order of their creation
}

// SubscriptionDeferral is a subscription with streams that wait because of an error.
type SubscriptionDeferral struct {
	ID      string `json:"id"`
	Streams int    `json:"streams"`
	// Error is that of one stream. It can quote a message, so the overview omits it, and the command asks the subscription.
	Error string `json:"-"`
}

// SubscriptionLoss is a subscription whose unhandled data a TTL or retention has removed within triage.RecentLoss.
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

	Problems []triage.Problem `json:"problems,omitempty"` // the failures; a node older than 0.9.0 has only Reason
}

// subscriptionChecks returns no checks for a cluster without subscriptions.
func subscriptionChecks(x Examination) []check {
	if x.Failing == nil || x.Failing.Total == 0 && x.Failing.Count == 0 {
		return nil
	}
	return []check{{name: "subscriptions", needs: anyStatus, ok: "no subscription fails", run: checkSubscriptions,
		risk: "nobody processes the affected streams, and their data can expire before that",
		fix:  "run `mainstem subscription show ID`"},
		{name: "subscription workers", needs: everyStatus, ok: "no subscription has old unprocessed data"}}
}

func checkSubscriptions(x Examination) (results []result) {
	for _, s := range x.Failing.Oldest {
		if len(s.Problems) == 0 {
			results = append(results, warning("", "subscription %q fails: %s", s.ID, cmp.Or(s.Reason, "the reason is not known yet")))
		}
		for _, p := range s.Problems {
			results = append(results, subscriptionResult(s.ID, p))
		}
	}
	if more := x.Failing.Count - len(x.Failing.Oldest); more > 0 {
		results = append(results, warning("", "further failing subscriptions: %d; run `mainstem subscription list`", more))
	}
	return slices.Concat(results, checkLosses(x), checkDeferrals(x))
}

func checkDeferrals(x Examination) (results []result) {
	for _, s := range x.Failing.Deferrals {
		r := subscriptionResult(s.ID, triage.Deferral(s.Streams))
		r.level, r.isNotice = OK, true
		if s.Error != "" {
			r.message += fmt.Sprintf(" One reason: %q", s.Error)
		}
		results = append(results, r)
	}
	return results
}

func checkLosses(x Examination) (results []result) {
	for _, s := range x.Failing.Losses {
		results = append(results, subscriptionResult(s.ID, triage.Loss(s.Bytes, x.At.Sub(s.At))))
	}
	if more := x.Failing.LossCount - len(x.Failing.Losses); more > 0 {
		results = append(results, warning("", "further subscriptions that have lost messages: %d; run `mainstem subscription list`", more))
	}
	for i := range results {
		results[i].risk = "these messages are never handled, and more can follow; this warning ends a day after the last loss"
	}
	return results
}

// subscriptionResult is a warning even for a critical problem, because the cluster itself is healthy.
func subscriptionResult(id string, p triage.Problem) result {
	return warning("", "subscription %q: %s", id, p.Text).
		withFix("%s For details, run `mainstem subscription show ID`, and see docs/runbooks/Consumers.md", p.Fix)
}
