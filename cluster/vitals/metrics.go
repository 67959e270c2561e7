package vitals

import (
	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/conditions"
	"mainstem/internal/metricset"
)

// metrics has labels only with the names in table.go.
type metrics struct {
	monitor                               *Monitor
	ratio, reached, refusals, wait, stuck *prometheus.Desc
}

func newMetrics(m *Monitor) metrics {
	desc := func(name, label, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{label}, nil)
	}
	return metrics{
		monitor: m,
		ratio:   desc("mainstem_limit_used_ratio", "limit", "Used share of each limit that can refuse all clients."),
		reached: desc("mainstem_limit_reached", "limit", "1 while a limit refuses requests. For stored data, the highest value of all nodes counts."),
		refusals: desc("mainstem_limit_refusals_total", "limit",
			"Requests that a limit has refused while at least half of it was in use."),
		wait:  desc("mainstem_task_wait_seconds", "task", "Time for which the oldest work of a background task has been due."),
		stuck: desc("mainstem_task_stuck", "task", "1 if the work of a background task is overdue, otherwise 0."),
	}
}

// Describe implements prometheus.Collector.
func (m metrics) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.ratio, m.reached, m.refusals, m.wait, m.stuck} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m metrics) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, name string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, name)
	}
	limits, tasks := m.monitor.watched()
	isLeader := m.monitor.cfg.IsLeader()
	for _, l := range limits {
		u := l.use("")
		gauge(m.ratio, u.Ratio(), l.Setting)
		gauge(m.reached, metricset.Bool(l.rate(u, isLeader) == conditions.LimitReached), l.Setting)
		out <- prometheus.MustNewConstMetric(m.refusals, prometheus.CounterValue, float64(l.refusals.Load()), l.Setting)
	}
	for _, t := range tasks {
		age := t.wait(isLeader).Age
		gauge(m.wait, age.Seconds(), t.Name)
		gauge(m.stuck, metricset.Bool(age > t.Patience), t.Name)
	}
}
