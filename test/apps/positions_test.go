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
	// Playwright disables AvoidCorsURLLoaderRestartOnRedirect, which hides how redirects stall a real tab. This list
	// replaces its own, and keeps the features off that use the network.
	env := []string{"CHROMIUM_ARGS=--disable-features=HttpsUpgrades,MediaRouter,NetworkTimeServiceQuerying,OptimizationHints,PreconnectToSearch,AimEnabled"}
	startWithChromium(t, env, "positions.mjs", c.Nodes[0].URL(), token).waitOutput(t, "all checks passed")
}
