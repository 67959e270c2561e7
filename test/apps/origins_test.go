package apps

import (
	"testing"

	"mainstem/test/harness"
)

func TestOnlyLocalPagesUseAnOpenNodeAndSeeTheirAppends(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	n := harness.StartCluster(t, 1).Nodes[0]
	startWithChromium(t, nil, "origins.mjs", n.URL()).waitOutput(t, "all checks passed")
}
