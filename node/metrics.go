package node

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/fsm"
	"mainstem/internal/metricset"
)

// registerSubscriptionMetrics registers the metrics of all subscriptions. No label has a value that a
// client controls.
func registerSubscriptionMetrics(r prometheus.Registerer, m *fsm.Machine) {
	gauge := func(name, help string, value func(fsm.SubscriptionStats) float64) {
		r.MustRegister(metricset.Gauge(name, help, func() float64 { return value(m.SubscriptionStats()) }))
	}
	counter := func(name, help string, value func(fsm.SubscriptionStats) uint64) {
		r.MustRegister(metricset.Counter(name, help, func() float64 { return float64(value(m.SubscriptionStats())) }))
	}
	gauge("mainstem_subscriptions", "Number of subscriptions.",
		func(f fsm.SubscriptionStats) float64 { return float64(f.Count) })
	gauge("mainstem_subscriptions_failed", "Number of subscriptions whose last wake could not be delivered.",
		func(f fsm.SubscriptionStats) float64 { return float64(f.Failed) })
	gauge("mainstem_subscriptions_oldest_pending_seconds",
		"Longest time for which a subscription has had data that no worker has acknowledged.",
		func(f fsm.SubscriptionStats) float64 {
			if f.OldestPending == 0 {
				return 0
			}
			return max(0, time.Since(time.UnixMilli(int64(f.OldestPending))).Seconds())
		})
	counter("mainstem_subscription_wakes_total", "Number of wakes that this node has applied.",
		func(f fsm.SubscriptionStats) uint64 { return f.WakesStarted })
	counter("mainstem_subscription_lease_expiries_total", "Number of expired leases that this node has applied.",
		func(f fsm.SubscriptionStats) uint64 { return f.LeasesExpired })
}

// registerLeaseMetrics registers the metrics of writer leases.
func registerLeaseMetrics(r prometheus.Registerer, m *fsm.Machine) {
	r.MustRegister(
		metricset.Gauge("mainstem_writer_leases", "Number of active writer leases on the leader, and 0 on other nodes.",
			func() float64 { return float64(m.ActiveLeases()) }),
		metricset.Counter("mainstem_writer_lease_expiries_total",
			"Number of streams that this node has closed because their writer lease expired.",
			func() float64 { return float64(m.ExpiredLeases()) }))
}

func registerRunMetrics(r prometheus.Registerer, untaken func() fsm.Untaken) {
	r.MustRegister(metricset.Gauge("mainstem_runs_not_taken",
		"Number of streams that have been closed for longer than their label take_within allows, on the leader, and 0 on other nodes.",
		func() float64 { return float64(untaken().Count) }))
}
