package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/stream/subs"
)

func laggingSince(times ...time.Time) (list []*subs.Subscription) {
	for i, at := range times {
		list = append(list, &subs.Subscription{ID: subs.ID(rune('a' + i)), Pending: 1, PendingSince: stream.TimeOf(at)})
	}
	return list
}

func TestTheMetricOfTheLagNamesItsSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := prometheus.NewPedanticRegistry()
		r.MustRegister(lagCollector(func() fsm.SubscriptionStats {
			return fsm.SubscriptionStats{Lagging: laggingSince(time.Now().Add(-time.Minute), time.Now())}
		}))
		families, err := r.Gather()
		if err != nil || len(families) != 1 {
			t.Fatalf("got %v, %v", families, err)
		}
		if m := families[0].GetMetric(); len(m) != 1 || m[0].GetLabel()[0].GetValue() != "a" || m[0].GetGauge().GetValue() != 60 {
			t.Fatalf("got %v", m)
		}
	})
}
