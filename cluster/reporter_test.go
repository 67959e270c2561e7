package cluster_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/test/tiers"
)

func TestEachChangeOfReachabilityIsLoggedOnce(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		var log warnings
		o := options()
		o.Config = func(id string, cfg *cluster.Config) {
			if id == "n1" {
				cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
			}
		}
		c := clustertest.Of(t, 3, o)
		time.Sleep(2 * time.Second)
		for round := 1; round <= 2; round++ {
			c.Net.Isolate("n3", "n1", "n2")
			time.Sleep(20 * time.Second)
			c.Net.Heal()
			time.Sleep(20 * time.Second)
			for _, message := range []string{"member is unreachable", "member is reachable again"} {
				if got := log.count(message); got != round {
					t.Fatalf("the log has %q %d times, want %d", message, got, round)
				}
			}
		}
	})
}
