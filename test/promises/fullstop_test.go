package promises

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
	"mainstem/test/writers"
)

// olderRelease is 0.6.0, which is older than the previous release.
const olderRelease = "f94f4d4c"

// TestAnOlderReleaseUpgradesByAFullStop first tries a rolling upgrade, which must be refused without harm.
func TestAnOlderReleaseUpgradesByAFullStop(t *testing.T) {
	tiers.Require(t, tiers.Release)
	requireHistory(t)
	harness.Parallel(t, harness.Busy)
	_, older := harness.BuildRelease(t, olderRelease)
	c := harness.NewCluster(t, 3, patientRaft...)
	startWith(c, older)
	l := writers.StartPlain(t, c.URLs())
	l.WaitAcks(appendsPerStep)

	first := c.Nodes[0]
	first.Stop()
	l.Paused(func() { // A node that exits at its start does not drain its clients.
		first.Program = ""
		first.Start()
		if code := first.Exit(failedStartTimeout); code == 0 || !strings.Contains(first.Log(), "stop all nodes, and then start all") {
			t.Fatalf("got exit code %d, want an error with the remedy:\n%s", code, first.Log())
		}
	})
	l.WaitAcks(appendsPerStep)
	first.Program = older
	first.Start()
	first.WaitReady()
	l.WaitAcks(appendsPerStep)
	l.Finish()
	l.Check(c)

	for _, n := range c.Nodes {
		n.Terminate()
	}
	for _, n := range c.Nodes {
		n.Exit(settleTimeout)
		n.Program = ""
	}
	for _, n := range c.Nodes[:2] {
		n.Start()
	}
	for i, n := range c.Nodes[:2] { // Without the third node, a majority has all features of the previous release.
		n.WaitReady()
		a, err := n.Client().Do(t.Context(), http.MethodPut, harness.StreamPath("__ds/subscriptions/s"+strconv.Itoa(i)),
			harness.Headers("Content-Type", "application/json"), strings.NewReader(`{"type":"fetch","pattern":"none"}`))
		if err == nil && a.Status == http.StatusCreated {
			a, err = n.Client().Do(t.Context(), http.MethodPost, harness.StreamPath("__ds/subscriptions/s"+strconv.Itoa(i)+"/pause"), nil, nil)
		}
		if err != nil || a.Status >= 300 {
			t.Fatalf("create and pause a subscription at %s: got %s, %v", n.ID, a, err)
		}
	}
	c.Start()
	c.WaitReady()
	l.Check(c)
	c.WaitEqual()
}
