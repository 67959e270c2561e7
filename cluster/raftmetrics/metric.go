package raftmetrics

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"
)

// metric describes how a measurement of a library is exported.
type metric struct {
	key        string // name in the library
	name, help string
	kind       kind
	labels     prometheus.Labels // constant; distinguishes metrics with the same name
	scale      float64           // converts the unit of the library; 0 means 1
	buckets    []float64         // nil: from 50 µs to 7.5 s
}

type kind uint8

const (
	counter kind = iota
	gauge
	histogram
	histogramByMember
)

// target creates the Prometheus metric.
func (m metric) target() (target, prometheus.Collector) {
	t := target{scale: cmp.Or(m.scale, 1)}
	switch m.kind {
	case counter:
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: m.name, Help: m.help, ConstLabels: m.labels})
		t.counter = c
		return t, c
	case gauge:
		g := prometheus.NewGauge(prometheus.GaugeOpts{Name: m.name, Help: m.help, ConstLabels: m.labels})
		t.gauge = g
		return t, g
	}
	opts := prometheus.HistogramOpts{Name: m.name, Help: m.help, ConstLabels: m.labels, Buckets: m.buckets}
	if opts.Buckets == nil {
		opts.Buckets = prometheus.ExponentialBuckets(50e-6, 2.5, 14)
	}
	if m.kind == histogramByMember {
		vec := prometheus.NewHistogramVec(opts, []string{"member"})
		t.byMember = vec
		return t, vec
	}
	h := prometheus.NewHistogram(opts)
	t.observer = h
	return t, h
}

// target is the Prometheus metric of one measurement. One of the fields after scale is set.
type target struct {
	scale    float64 // converts the unit of the library
	counter  prometheus.Counter
	gauge    prometheus.Gauge
	observer prometheus.Observer
	byMember *prometheus.HistogramVec
}
