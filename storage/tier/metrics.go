package tier

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/storage"
	"mainstem/stream"
)

type metrics struct {
	requests, failures, bytes    *prometheus.CounterVec // by operation
	damaged, cacheHits           prometheus.Counter
	ready, copyFound, cacheBytes prometheus.Gauge
}

// The values of the label operation.
const (
	opPut    = "put"
	opGet    = "get"
	opDelete = "delete"
	opList   = "list"
)

// oneIf has the values of a gauge for a condition.
var oneIf = map[bool]float64{true: 1}

func newMetrics(r prometheus.Registerer, engine *storage.Engine) *metrics {
	byOperation := func(name, help string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"operation"})
		for _, operation := range []string{opPut, opGet, opDelete, opList} {
			v.WithLabelValues(operation)
		}
		return v
	}
	m := &metrics{
		requests: byOperation("mainstem_tier_requests_total", "Number of requests to the object store."),
		failures: byOperation("mainstem_tier_request_failures_total", "Number of failed requests to the object store."),
		bytes:    byOperation("mainstem_tier_transferred_bytes_total", "Bytes sent to and read from the object store."),
		damaged: prometheus.NewCounter(prometheus.CounterOpts{Name: "mainstem_tier_damaged_total",
			Help: "Number of reads that found a damaged or missing object."}),
		cacheHits: prometheus.NewCounter(prometheus.CounterOpts{Name: "mainstem_tier_cache_hits_total",
			Help: "Number of extents that were read from the cache in memory or on disk."}),
		ready: prometheus.NewGauge(prometheus.GaugeOpts{Name: "mainstem_tier_ready",
			Help: "1 if the last check of this node has found the marker, and no copy of the cluster, in the store."}),
		copyFound: prometheus.NewGauge(prometheus.GaugeOpts{Name: "mainstem_tier_copy_found",
			Help: "1 if this leader shares the store with a copy or the original of its data directory."}),
		cacheBytes: prometheus.NewGauge(prometheus.GaugeOpts{Name: "mainstem_tier_cache_bytes",
			Help: "Size of the disk cache for archived data."}),
	}
	r.MustRegister(m.requests, m.failures, m.bytes, m.damaged, m.cacheHits, m.ready, m.copyFound, m.cacheBytes)
	gauge := func(name, help string, value func(stream.TierState) uint64) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			s, err := engine.Tier().State()
			if err != nil {
				return math.NaN()
			}
			return float64(value(s))
		}))
	}
	gauge("mainstem_tier_archived_bytes", "Size of the data of streams that is only in the object store.",
		func(s stream.TierState) uint64 { return s.ArchivedBytes })
	gauge("mainstem_tier_local_limit_bytes", "Value of tier.local_bytes on the leader, or 0 without a tier.",
		localLimit)
	gauge("mainstem_tier_objects", "Number of objects, including those that wait for their deletion.",
		func(s stream.TierState) uint64 { return s.Objects })
	gauge("mainstem_tier_object_bytes", "Size of all objects, including those that wait for their deletion.",
		func(s stream.TierState) uint64 { return s.ObjectBytes })
	return m
}
