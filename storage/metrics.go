package storage

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/durable"
	"mainstem/internal/metricset"
)

// The values of the label store.
const (
	storeDatabase  = "database"
	storeSnapshots = "snapshots"
)

// Metrics counts the work of the database and the snapshots.
type Metrics struct {
	corruptions map[string]prometheus.Counter // by store
	freed       prometheus.Counter

	snapshotSeconds               prometheus.Histogram
	snapshotBytes, snapshotLatest prometheus.Gauge
}

// NewMetrics registers the metrics. Call it once per registry.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		corruptions: map[string]prometheus.Counter{
			storeDatabase:  durable.NewCorruptionCounter(r, storeDatabase),
			storeSnapshots: durable.NewCorruptionCounter(r, storeSnapshots),
		},
		freed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "mainstem_retention_freed_bytes_total",
			Help: "Bytes of streams that retention has removed from this node.",
		}),
		snapshotSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "mainstem_snapshot_seconds",
			Help: "Time to create or to receive a snapshot.",
			// 1 ms to 17 min: hard links on this node, gigabytes over a network.
			Buckets: prometheus.ExponentialBuckets(1e-3, 4, 11),
		}),
		snapshotBytes: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mainstem_snapshot_size_bytes", Help: "Size of the newest snapshot; 0 before the first.",
		}),
		snapshotLatest: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mainstem_snapshot_last_timestamp_seconds",
			Help: "Unix time at which the newest snapshot of this process was completed; 0 before the first.",
		}),
	}
	r.MustRegister(m.freed, m.snapshotSeconds, m.snapshotBytes, m.snapshotLatest)
	return m
}

// Damages returns the number of damaged files and blocks that were found.
func (m *Metrics) Damages() float64 {
	return metricset.Sum(m.corruptions[storeDatabase], m.corruptions[storeSnapshots])
}

// orUncounted returns unregistered metrics for nil.
func (m *Metrics) orUncounted() *Metrics {
	if m == nil {
		return NewMetrics(prometheus.NewRegistry())
	}
	return m
}

// countDamage counts err for a store if it is about damaged data, and returns it.
func (m *Metrics) countDamage(store string, err error) error {
	if errors.Is(err, ErrCorrupt) {
		m.corruptions[store].Inc()
	}
	return err
}

// snapshotCompleted counts a snapshot that was created or received.
func (m *Metrics) snapshotCompleted(start time.Time, size int64) {
	m.snapshotSeconds.Observe(time.Since(start).Seconds())
	m.snapshotBytes.Set(float64(size))
	m.snapshotLatest.SetToCurrentTime()
}
