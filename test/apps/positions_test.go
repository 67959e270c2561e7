package apps

import (
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func TestPagesOfOtherOriginsFollowPositions(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	keyPath, token := newServerToken(t)
	c := harness.StartCluster(t, 1, "--auth-jwt-key", keyPath)
	startWithChromium(t, nil, "positions.mjs", c.Nodes[0].URL(), token).waitOutput(t, "all checks passed")
}
