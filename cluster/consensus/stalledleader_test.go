package consensus_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster"
)

// gaugeSum adds the values of a gauge over its labels.
func gaugeSum(t *testing.T, registry *prometheus.Registry, name string) (sum float64) {
	t.Helper()
	families, err := registry.Gather()
	for _, family := range families {
		if family.GetName() == name {
			for _, m := range family.GetMetric() {
				sum += m.GetGauge().GetValue()
			}
			return sum
		}
	}
	t.Fatalf("there is no metric %s: %v", name, err)
	return 0
}

func TestAReplacedLeaderWithAHungDiskReportsOnlyItsOwnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		metrics := map[string]*prometheus.Registry{}
		c := newThrottledCluster(t, 3, fastSync, func(cfg *cluster.Config) {
			metrics[cfg.NodeID] = prometheus.NewRegistry()
			cfg.Metrics = metrics[cfg.NodeID]
		})
		old, healthy := c.WaitLeader().ID, c.Follower().ID
		c.throttle(30*time.Second, old)
		for range 15 {
			c.write(healthy)
			time.Sleep(time.Second)
			for _, id := range c.IDs() {
				c.disks[id].conditions.Check()
			}
		}
		for _, id := range c.IDs() {
			summary := c.Node(id).Status(t.Context()).Summary
			if text := fmt.Sprint(summary); strings.Contains(text, "cluster accepts no writes") || strings.Contains(text, "restart the leader") ||
				!strings.Contains(text, "Node "+old+" accepts no writes") {
				t.Errorf("%s reports %s", id, text)
			}
			got, want := gaugeSum(t, metrics[id], "mainstem_accepts_writes") == 1, id != old
			if got != want || summary.AcceptsWrites != want {
				t.Errorf("%s accepts writes: %v in the metric and %v in the status, want %v", id, got, summary.AcceptsWrites, want)
			}
		}
		c.throttleFor(20*time.Second, fastSync, old)
	})
}
