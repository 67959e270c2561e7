package clients

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	clientChecks  = 7 // number of checks in test/conformance/clients.mjs
	clientTimeout = time.Minute
)

func TestTypeScriptClient(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3, append(longElectionTimeouts, suiteArgs...)...)
	follower := c.Followers()[0]
	out := runNode(t, clientTimeout, nil, "clients.mjs", follower.URL())
	if out.err != nil {
		t.Fatalf("%v\n%s", out.err, out.text)
	}
	lines := bytes.Split(bytes.TrimSpace(out.text), []byte("\n"))
	var got struct{ Checks []string }
	if err := json.Unmarshal(lines[len(lines)-1], &got); err != nil {
		t.Fatalf("%v in %s", err, out.text)
	}
	if len(got.Checks) != clientChecks {
		t.Fatalf("%d checks passed, want %d: %q", len(got.Checks), clientChecks, got.Checks)
	}
	if c.Leader() == follower {
		t.Fatalf("%s became the leader during the test, so the test did not check a follower", follower.ID)
	}
	t.Logf("%d checks of the TypeScript client and the state protocol passed with follower %s: %q",
		len(got.Checks), follower.ID, got.Checks)
}
