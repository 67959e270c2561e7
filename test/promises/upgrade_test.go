package promises

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
	"mainstem/test/writers"
)

const (
	featureLevelTimeout = 10 * time.Second // until all nodes know that the upgrade is complete
	failedStartTimeout  = 20 * time.Second // until a node exits that cannot start
)

// newerVersion are changes that make a newer version of the program: it has another data format and
// a command with a higher feature level.
var newerVersion = []harness.Edit{
	{File: "stream/level.go", Before: "\tFeatureLevel = 15\n", After: "\tFeatureLevel = 16\n"},
	{
		File:   "stream/level.go",
		Before: "func flagsFeatureLevel(flags byte) byte {\n",
		After:  "func flagsFeatureLevel(flags byte) byte {\n\tif flags&flagIfMatch != 0 {\n\t\treturn FeatureLevel\n\t}\n",
	},
	{File: "internal/durable/json.go", Before: "formatVersion = 1", After: "formatVersion = 2"},
}

// TestNewerVersionMatchesTheSource checks that newerVersion still matches the source code.
func TestNewerVersionMatchesTheSource(t *testing.T) { harness.ApplyEdits(t, newerVersion...) }

// TestRollingUpgrade upgrades three nodes under load to a version with another data format and a
// new command. No append can fail. The new command must be rejected until the last node is
// upgraded. After that, the old version cannot open the data.
func TestRollingUpgrade(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	newer := harness.BuildEdited(t, newerVersion...)
	c := harness.StartCluster(t, 3)
	createConditional(t, c.Nodes[0])
	rollingUpgrade(t, c, newer, func(done int, _ *writers.Plain) {
		for _, n := range c.Nodes[:done] {
			if done < len(c.Nodes) {
				checkUpgradeUnfinished(t, n)
				continue
			}
			harness.Eventually(t, featureLevelTimeout, n.ID+" accepts the new command", func() error {
				a, err := appendPreconditional(n)
				if err == nil && a.Status != http.StatusNoContent {
					err = fmt.Errorf("got %s", a)
				}
				return err
			})
		}
	})
	checkDowngradeFails(t, c.Nodes[2])
	c.Nodes[2].Program = newer
	c.Nodes[2].Start()
	c.WaitReady()
	c.WaitEqual()
}

// rollingUpgrade replaces the program of one node after the other while writers append. After each
// node, it sends all kinds of commands to all nodes and compares the replicas, because different
// versions must store the same data. Then it calls check with the number of upgraded nodes.
func rollingUpgrade(t *testing.T, c *harness.Cluster, program string, check func(done int, l *writers.Plain)) {
	t.Helper()
	l := writers.StartPlain(t, c.URLs())
	l.WaitAcks(appendsPerStep)
	for i, n := range c.Nodes {
		n.Stop()
		n.Program = program
		n.Start()
		n.WaitReady()
		l.WaitAcks(appendsPerStep)
		l.Paused(func() {
			for _, n := range c.Nodes {
				sendAllCommands(t, n, fmt.Sprintf("kinds/%d/%s", i, n.ID))
			}
			c.WaitEqual()
		})
		check(i+1, l)
	}
	l.WaitAcks(appendsPerStep)
	l.Finish()
	l.Check(c)
	t.Logf("upgraded all nodes; longest time without an acknowledgement %v", l.Gap.Longest())
}

