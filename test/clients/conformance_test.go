package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	suiteTests   = 338 // in @durable-streams/server-conformance-tests 0.3.6: 332 core tests, 6 for subscriptions
	suiteTimeout = 10 * time.Minute
	caseTimeout  = 5 * time.Second // the default of vitest
)

// clientPackages has the conformance suite and the official JavaScript client.
const clientPackages = "test/conformance/node_modules"

// suiteArgs are flags that the conformance tests need: a long-poll must end after half a second,
// and the receiver of webhooks listens on 127.0.0.1.
var suiteArgs = []string{"--long-poll-timeout", "500ms", "--sse-reconnect-interval", "60s", "--webhooks-allow-insecure"}

// longElectionTimeouts are flags for tests that need a node to remain a follower. With the default
// timeouts, a busy machine can cause an election.
var longElectionTimeouts = []string{"--raft-heartbeat-timeout", "3s", "--raft-election-timeout", "3s",
	"--raft-leader-lease-timeout", "2s"}

// conformanceReport is the file that test/conformance/tally.mjs writes.
type conformanceReport struct {
	Passed, Failed, Skipped, Retries int
	Errors                           []string
	Failures                         []struct {
		Name   string
		Errors []string
	}
}

func TestConformanceSingleNode(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	c := harness.StartCluster(t, 1, suiteArgs...)
	runConformanceTests(t, c.Nodes[0].URL())
}

func TestConformanceFollower(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	c := harness.StartCluster(t, 3, append(longElectionTimeouts, suiteArgs...)...)
	follower := c.Followers()[0]
	runConformanceTests(t, follower.URL())
	if leader := c.Leader(); leader == follower {
		t.Fatalf("%s became the leader during the test, so the test did not check a follower", follower.ID)
	}
	c.WaitEqual()
}

func TestConformanceRoundRobin(t *testing.T) {
	harness.Quick(t, harness.Busy)
	c := harness.StartCluster(t, 3, suiteArgs...)
	proxy := harness.StartProxy(t, c.URLs())
	runConformanceTests(t, proxy.URL)
	if err := proxy.Err(); err != nil {
		t.Fatal(err)
	}
	if n := proxy.Requests(); n < suiteTests {
		t.Fatalf("the proxy received only %d requests", n)
	}
	t.Logf("distributed %d requests to 3 nodes; replicas are equal: %+v", proxy.Requests(), c.WaitEqual())
}

// runConformanceTests runs the conformance tests with a base URL and checks how many passed.
func runConformanceTests(t *testing.T, url string) {
	t.Helper()
	report := filepath.Join(t.TempDir(), "report.json")
	env := []string{"CONFORMANCE_TEST_URL=" + url, "CONFORMANCE_REPORT=" + report,
		fmt.Sprint("CONFORMANCE_TIMEOUT_MS=", harness.Limit(caseTimeout).Milliseconds())}
	out := runNode(t, suiteTimeout, env, "node_modules/vitest/vitest.mjs", "run")
	data, err := os.ReadFile(report)
	if err != nil {
		t.Fatalf("read the report of the conformance tests: %v\n%s", err, out.text)
	}
	var got conformanceReport
	if err := json.Unmarshal(data, &got); err != nil {
		t.Fatalf("%v in %s", err, data)
	}
	t.Logf("conformance at %s: passed %d, failed %d, skipped %d, retries %d", url, got.Passed, got.Failed,
		got.Skipped, got.Retries)
	for _, f := range got.Failures {
		t.Errorf("%s\n%s", f.Name, bytes.Join(toBytes(f.Errors), []byte("\n")))
	}
	for _, e := range got.Errors {
		t.Errorf("error outside of the tests: %s", e)
	}
	if got.Passed != suiteTests || got.Failed != 0 || got.Skipped != 0 || got.Retries != 0 {
		t.Fatalf("want passed %d, failed 0, skipped 0, retries 0\n%s", suiteTests, out.text)
	}
	if out.err != nil {
		t.Fatalf("conformance tests: %v\n%s", out.err, out.text)
	}
}

func toBytes(lines []string) [][]byte {
	var out [][]byte
	for _, l := range lines {
		out = append(out, []byte(l))
	}
	return out
}

// nodeOutput is the result of a Node.js program.
type nodeOutput struct {
	text []byte
	err  error
}

// runNode runs a Node.js program in test/conformance. If it takes too long, it kills the program
// and its child processes.
func runNode(t *testing.T, within time.Duration, env []string, args ...string) nodeOutput {
	t.Helper()
	harness.Need(t, clientPackages)
	var text bytes.Buffer
	cmd := exec.Command(harness.Need(t, "node"), args...)
	cmd.Dir = filepath.Join(harness.Root(t), "test", "conformance")
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = &text, &text
	cmd.SysProcAttr = harness.OwnGroup()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	within = harness.Limit(within)
	timer := time.AfterFunc(within, func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	err := cmd.Wait()
	if !timer.Stop() {
		t.Fatalf("node %v was killed after %v\n%s", args, within, text.Bytes())
	}
	return nodeOutput{text: text.Bytes(), err: err}
}
