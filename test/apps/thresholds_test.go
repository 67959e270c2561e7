package apps

import (
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func TestOfficialPackagesWorkPastTheirThresholds(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	node := harness.StartCluster(t, 1, "--sse-reconnect-interval=1300ms", "--sse-keep-alive=100ms", "--long-poll-timeout=300ms").Leader()
	var programs []program
	for _, name := range []string{"client", "streamDB", "aiSDK", "tanstackAI", "yjs"} {
		programs = append(programs, startScript(t, "http://"+node.Addr, "test/apps/thresholds.mjs "+name))
	}
	for _, p := range programs {
		outputAfterSuccess(t, p)
	}
}
