package apps

import (
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func TestAPageFollowsManyStreamsWhileItsNodeIsKilled(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	// The reads are parts of one request, which is a live reader too.
	const readers = 100 + 1 + 1
	d := startDriver(t, nil, "./dashboard.mjs", "chromium="+strings.Join(c.URLs(), ","))
	d.call(t, "start")
	served := waitSSEReaders(t, site{Cluster: c}, readers)
	serving := slices.MaxFunc(c.Nodes, func(a, b *harness.Node) int { return served[a] - served[b] })
	d.call(t, "keepWriting")
	serving.Kill()
	d.call(t, "stopOne")
	d.call(t, "pauseWriting")
	waitSSEReaders(t, site{Cluster: c}, readers)
	d.call(t, "finish")
}
