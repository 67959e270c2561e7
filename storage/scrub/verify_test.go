package scrub_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/tasks"
	"mainstem/storage"
	"mainstem/storage/scrub"
)

func TestPeriodFollowsSlowPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry, next := prometheus.NewRegistry(), 5*time.Hour // Each pass takes a third of the previous one.
		s, err := scrub.New(scrub.Config{NodeID: "a", Interval: time.Hour, Poll: time.Minute, Metrics: registry,
			Health: scrub.NewHealth(scrub.HealthConfig{Replica: lastReplica{}}),
			Stores: []scrub.Store{{Name: "database", Verify: func(ctx context.Context, _ storage.Pace) error {
				defer func() { next /= 3 }()
				return tasks.Sleep(ctx, next)
			}}}})
		if err != nil {
			t.Fatal(err)
		}
		go s.Run(t.Context(), func() []scrub.Member { return nil })
		time.Sleep(6 * time.Minute) // The first pass begins.
		for i, want := range []float64{1, 3, 5, 1} {
			families, _ := registry.Gather()
			got := 0.0
			for _, f := range families {
				if f.GetName() == "mainstem_scrub_period_seconds" {
					got = f.Metric[0].Gauge.GetValue() / 3600
				}
			}
			if got != want {
				t.Fatalf("after %d hours: got a period of %v hours, want %v", 3*i, got, want)
			}
			time.Sleep(3 * time.Hour)
		}
	})
}