// sendAllCommands sends valid and invalid requests of all kinds to a node, except those for
// retention and subscriptions.
func sendAllCommands(t *testing.T, n *harness.Node, under string) {
	t.Helper()
	c := n.Client()
	defer c.CloseIdle()
	plain, closes := []string{"Content-Type", text}, []string{"Content-Type", text, "Stream-Closed", "true"}
	from := harness.StreamPath(under + "/plain")
	producer := func(seq string) []string {
		return append(plain[:2:2], "Producer-Id", "p", "Producer-Epoch", "1", "Producer-Seq", seq)
	}
	for i, want := range []struct {
		method, stream string
		headers        []string
		body           string
		status         int
	}{
		{"PUT", "/plain", plain, "one", 201},
		{"POST", "/plain", plain, "two", 204},
		{"POST", "/plain", producer("0"), "three", 200},
		{"POST", "/plain", producer("1"), strings.Repeat("four ", 20_000), 200},
		{"POST", "/plain", producer("1"), "four", 204},
		{"POST", "/plain", producer("3"), "six", 409},
		{"POST", "/plain", append(plain[:2:2], "Stream-Seq", "a"), "five", 204},
		{"POST", "/plain", append(plain[:2:2], "Stream-Seq", "a"), "five", 409},
		{"PUT", "/lives", append(plain[:2:2], "Stream-TTL", "3600"), "", 201},
		{"POST", "/lives", plain, "longer", 204},
		{"PUT", "/json", []string{"Content-Type", "application/json"}, "[1,2]", 201},
		{"POST", "/json", []string{"Content-Type", "application/json"}, "[3,[4]]", 204},
		{"PUT", "/fork", []string{"Stream-Forked-From", from}, "", 201},
		{"POST", "/fork", plain, "of its own", 204},
		{"DELETE", "/plain", nil, "", 204},
		{"PUT", "/again", plain, "x", 201},
		{"DELETE", "/again", nil, "", 204},
		{"PUT", "/again", plain, "y", 201},
		{"POST", "/again", closes, "end", 204},
		{"POST", "/again", plain, "late", 409},
	} {
		a, err := c.Do(context.Background(), want.method, harness.StreamPath(under+want.stream),
			harness.Headers(want.headers...), strings.NewReader(want.body))
		if err != nil || a.Status != want.status {
			t.Fatalf("request %d, %s %s at %s: got %s, %v, want %d", i, want.method, under+want.stream, n.ID, a,
				err, want.status)
		}
	}
}

// createConditional creates the stream for appendPreconditional.
func createConditional(t *testing.T, n *harness.Node) {
	t.Helper()
	a, err := n.Client().Create("conditional", harness.Headers("Content-Type", text), "")
	if err != nil || a.Status != http.StatusCreated {
		t.Fatalf("create: %s, %v", a, err)
	}
}

// appendPreconditional appends with the header If-Match. The newer version has a higher feature level
// for it.
func appendPreconditional(n *harness.Node) (harness.Answer, error) {
	head, err := n.Client().Head("conditional", nil)
	if err != nil {
		return head, err
	}
	tag := `"` + head.Header.Get("Stream-Next-Offset") + `"`
	return n.Client().Append("conditional", harness.Headers("Content-Type", text, "If-Match", tag), "x")
}

// checkUpgradeUnfinished checks that a node rejects the new command because the upgrade is not
// complete.
func checkUpgradeUnfinished(t *testing.T, n *harness.Node) {
	t.Helper()
	a, err := appendPreconditional(n)
	if err != nil || a.Status != http.StatusServiceUnavailable || a.Header.Get("Retry-After") == "" {
		t.Fatalf("new command at %s: got %s, %v, want 503", n.ID, a, err)
	}
	for _, part := range []string{"UPGRADE_UNFINISHED", "nothing was written", "/v1/cluster/status"} {
		if !strings.Contains(string(a.Body), part) {
			t.Fatalf("%s responded with %s, want %q in it", n.ID, a, part)
		}
	}
}

// checkDowngradeFails starts the old version with the data of the newer one.
func checkDowngradeFails(t *testing.T, n *harness.Node) {
	t.Helper()
	n.Stop()
	n.Program = ""
	n.Start()
	if code := n.Exit(failedStartTimeout); code == 0 {
		t.Fatal("the old version exited with code 0, want an error")
	}
	for _, part := range []string{"has format 2 and this version reads 1", "written by a newer version of mainstem",
		"start the version that wrote it", "you need version "} {
		if !strings.Contains(n.Log(), part) {
			t.Fatalf("the log does not contain %q:\n%s", part, n.Log())
		}
	}
}
