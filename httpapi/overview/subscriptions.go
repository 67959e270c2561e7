package overview

import (
	"context"

	"mainstem/cluster/doctor"
	"mainstem/stream/subs"
)

// failingListedMax limits the failing subscriptions that the overview and the doctor name.
const failingListedMax = 20

// failingSubscriptions reads the subscriptions of this node. It asks the leader only if one fails.
func (c *Collector) failingSubscriptions(ctx context.Context) *doctor.FailingSubscriptions {
	failing := &doctor.FailingSubscriptions{Oldest: []doctor.FailingSubscription{}}
	if c.cfg.EachSubscription == nil {
		return failing
	}
	var webhookErrors map[uint64]string
	c.cfg.EachSubscription(func(s *subs.Subscription) bool {
		failing.Total++
		if !s.Failed || s.Pending == 0 && s.WakeID == "" { // Without work, no delivery would end the failure.
			return true
		}
		if failing.Count++; failing.Count == 1 {
			webhookErrors = c.DeliveryErrors(ctx)
		}
		if failing.Count <= failingListedMax {
			failing.Oldest = append(failing.Oldest, doctor.FailingSubscription{
				ID: string(s.ID), Reason: s.FailureReason(webhookErrors[s.Number]), Failures: s.Retries})
		}
		return true
	})
	return failing
}
