package e2e

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestReadReplica adds a read replica to a single voter, uses it, and removes it after it has died.
func TestReadReplica(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	voter := harness.StartCluster(t, 1).Nodes[0]
	replica := harness.NewNode(t, harness.Dir(t), "read-0")
	replica.Join, replica.Args = []string{voter.GossipAddr}, []string{"--read-replica"}
	replica.Start()
	replica.WaitReady()
	text := harness.Headers("Content-Type", "text/plain")
	appendTo := func(n *harness.Node, data string) {
		t.Helper()
		if a, err := n.Client().Append("s", text, data); err != nil || a.Status != http.StatusNoContent {
			t.Fatalf("append through %s: %v, %v", n.ID, a, err)
		}
	}
	if a, err := replica.Client().Create("s", text, ""); err != nil || a.Status != http.StatusCreated {
		t.Fatalf("create through the read replica: %v, %v", a, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), voterTimeout)
	defer cancel()
	tail, err := replica.Client().Tail(ctx, "s", "-1")
	if err != nil {
		t.Fatal(err)
	}
	defer tail.Close()
	appendTo(voter, "one")
	if got, err := replica.Client().ReadAll("s", "-1", nil); err != nil || string(got.Bytes()) != "one" {
		t.Fatalf("the read replica returns %q, %v", got.Bytes(), err)
	}
	for e := (harness.Event{}); e.Data != "one"; {
		if e, err = tail.Next(); err != nil {
			t.Fatal(err)
		}
	}
	if status := runCluster(t, voter, "status"); !strings.Contains(status, "read-replica") {
		t.Fatalf("the status has no read replica:\n%s", status)
	}

	replica.Kill()
	appendTo(voter, "two")
	replica.Args = nil
	replica.Start()
	if code := replica.Exit(exitTimeout); code != 1 || !strings.Contains(replica.Log(), "with --read-replica") {
		t.Fatalf("a start without the flag: exit code %d\n%s", code, replica.Log())
	}
	runCluster(t, voter, "scale-down", "--read-replicas", "--prefix", "n", "--to", "0") // selects no voter
	runCluster(t, voter, "scale-down", "--read-replicas", "--prefix", "read-", "--to", "0")
	if got := members(t, voter); len(got) != 1 {
		t.Fatalf("got the members %v, want only the voter", got)
	}
}
