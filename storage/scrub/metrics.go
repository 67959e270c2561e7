package scrub

import (
	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/metricset"
)

type metrics struct {
	bytes       prometheus.Counter
	differences prometheus.Counter
	ranges      *prometheus.CounterVec
	passes      prometheus.Counter
	lastPass    prometheus.Gauge
	pass        passTimer
}

func newMetrics(cfg Config) *metrics {
	m := &metrics{
		bytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "mainstem_scrub_bytes_total", Help: "Bytes that the scrub has read."}),
		differences: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "mainstem_scrub_mismatch_total", Help: "Ranges of keys in which replicas differ at the same log index."}),
		ranges: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstem_scrub_ranges_total", Help: "Ranges of keys that this node has compared with the other replicas, by result."},
			[]string{"result"}),
		passes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "mainstem_scrub_passes_total", Help: "Times that the scrub has verified all files of this node without an error."}),
		lastPass: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mainstem_scrub_last_pass_timestamp_seconds",
			Help: "Unix time at which the scrub last verified all files of this node without an error; 0 before the first time."}),
	}
	damaged := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "mainstem_replica_damaged", Help: "1 if the data of this node is damaged. The node then serves no reads.",
	}, func() float64 {
		if cfg.Health.Damage() != "" {
			return 1
		}
		return 0
	})
	period := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "mainstem_scrub_period_seconds",
		Help: "Time between two verifications of a file: the longest of storage.scrub_interval, the last pass and the running pass.",
	}, func() float64 { return max(cfg.Interval, m.pass.duration(cfg.Now())).Seconds() })
	cfg.Metrics.MustRegister(m.bytes, m.differences, m.ranges, m.passes, m.lastPass, damaged, period)
	for _, result := range resultNames {
		m.ranges.WithLabelValues(result) // alerts need a value from the start
	}
	return m
}

// Differences returns the number of ranges in which replicas have differed.
func (s *Scrubber) Differences() float64 { return metricset.Sum(s.metrics.differences) }
