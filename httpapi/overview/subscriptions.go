package overview

import (
	"context"
	"fmt"
	"sync"
	"time"

	"mainstem/cluster/doctor"
	"mainstem/stream/subs"
)

// failingListedMax limits the failing subscriptions that the overview and the doctor name.
const failingListedMax = 20

// failingSubscriptions reads the subscriptions of this node. It asks the leader only if a delivery fails.
func (c *Collector) failingSubscriptions(ctx context.Context) *doctor.FailingSubscriptions {
	failing := &doctor.FailingSubscriptions{Oldest: []doctor.FailingSubscription{}}
	if c.cfg.EachSubscription == nil {
		return failing
	}
	webhookErrors := sync.OnceValue(func() map[uint64]string { return c.DeliveryErrors(ctx) })
	c.cfg.EachSubscription(func(s *subs.Subscription) bool {
		failing.Total++
		addRecentLoss(failing, s)
		deliveryFails := s.Failed && (s.Pending > 0 || s.WakeID != "") // Without work, no delivery would end the failure.
		if !deliveryFails && s.Group.FailingLinks == 0 {
			return true
		}
		failing.Count++
		switch {
		case failing.Count > failingListedMax:
		case deliveryFails:
			failing.Oldest = append(failing.Oldest, doctor.FailingSubscription{
				ID: string(s.ID), Reason: s.FailureReason(webhookErrors()[s.Number]), Failures: s.Retries})
		default: // The overview can be public, so it has neither stream names nor handler errors.
			failing.Oldest = append(failing.Oldest, doctor.FailingSubscription{
				ID: string(s.ID), Reason: fmt.Sprintf("the handler or its worker has failed on %d of its streams", s.Group.FailingLinks)})
		}
		return true
	})
	return failing
}

func addRecentLoss(to *doctor.FailingSubscriptions, s *subs.Subscription) {
	at := time.UnixMilli(int64(s.Lost.At)).UTC()
	if s.Lost.At == 0 || time.Since(at) >= doctor.RecentLoss {
		return
	}
	to.LossCount++
	if to.LossCount <= failingListedMax {
		to.Losses = append(to.Losses, doctor.SubscriptionLoss{ID: string(s.ID), Bytes: s.Lost.Bytes, At: at})
	}
}
