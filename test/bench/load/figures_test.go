package main

import (
	"testing"
	"time"
)

func set[T any](t *testing.T, flag *T, value T) {
	before := *flag
	t.Cleanup(func() { *flag = before })
	*flag = value
}

func TestSteadyFiguresDescribeTheSecondHalf(t *testing.T) {
	p := period{to: 20 * time.Second}
	for _, second := range []time.Duration{1, 2, 3, 4, 5, 12} {
		p.results = append(p.results, result{second * time.Second, float32(second)})
	}
	set(t, steady, true)
	for appends, want := range map[int][3]float64{0: {1. / 10, 12, 8000}, 6: {3. / 9, 5, 7000}} {
		set(t, total, appends)
		f := p.figures()
		if got := [3]float64{f["throughput"], f["p50"], f["longest pause"]}; got != want {
			t.Errorf("with -total=%d: got the throughput, p50 and pause %v, want %v", appends, got, want)
		}
	}
}
