package clients

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func TestSSEClientResumesAfterEveryByte(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n := harness.StartCluster(t, 1).Nodes[0]
	if out := runNode(t, clientTimeout, nil, "cut.mjs", n.URL()); out.err != nil {
		t.Fatalf("%v\n%s", out.err, out.text)
	}
}

func TestSSEClientResumesAfterItsNodeIsKilled(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n := harness.StartCluster(t, 1).Nodes[0]
	harness.Need(t, clientPackages)
	log := filepath.Join(t.TempDir(), "client.log")
	script := filepath.Join(harness.Root(t), "test", "conformance", "restart.mjs")
	client, err := harness.StartProcess(log, nil, "node", script, n.URL()+"/v1/stream/s", strconv.Itoa(n.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Kill()
	n.Exit(clientTimeout)
	n.Start()
	if code, err := client.Wait(harness.Limit(clientTimeout)); code != 0 || err != nil {
		t.Fatalf("exit code %d, %v\n%s", code, err, harness.LogTail(log, 40))
	}
}

func TestSSEConnectionIsResetWithinAnEvent(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n := harness.StartCluster(t, 1, "--slow-reader-timeout=1s").Nodes[0]
	send := func(method, path, body string) io.Reader {
		req, _ := http.NewRequestWithContext(t.Context(), method, n.URL()+path, strings.NewReader(body))
		req.Header.Set("Content-Type", "text/plain")
		res, err := http.DefaultClient.Do(req)
		if err != nil || res.StatusCode >= 300 {
			t.Fatalf("%s %s: %v, %v", method, path, res, err)
		}
		t.Cleanup(func() { res.Body.Close() })
		return res.Body
	}
	const path = "/v1/stream/s?offset=-1&live=sse"
	send("PUT", "/v1/stream/s", "")
	readers := map[string]io.Reader{"fan-out": send("GET", path, "")}
	send("POST", "/v1/stream/s", strings.Repeat("\n", 3<<20)) // 18 MiB as an event
	readers["net/http"] = send("GET", path, "")
	harness.Eventually(t, clientTimeout, "both readers are disconnected", func() error {
		const want = `mainstem_slow_readers_disconnected_total{reason="deadline"} 2`
		if metrics, _ := io.ReadAll(send("GET", "/metrics", "")); !strings.Contains(string(metrics), want) {
			return fmt.Errorf("the metrics do not contain %s", want)
		}
		return nil
	})
	for name, r := range readers {
		if _, err := io.Copy(io.Discard, r); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%s: got %v, want a reset", name, err)
		}
	}
}
