package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/httpapi/problem"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const vitalsTimeout = 30 * time.Second

func TestOperatorsSeeLimits(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	config := filepath.Join(harness.Dir(t), "quota.toml")
	if err := os.WriteFile(config, []byte("[[streams.quotas]]\nfolders = \"users/*/\"\nmax_streams = 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := harness.NewCluster(t, 3, "--config", config, "--max-streams=10", "--max-total-bytes=1MiB", "--max-live-readers=2")
	c.Nodes[2].Args = append(slices.Clip(c.Nodes[2].Args), "--max-stream-forks=5")
	c.Start()
	c.WaitReady()
	awaitOutput(t, c.Nodes[0], "doctor", "the nodes differ in limits.max_stream_forks: 1000000 on n1, n2; 5 on n3", true)
	checkEachLimitHasAMetric(t, c.Nodes[0])
	checkRefusedFolder(t, c)
	checkFullStore(t, c)
	checkFullNode(t, c)
}

// checkEachLimitHasAMetric completes TestEachLimitCanBeSeen of package problem: a node has what the rows name.
func checkEachLimitHasAMetric(t *testing.T, n *harness.Node) {
	for _, k := range problem.All() {
		want := []string{k.Metric}
		if k.Shared != nil {
			want = append(want, fmt.Sprintf("mainstem_limit_used_ratio{limit=%q}", k.Setting))
		}
		if k.Metric == "mainstem_connections_closed_total" {
			want = append(want, fmt.Sprintf("%s{limit=%q}", k.Metric, k.Setting))
		}
		for _, name := range want {
			if name == "" {
				continue
			}
			if _, err := metric(n, regexp.QuoteMeta(name)); err != nil {
				t.Errorf("%s: %v", k.Setting, err)
			}
		}
	}
}

func mustCreateWithStatus(t *testing.T, n *harness.Node, name string, status int) {
	t.Helper()
	if a, err := n.Client().Create(name, harness.Headers("Content-Type", "text/plain"), ""); err != nil || a.Status != status {
		t.Fatalf("create %s: got %s, error %v, want %d", name, a, err, status)
	}
}

// awaitOutput waits until the output of a command contains a text, or until it does not.
func awaitOutput(t *testing.T, n *harness.Node, command, text string, contains bool) {
	t.Helper()
	harness.Eventually(t, vitalsTimeout, fmt.Sprintf("%s contains %q: %v", command, text, contains), func() error {
		out, errs, _ := tryCommand(t, append(strings.Fields(command), "--url", n.URL())...)
		if out == "" || strings.Contains(strings.Join(strings.Fields(out), " "), text) != contains {
			return fmt.Errorf("got %s%s", out, errs)
		}
		return nil
	})
}

func checkRefusedFolder(t *testing.T, c *harness.Cluster) {
	mustCreateWithStatus(t, c.Nodes[0], "users/ann/a", http.StatusCreated)
	c.WaitEqual()
	for _, n := range c.Nodes {
		mustCreateWithStatus(t, n, "users/ann/b", http.StatusRequestEntityTooLarge)
	}
	n := c.Followers()[0]
	awaitOutput(t, n, "cluster overview", `3 QUOTA_EXCEEDED streams.quotas folder "users/ann/"`, true)
	awaitOutput(t, n, "doctor", `ok refusals: folder "users/ann/": 3 × QUOTA_EXCEEDED`, true)
	awaitOutput(t, n, "doctor --on-server", `folder "users/ann/": 3 ×`, true)
	if a, err := n.Operate(http.MethodDelete, "/v1/streams?prefix=users/ann/&erase=true"); err != nil || a.Status >= 300 {
		t.Fatalf("got %s, error %v", a, err)
	}
	awaitOutput(t, n, "cluster overview", "users/ann", false)
}

func checkFullStore(t *testing.T, c *harness.Cluster) {
	n := c.Followers()[0]
	for i := range 10 {
		if i == 8 {
			awaitOutput(t, n, "cluster status", "problem: the cluster uses 80 % of limits.max_streams", true)
		}
		mustCreateWithStatus(t, n, fmt.Sprint("s", i), http.StatusCreated)
	}
	awaitOutput(t, n, "doctor", "critical limit usage: the cluster has reached limits.max_streams", true)
	awaitOutput(t, n, "cluster status", "The store is full", true)
	var status struct{ Summary struct{ Level string } }
	if a, err := n.Client().Get("/v1/cluster/status", nil); err != nil || json.Unmarshal(a.Body, &status) != nil ||
		status.Summary.Level != "critical" {
		t.Fatalf("got %s, error %v", a, err)
	}
	for i := 1; i < 10; i++ {
		if _, err := n.Client().Delete(fmt.Sprint("s", i)); err != nil {
			t.Fatal(err)
		}
	}
	awaitOutput(t, n, "cluster status", "limits.max_streams", false)
}

// checkFullNode checks that each node shows the limit that another one has reached.
func checkFullNode(t *testing.T, c *harness.Cluster) {
	full := c.Nodes[0]
	for range 2 {
		tail, err := full.Client().Tail(t.Context(), "s0", "now")
		if err != nil {
			t.Fatal(err)
		}
		defer tail.Close()
	}
	message := full.ID + " has reached limits.max_live_readers"
	awaitOutput(t, c.Nodes[1], "cluster status", message, true)
	awaitOutput(t, c.Nodes[1], "cluster status", "The cluster accepts writes", true)
	awaitOutput(t, c.Nodes[1], "cluster overview", "limits.max_live_readers 100 % 2 "+full.ID, true)
	harness.Eventually(t, vitalsTimeout, "the log names the limit", func() error {
		if log := full.Log(); !strings.Contains(log, message) {
			return fmt.Errorf("got %s", log)
		}
		return nil
	})
}
