package metricset

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Sum returns the sum of counters.
func Sum(counters ...prometheus.Counter) (sum float64) {
	for _, c := range counters {
		var m dto.Metric
		_ = c.Write(&m) // fails only for an unknown type of metric
		sum += m.GetCounter().GetValue()
	}
	return sum
}
