package conditions

import "github.com/prometheus/client_golang/prometheus"

// metrics has one series for each kind, also while it does not stand. Subjects are no labels.
type metrics struct {
	list     *List
	severity *prometheus.Desc
}

func newMetrics(l *List) metrics {
	return metrics{list: l, severity: prometheus.NewDesc("mainstem_condition",
		"1 while a condition of this kind is a warning on this node, 2 while it is critical, otherwise 0. "+
			"The label alert names the alert that covers the kind.",
		[]string{"kind", "runbook", "alert"}, nil)}
}

// Describe implements prometheus.Collector.
func (m metrics) Describe(out chan<- *prometheus.Desc) { out <- m.severity }

// Collect implements prometheus.Collector.
func (m metrics) Collect(out chan<- prometheus.Metric) {
	worst := map[string]int{}
	for _, c := range m.list.all() {
		worst[c.Kind] = max(worst[c.Kind], c.Severity.rank())
	}
	for _, k := range declared {
		out <- prometheus.MustNewConstMetric(m.severity, prometheus.GaugeValue, float64(worst[k.Name]), k.Name, k.Runbook, k.Alert())
	}
}
