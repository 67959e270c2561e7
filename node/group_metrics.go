package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// Clients choose the IDs of subscriptions, so the number of series is limited.
const (
	ofGroups = " Only the 500 oldest subscriptions that use fetch have a series."
	ofAll    = " The 500 oldest subscriptions that use fetch have a series, and up to 500 others while they need attention."

	failingWebhooksMax = 500
	recentLossesMax    = 10
)

var (
	pendingStreamsDesc = groupDesc("mainstem_subscription_pending_streams",
		"Number of streams with unacknowledged messages, including leased and failing streams, but not waiting ones."+ofGroups)
	waitingStreamsDesc = groupDesc("mainstem_subscription_waiting_streams",
		"Number of streams whose handler has asked for the next message at a later time."+ofGroups)
	failingStreamsDesc = groupDesc("mainstem_subscription_failing_streams", "Number of streams whose next message has failed."+ofGroups)
	stuckStreamsDesc   = groupDesc("mainstem_subscription_stuck_streams",
		"Number of streams whose next message has failed at least five times."+ofGroups)
	workersDesc = groupDesc("mainstem_subscription_workers",
		"Number of workers, except those that have ignored available work for a lease period."+ofGroups)
	failingWorkersDesc = groupDesc("mainstem_subscription_failing_workers",
		"Number of workers that have failed in at least three streams since their last success."+ofGroups)
	longestCallDesc = groupDesc("mainstem_subscription_longest_call_seconds", "Longest time for which a leased stream has made no progress."+ofGroups)
	pausedDesc      = groupDesc("mainstem_subscription_paused", "Whether an operator has paused the subscription."+ofAll)
	unattendedDesc  = groupDesc("mainstem_subscription_unattended_seconds",
		"Time for which a backlog has had no worker, or 0 during the first lease period and while paused."+ofAll)
	lostBytesDesc = groupDesc("mainstem_subscription_lost_bytes_total",
		"Size of the data that expiry or retention has removed before the subscription acknowledged it."+ofAll)
	lastLossDesc = groupDesc("mainstem_subscription_last_loss_seconds",
		"Time since expiry or retention last removed data that the subscription had not acknowledged. Only the ten shortest times have a series.")
	failedDeliveriesDesc = groupDesc("mainstem_subscription_failed_deliveries",
		"Number of consecutive failed webhook deliveries. Only the 500 oldest failing webhooks with a backlog have a series.")
)

func groupDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"subscription"}, nil)
}

// groupCollector reports the consumer groups, also idle ones: an autoscaler cannot tell a missing series from a failed scrape.
type groupCollector struct{ machine *fsm.Machine }

func (groupCollector) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{pendingStreamsDesc, waitingStreamsDesc, failingStreamsDesc, stuckStreamsDesc, workersDesc,
		failingWorkersDesc, longestCallDesc, pausedDesc, unattendedDesc, lostBytesDesc, lastLossDesc, failedDeliveriesDesc} {
		out <- desc
	}
}

func (c groupCollector) Collect(out chan<- prometheus.Metric) {
	stats, now := c.machine.SubscriptionStats(), stream.TimeOf(time.Now())
	gauge := func(desc *prometheus.Desc, s *subs.Subscription, value float64) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, string(s.ID))
	}
	for _, s := range stats.Groups {
		gauge(pendingStreamsDesc, s, float64(s.Pending))
		gauge(waitingStreamsDesc, s, float64(s.Group.WaitingLinks))
		gauge(failingStreamsDesc, s, float64(s.Group.FailingLinks))
		gauge(stuckStreamsDesc, s, float64(s.Group.StuckLinks))
		if a, err := s.Attendance(c.machine.EachWorker, now); err == nil { // A failed read must not fail the whole scrape.
			gauge(workersDesc, s, float64(s.Group.Workers-a.Absent))
			gauge(failingWorkersDesc, s, float64(a.Failing))
			gauge(longestCallDesc, s, secondsSince(a.RunningSince, now))
		}
	}
	for _, s := range stats.Others {
		if s.IsPaused() || s.Lost.Bytes > 0 || s.UnattendedSince(now) != 0 {
			stats.Groups = append(stats.Groups, s)
		}
	}
	for _, s := range stats.Groups {
		paused := 0.0
		if s.IsPaused() {
			paused = 1
		}
		gauge(pausedDesc, s, paused)
		gauge(unattendedDesc, s, secondsSince(s.UnattendedSince(now), now))
		out <- prometheus.MustNewConstMetric(lostBytesDesc, prometheus.CounterValue, float64(s.Lost.Bytes), string(s.ID))
	}
	if stats.Failing > 0 {
		c.collectFailingWebhooks(out)
	}
	for _, s := range c.recentLosses() {
		gauge(lastLossDesc, s, secondsSince(s.Lost.At, now))
	}
}

// recentLosses looks at all subscriptions, so that no loss escapes the alert. The counter of lost bytes covers only the oldest ones.
func (c groupCollector) recentLosses() (list []*subs.Subscription) {
	c.machine.EachSubscription(func(s *subs.Subscription) bool {
		if s.Lost.At != 0 {
			list = append(list, s)
		}
		return true
	})
	slices.SortFunc(list, func(a, b *subs.Subscription) int {
		return cmp.Or(cmp.Compare(b.Lost.At, a.Lost.At), cmp.Compare(a.Number, b.Number))
	})
	return list[:min(len(list), recentLossesMax)]
}

// collectFailingWebhooks omits those without a backlog, because no delivery would end their failure.
func (c groupCollector) collectFailingWebhooks(out chan<- prometheus.Metric) {
	count := 0
	c.machine.EachSubscription(func(s *subs.Subscription) bool {
		if s.Config.Kind == subs.Webhook && s.Failed && s.Pending > 0 {
			out <- prometheus.MustNewConstMetric(failedDeliveriesDesc, prometheus.GaugeValue, float64(s.Retries), string(s.ID))
			count++
		}
		return count < failingWebhooksMax
	})
}

// secondsSince returns 0 for a time that is not set.
func secondsSince(at, now stream.Time) float64 {
	if at == 0 || at > now {
		return 0
	}
	return float64(now-at) / 1000
}
