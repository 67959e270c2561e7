package node

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/fsm"
	"mainstem/internal/metricset"
	"mainstem/stream/subs"
)

// registerSubscriptionMetrics registers the metrics of all subscriptions.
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
			if len(f.Lagging) == 0 {
				return 0
			}
			return lagOf(f.Lagging[0], time.Now()).Seconds()
		})
	r.MustRegister(lagCollector(m.SubscriptionStats), groupCollector{m})
	counter("mainstem_subscription_wakes_total", "Number of wakes that this node has applied.",
		func(f fsm.SubscriptionStats) uint64 { return f.WakesStarted })
	counter("mainstem_subscription_lease_expiries_total", "Number of expired leases that this node has applied.",
		func(f fsm.SubscriptionStats) uint64 { return f.LeasesExpired })
}

func lagOf(s *subs.Subscription, now time.Time) time.Duration {
	return max(0, now.Sub(time.UnixMilli(int64(s.LagsSince()))))
}

// namedLagMin keeps the subscriptions that follow their streams from adding a series with each scrape.
const namedLagMin = time.Second

var lagDesc = prometheus.NewDesc("mainstem_subscription_lag_seconds",
	"Time for which a subscription has had data that no worker has acknowledged. Only the ten longest times above a second have a series.",
	[]string{"subscription"}, nil)

// lagCollector names the subscriptions that lag most. Clients choose the IDs, so the number of series is limited.
type lagCollector func() fsm.SubscriptionStats

func (lagCollector) Describe(out chan<- *prometheus.Desc) { out <- lagDesc }

func (read lagCollector) Collect(out chan<- prometheus.Metric) {
	for _, s := range read().Lagging {
		if lag := lagOf(s, time.Now()); lag > namedLagMin {
			out <- prometheus.MustNewConstMetric(lagDesc, prometheus.GaugeValue, lag.Seconds(), string(s.ID))
		}
	}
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
