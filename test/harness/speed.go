package harness

import (
	"testing"
	"time"

	"mainstem/test/tiers"
)

// HeartbeatTimeout is the default of raft.heartbeat_timeout.
const HeartbeatTimeout = 500 * time.Millisecond

// CheckRatio fails if something took more than ratioMax times the setting that governs it. It checks only in the soak tier,
// where a test has the machine to itself.
func CheckRatio(t testing.TB, what string, took, setting time.Duration, ratioMax float64) {
	t.Helper()
	if ratio := float64(took) / float64(setting); tiers.Includes(tiers.Soak) && ratio > ratioMax {
		t.Errorf("%s took %v, which is %.1f times %v; want at most %g times", what, took, ratio, setting, ratioMax)
	}
}
