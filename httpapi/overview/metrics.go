package overview

import dto "github.com/prometheus/client_model/go"

// families has the metrics of this node by name.
type families map[string]*dto.MetricFamily

// sum returns the sum of all samples of a gauge or counter.
func (m families) sum(name string) (sum float64) {
	for _, s := range m[name].GetMetric() {
		sum += value(s)
	}
	return sum
}

// value returns the value of a gauge, a counter or an untyped metric. The other two are 0.
func value(s *dto.Metric) float64 {
	return s.GetGauge().GetValue() + s.GetCounter().GetValue() + s.GetUntyped().GetValue()
}

// labelOf returns the value of a label of a sample, or "".
func labelOf(s *dto.Metric, name string) string {
	for _, l := range s.GetLabel() {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// byLabel returns the samples of a gauge by the value of a label.
func (m families) byLabel(name, label string) map[string]float64 {
	values := map[string]float64{}
	for _, s := range m[name].GetMetric() {
		if key := labelOf(s, label); key != "" {
			values[key] = value(s)
		}
	}
	return values
}
