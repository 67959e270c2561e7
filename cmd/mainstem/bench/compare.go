package bench

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// Comparison has the results of two servers. Their runs alternate, so that other load on the
// machine affects both.
type Comparison struct {
	Runs   [2][]*Result       `json:"runs"`
	Median [2]*Result         `json:"median"` // of each value
	Ratios map[string]float64 `json:"ratios"` // median of the first server / median of the second server
	OK     bool               `json:"ok"`     // All runs are OK.
}

// Compare runs a scenario for two servers, and alternates between them. It calls each for each result.
func Compare(ctx context.Context, a, b Config, rounds int, each func(*Result)) (*Comparison, error) {
	c := &Comparison{OK: true}
	for round := range rounds {
		order := []int{0, 1}
		if round%2 == 1 { // so that neither server is always the first one
			slices.Reverse(order)
		}
		for _, i := range order {
			r, err := Run(ctx, [2]Config{a, b}[i])
			if err != nil {
				return nil, fmt.Errorf("round %d: %w", round+1, err)
			}
			each(r)
			c.Runs[i] = append(c.Runs[i], r)
			c.OK = c.OK && r.OK
		}
	}
	c.Median = [2]*Result{Median(c.Runs[0]), Median(c.Runs[1])}
	c.Ratios = map[string]float64{}
	first, second := valuesOf(c.Median[0]), valuesOf(c.Median[1])
	for name, value := range first {
		if second[name] > 0 {
			c.Ratios[name] = value / second[name]
		}
	}
	return c, nil
}

// valuesOf returns the values that a comparison shows, by name.
func valuesOf(r *Result) map[string]float64 {
	values := map[string]float64{}
	if r == nil {
		return values
	}
	maps.Copy(values, r.Rates)
	for name, l := range r.Latencies {
		values[name+" latency, median in ms"] = l.P50
		values[name+" latency, 99th percentile in ms"] = l.P99
	}
	return values
}

// Median returns a result that has the median of each value. It returns nil if there are no runs.
// The result is OK if all runs are.
func Median(runs []*Result) *Result {
	if len(runs) == 0 {
		return nil
	}
	median := func(value func(*Result) float64) float64 {
		var values []float64
		for _, r := range runs {
			values = append(values, value(r))
		}
		slices.Sort(values)
		return values[len(values)/2]
	}
	m := *runs[len(runs)-1]
	m.Rates, m.Latencies = map[string]float64{}, map[string]Latency{}
	for name := range runs[0].Rates {
		m.Rates[name] = median(func(r *Result) float64 { return r.Rates[name] })
	}
	for name := range runs[0].Latencies {
		of := func(value func(Latency) float64) float64 {
			return median(func(r *Result) float64 { return value(r.Latencies[name]) })
		}
		m.Latencies[name] = Latency{
			Count: runs[0].Latencies[name].Count,
			Mean:  of(func(l Latency) float64 { return l.Mean }),
			P50:   of(func(l Latency) float64 { return l.P50 }),
			P90:   of(func(l Latency) float64 { return l.P90 }),
			P99:   of(func(l Latency) float64 { return l.P99 }),
			P999:  of(func(l Latency) float64 { return l.P999 }),
			Max:   of(func(l Latency) float64 { return l.Max }),
		}
	}
	for _, r := range runs {
		m.OK = m.OK && r.OK
	}
	return &m
}
