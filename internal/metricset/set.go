package metricset

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
)

// Set is a set of registered metrics.
type Set struct {
	registry   prometheus.Registerer
	registered []prometheus.Collector
}

// Register registers all metrics, or none if it returns an error.
func Register(r prometheus.Registerer, metrics ...prometheus.Collector) (*Set, error) {
	s := &Set{registry: r}
	for _, m := range metrics {
		if err := r.Register(m); err != nil {
			s.Unregister()
			return nil, fmt.Errorf("register metrics: %w", err)
		}
		s.registered = append(s.registered, m)
	}
	return s, nil
}

// Unregister removes the metrics from their registry.
func (s *Set) Unregister() {
	for _, m := range s.registered {
		s.registry.Unregister(m)
	}
}

// Gauge returns a gauge that calls read at each scrape.
func Gauge(name, help string, read func() float64) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read)
}

// Counter returns a counter that calls read at each scrape.
func Counter(name, help string, read func() float64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, read)
}

// Bool returns 1 for true and 0 for false.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
