package overview

import (
	"context"
	"slices"
	"sync"
	"time"

	"mainstem/cluster/doctor"
	"mainstem/cluster/doctor/triage"
	"mainstem/stream"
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
		if n := s.Group.DeferredLinks; n > 0 && len(failing.Deferrals) < failingListedMax {
			failing.Deferrals = append(failing.Deferrals, doctor.SubscriptionDeferral{ID: string(s.ID), Streams: n})
		}
		if !triage.DeliveryFails(s) && s.Group.FailingLinks == 0 {
			return true
		}
		failing.Count++
		if failing.Count <= failingListedMax {
			failing.Oldest = append(failing.Oldest, c.describeFailing(s, webhookErrors))
		}
		return true
	})
	return failing
}

func (c *Collector) describeFailing(s *subs.Subscription, webhookErrors func() map[uint64]string) doctor.FailingSubscription {
	f, webhookError := doctor.FailingSubscription{ID: string(s.ID)}, ""
	if s.Failed {
		webhookError = webhookErrors()[s.Number]
	}
	d, err := triage.Of(s, c.cfg.Groups, webhookError, stream.TimeOf(time.Now()))
	f.Problems = slices.DeleteFunc(d.Problems, func(p triage.Problem) bool { return !p.IsFailure() })
	switch {
	case triage.DeliveryFails(s):
		f.Reason, f.Failures = s.FailureReason(webhookError), s.Retries
	case err != nil:
		f.Reason = "the node cannot read its streams"
	case len(f.Problems) > 0:
		f.Reason = f.Problems[0].Text
	}
	return f
}

func addRecentLoss(to *doctor.FailingSubscriptions, s *subs.Subscription) {
	at := time.UnixMilli(int64(s.Lost.At)).UTC()
	if s.Lost.At == 0 || time.Since(at) >= triage.RecentLoss {
		return
	}
	to.LossCount++
	if to.LossCount <= failingListedMax {
		to.Losses = append(to.Losses, doctor.SubscriptionLoss{ID: string(s.ID), Bytes: s.Lost.Bytes, At: at})
	}
}
