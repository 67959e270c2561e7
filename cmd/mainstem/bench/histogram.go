package bench

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// latencyMax is the longest duration in a histogram. Longer ones count as this one.
const latencyMax = time.Minute

// histogram collects durations with three significant digits.
type histogram struct {
	mu    sync.Mutex // guards total
	total *hdrhistogram.Histogram
}

func newHistogram() *histogram {
	return &histogram{total: hdrhistogram.New(1, latencyMax.Microseconds(), 3)}
}

func (h *histogram) record(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	us := min(max(1, d.Microseconds()), latencyMax.Microseconds())
	_ = h.total.RecordValue(us) // The value is in the range of the histogram.
}

// merge adds the durations of another histogram.
func (h *histogram) merge(other *histogram) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.total.Merge(other.total)
}

func (h *histogram) summary() Latency {
	h.mu.Lock()
	defer h.mu.Unlock()
	quantile := func(q float64) float64 { return float64(h.total.ValueAtQuantile(q)) / 1000 }
	return Latency{
		Count: h.total.TotalCount(), Mean: h.total.Mean() / 1000, Max: float64(h.total.Max()) / 1000,
		P50: quantile(50), P90: quantile(90), P99: quantile(99), P999: quantile(99.9),
	}
}
