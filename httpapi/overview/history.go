package overview

import (
	"maps"
	"slices"
	"strings"
	"time"

	"mainstem/httpapi/adminapi/wire"
)

const (
	step       = 5 * time.Second
	samplesMax = int(15*time.Minute/step) + 1
)

// sample is the activity of one node. Appends and Latency are totals in history.counters, and rates per second
// in history.samples. Readers is always the current number.
type sample struct {
	Appends float64 `json:"a,omitempty"`
	Readers float64 `json:"r,omitempty"`
	// Latency has the appends of each histogram bucket, by its upper bound. Nodes send buckets, because the p99 of
	// the cluster cannot be computed from the p99 of each node.
	Latency map[time.Duration]float64 `json:"l,omitempty"`
}

// history has the rates of one node, oldest first.
type history struct {
	samples  []sample
	counters sample
	at       time.Time // of counters
}

// add records the rates since the last call. After a pause of the process, it fills all missed steps.
func (h *history) add(counters sample, now time.Time) {
	elapsed := now.Sub(h.at)
	if elapsed < step/2 {
		return
	}
	rates := sample{Appends: (counters.Appends - h.counters.Appends) / elapsed.Seconds(), Readers: counters.Readers,
		Latency: map[time.Duration]float64{}}
	for bound, n := range counters.Latency {
		if n -= h.counters.Latency[bound]; n > 0 {
			rates.Latency[bound] = n / elapsed.Seconds()
		}
	}
	for range min(int(elapsed.Round(step)/step), samplesMax) {
		h.samples = append(h.samples, rates)
	}
	h.samples, h.counters, h.at = h.samples[max(0, len(h.samples)-samplesMax):], counters, now
}

func countersOf(metrics families) sample {
	s := sample{Latency: map[time.Duration]float64{}}
	s.Readers = metrics.sum("mainstem_live_readers")
	for _, m := range metrics["mainstem_http_requests_total"].GetMetric() {
		if labelOf(m, "operation") == "append" && strings.HasPrefix(labelOf(m, "code"), "2") {
			s.Appends += m.GetCounter().GetValue()
		}
	}
	for _, m := range metrics["mainstem_http_request_seconds"].GetMetric() {
		if labelOf(m, "operation") != "append" {
			continue
		}
		var below uint64
		for _, b := range m.GetHistogram().GetBucket() {
			s.Latency[time.Duration(b.GetUpperBound()*float64(time.Second))] = float64(b.GetCumulativeCount() - below)
			below = b.GetCumulativeCount()
		}
	}
	return s
}

// sumHistories aligns the histories at their ends, so that the clocks of the nodes do not matter.
func sumHistories(histories [][]sample) []wire.Point {
	points := []wire.Point{}
	for age := range samplesMax {
		point, latency, found := wire.Point{}, map[time.Duration]float64{}, false
		for _, samples := range histories {
			if age >= len(samples) {
				continue
			}
			s := samples[len(samples)-1-age]
			found = true
			point.AppendsPerSecond += s.Appends
			point.LiveReaders += s.Readers
			for bound, n := range s.Latency {
				latency[bound] += n
			}
		}
		if found {
			point.P99Seconds = p99(latency)
			points = append(points, point)
		}
	}
	slices.Reverse(points)
	return points
}

// p99 interpolates within a bucket. Each bucket begins at half of its upper bound.
func p99(buckets map[time.Duration]float64) (seconds float64) {
	var rank float64
	for _, n := range buckets {
		rank += 0.99 * n
	}
	for _, bound := range slices.Sorted(maps.Keys(buckets)) {
		if n := buckets[bound]; n > 0 && rank <= n {
			return bound.Seconds() / 2 * (1 + rank/n)
		}
		rank -= buckets[bound]
	}
	return 0
}
