package storage

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/client_golang/prometheus"
)

// metricsTimeout limits how long a scrape waits for the metrics of pebble.
const metricsTimeout = 500 * time.Millisecond

type databaseMetric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
	read func(*pebble.Metrics) float64
}

// NewDatabaseMetrics returns a collector for the metrics of a database. It reads those of pebble at each scrape, and
// returns none after Engine.Close. Its counters start again at 0 when a snapshot replaces the database.
func NewDatabaseMetrics(e *Engine) prometheus.Collector {
	var metrics []databaseMetric
	add := func(kind prometheus.ValueType, name, help string, read func(*pebble.Metrics) float64) {
		metrics = append(metrics, databaseMetric{prometheus.NewDesc(name, help, nil, nil), kind, read})
	}
	gauge, counter := prometheus.GaugeValue, prometheus.CounterValue
	add(gauge, "mainstem_database_disk_bytes", "Size of the database on disk, including files that will be deleted.",
		func(m *pebble.Metrics) float64 {
			size := int64(m.DiskSpaceUsage())
			if in := e.current.Load(); in != nil {
				size += in.segments.diskBytes()
			}
			return float64(size)
		})
	add(gauge, "mainstem_database_memtable_bytes", "Size of the data that is in memory and not yet in tables on disk.",
		func(m *pebble.Metrics) float64 { return float64(m.MemTable.Size) })
	add(gauge, "mainstem_database_read_amplification", "Maximum number of tables that a read of one key searches.",
		func(m *pebble.Metrics) float64 { return float64(m.ReadAmp()) })
	add(gauge, "mainstem_database_compaction_debt_bytes", "Bytes that pending compactions have to rewrite.",
		func(m *pebble.Metrics) float64 { return float64(m.Compact.EstimatedDebt) })
	add(counter, "mainstem_database_compactions_total", "Number of compactions.",
		func(m *pebble.Metrics) float64 { return float64(m.Compact.Count) })
	add(counter, "mainstem_database_flushes_total", "Number of flushes from memory to tables on disk.",
		func(m *pebble.Metrics) float64 { return float64(m.Flush.Count) })
	add(counter, "mainstem_database_cache_hits_total", "Table blocks that were found in the cache.",
		func(m *pebble.Metrics) float64 { return float64(m.BlockCache.Hits) })
	add(counter, "mainstem_database_cache_misses_total", "Table blocks that were read from disk.",
		func(m *pebble.Metrics) float64 { return float64(m.BlockCache.Misses) })
	recent := &recentMetrics{read: e.metrics}
	return prometheus.CollectorFunc(func(out chan<- prometheus.Metric) {
		if e.current.Load() == nil {
			return
		}
		values := recent.get()
		if values == nil {
			return
		}
		for _, m := range metrics {
			out <- prometheus.MustNewConstMetric(m.desc, m.kind, m.read(values))
		}
	})
}

// recentMetrics keeps the metrics of a node available on a frozen disk. Pebble returns none while it writes its MANIFEST.
type recentMetrics struct {
	read func() *pebble.Metrics

	mu      sync.Mutex    // guards the following fields
	reading chan struct{} // closed at the end of the running read; nil if there is none
	last    *pebble.Metrics
}

// get returns the current values. After metricsTimeout, it returns the previous ones, or nil. Engine.Close waits for the read.
func (r *recentMetrics) get() *pebble.Metrics {
	r.mu.Lock()
	if r.reading == nil {
		r.reading = make(chan struct{})
		go r.update()
	}
	done := r.reading
	r.mu.Unlock()
	select {
	case <-done:
	case <-time.After(metricsTimeout):
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

func (r *recentMetrics) update() {
	values := r.read()
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.reading)
	r.reading, r.last = nil, values
}
