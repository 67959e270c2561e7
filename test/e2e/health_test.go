package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	liveReaderTimeout = 5 * time.Second
	leaderLossTimeout = 15 * time.Second
)

// requiredMetrics are metrics that each node must have.
var requiredMetrics = []string{
	"mainstem_build_info", "mainstem_raft_is_leader", "mainstem_raft_term", "mainstem_raft_commit_index",
	"mainstem_raft_applied_index",
	"mainstem_raft_failure_tolerance", "mainstem_http_requests_total", "mainstem_http_request_seconds_bucket",
	"mainstem_append_stage_seconds_bucket", "mainstem_live_readers", "mainstem_fsync_seconds_bucket",
	"mainstem_disk_free_bytes", "mainstem_disk_total_bytes", "mainstem_disk_watermark", "mainstem_ballast_bytes",
	"mainstem_cluster_out_of_space",
}

func TestHealthAndMetrics(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	checkWrites(t, c.Nodes)
	leaders := 0.0
	for _, n := range c.Nodes {
		for _, path := range []string{"/livez", "/readyz", "/healthz"} {
			if a, err := n.Client().Get(path, nil); err != nil || a.Status != 200 {
				t.Errorf("%s at %s: %s, %v", path, n.ID, a, err)
			}
		}
		for _, name := range requiredMetrics {
			if _, err := metric(n, name); err != nil {
				t.Errorf("%s at %s: %v", name, n.ID, err)
			}
		}
		if is, err := metric(n, "mainstem_raft_is_leader"); err == nil {
			leaders += is
		}
	}
	if leaders != 1 {
		t.Errorf("%v nodes report that they are the leader, want 1", leaders)
	}
	checkLiveReaderCount(t, c.Nodes[0])
	checkWithoutQuorum(t, c)
}

// checkLiveReaderCount checks that the metric of live readers counts a reader until it disconnects.
func checkLiveReaderCount(t *testing.T, n *harness.Node) {
	t.Helper()
	const readers = `mainstem_live_readers\{mode="sse"\}`
	want := func(count float64) func() error {
		return func() error {
			if got, err := metric(n, readers); err != nil || got != count {
				return fmt.Errorf("got %v live readers, error %v, want %v", got, err, count)
			}
			return nil
		}
	}
	tail, err := n.Client().Tail(context.Background(), "written-0", "now")
	if err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, liveReaderTimeout, "the reader is counted", want(1))
	tail.Close()
	harness.Eventually(t, liveReaderTimeout, "the disconnected reader is not counted", want(0))
}

// checkWithoutQuorum stops all nodes except one. This node must be alive but not ready, must not
// reject valid requests with a 4xx status, and must recover without a restart.
func checkWithoutQuorum(t *testing.T, c *harness.Cluster) {
	t.Helper()
	last := c.Nodes[0]
	for _, n := range c.Nodes[1:] {
		n.Kill()
	}
	harness.Eventually(t, leaderLossTimeout, "a node without a quorum is not ready", func() error {
		if last.Ready() == nil {
			return fmt.Errorf("%s is ready", last.ID)
		}
		return nil
	})
	client := last.Client()
	if a, err := client.Get("/livez", nil); err != nil || a.Status != 200 {
		t.Errorf("/livez without a quorum: %s, %v", a, err)
	}
	if a, err := client.Head("written-0", nil); err != nil || a.Status != 503 || a.Header.Get("Retry-After") == "" {
		t.Errorf("HEAD without a quorum: want 503 with Retry-After, got %s, %v", a, err)
	}
	if a, err := client.Head("never-made", nil); err != nil || a.Status != 503 {
		t.Errorf("HEAD of a missing stream without a quorum: want 503, got %s, %v", a, err)
	}
	if a, err := client.Read("written-0", "-1", nil); err != nil || a.Status != 200 || a.UpToDate() ||
		a.Header.Get("Stream-Staleness") == "" {
		t.Errorf("GET without a quorum: want local data that is marked as stale, got %s, %v", a, err)
	}
	if a, err := client.Append("written-0", harness.Headers("Content-Type", text), "x"); err != nil ||
		a.Status != 503 || a.Header.Get("Retry-After") == "" {
		t.Errorf("POST without a quorum: want 503 with Retry-After, got %s, %v", a, err)
	}
	c.Start()
	c.WaitReady()
	checkWrites(t, c.Nodes)
}

// metric returns the sum of all series of a metric. The name is a regular expression and can
// contain labels.
func metric(n *harness.Node, name string) (float64, error) {
	a, err := n.Client().Get("/metrics", nil)
	if err != nil || a.Status != 200 {
		return 0, fmt.Errorf("GET /metrics: %d, %v", a.Status, err)
	}
	found := regexp.MustCompile(`(?m)^`+name+`(?:\{[^}]*\})? (\S+)$`).FindAllSubmatch(a.Body, -1)
	if len(found) == 0 {
		return 0, errors.New("the metric does not exist")
	}
	sum := 0.0
	for _, m := range found {
		value, err := strconv.ParseFloat(string(m[1]), 64)
		if err != nil {
			return 0, err
		}
		sum += value
	}
	return sum, nil
}
