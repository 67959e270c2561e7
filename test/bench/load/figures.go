package main

import (
	"fmt"
	"slices"
	"time"
)

// result is a message that was acknowledged or delivered.
type result struct {
	at      time.Duration // since the end of the warm-up
	latency float32       // in milliseconds
}

// period is a part of a run, with its results in the order of their arrival.
type period struct {
	results  []result
	from, to time.Duration
}

// part returns the ith of n parts. They are equally long, or with -total, have equally many results.
func (p period) part(i, n int) period {
	boundary := func(i int) (int, time.Duration) {
		if index := len(p.results) * i / n; *total > 0 && index > 0 {
			return index, p.results[index-1].at
		}
		at := p.from + (p.to-p.from)*time.Duration(i)/time.Duration(n)
		index, _ := slices.BinarySearchFunc(p.results, at, func(r result, at time.Duration) int { return int(r.at - at) })
		return index, at
	}
	first, from := boundary(i)
	end, to := boundary(i + 1)
	return period{p.results[first:end], from, to}
}

func (p period) throughput() float64 { return float64(len(p.results)) / (p.to - p.from).Seconds() }

// latency returns a percentile in milliseconds, or 0 without results.
func (p period) latency(percentile int) float64 {
	sorted := make([]float32, max(1, len(p.results)))
	for i, r := range p.results {
		sorted[i] = r.latency
	}
	slices.Sort(sorted)
	return float64(sorted[len(sorted)*percentile/100])
}

// longestPause returns the longest time without a result, in milliseconds.
func (p period) longestPause() float64 {
	last, longest := p.from, time.Duration(0)
	for _, r := range p.results {
		last, longest = r.at, max(longest, r.at-last)
	}
	return max(longest, p.to-last).Seconds() * 1000
}

func (p period) figures() map[string]float64 {
	figures, measured := map[string]float64{}, p
	if *steady {
		measured = p.part(1, 2)
		figures["longest pause"] = p.part(0, 1).longestPause()
		figures["first tenth"], figures["last tenth"] = p.part(0, 10).throughput(), p.part(9, 10).throughput()
		for i := range 3 {
			figures[fmt.Sprint("p99 of third ", i+1)] = p.part(i, 3).latency(99)
		}
	}
	figures["throughput"], figures["measured appends"] = measured.throughput(), float64(len(measured.results))
	figures["fastest"], figures["p50"], figures["p99"] = measured.latency(0), measured.latency(50), measured.latency(99)
	return figures
}
