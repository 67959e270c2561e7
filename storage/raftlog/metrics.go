package raftlog

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/durable"
	"mainstem/internal/metricset"
)

// The values of the label store.
const (
	storeLog    = "log"
	storeStable = "stable"
)

// Metrics counts what the Raft log and the stable store of one node do. A nil *Metrics counts
// nothing.
type Metrics struct {
	fsync       *prometheus.HistogramVec
	corruptions map[string]prometheus.Counter // by store
}

// NewMetrics registers the metrics of this package. Call it once per registry.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		fsync: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "mainstem_fsync_seconds",
			Help: "Time until a write was durable, by store.",
			// 25 µs to 1.6 s: a good disk syncs in 0.1 ms, a bad one in a second.
			Buckets: prometheus.ExponentialBuckets(25e-6, 2, 17),
		}, []string{"store"}),
		corruptions: map[string]prometheus.Counter{
			storeLog:    durable.NewCorruptionCounter(r, storeLog),
			storeStable: durable.NewCorruptionCounter(r, storeStable),
		},
	}
	r.MustRegister(m.fsync)
	return m
}

func (m *Metrics) synced(store string, start time.Time) {
	if m != nil {
		m.fsync.WithLabelValues(store).Observe(time.Since(start).Seconds())
	}
}

func (m *Metrics) corruption(store string) {
	if m != nil {
		m.corruptions[store].Inc()
	}
}

// Damages returns the number of damaged records that were found.
func (m *Metrics) Damages() float64 {
	if m == nil {
		return 0
	}
	return metricset.Sum(m.corruptions[storeLog], m.corruptions[storeStable])
}
