package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

func createOrders(t *testing.T, n *harness.Node, content string) {
	t.Helper()
	a, err := n.Client().Create("orders", harness.Headers("Content-Type", text), content)
	if err != nil || a.Status != http.StatusCreated {
		t.Fatalf("create: %s, %v", a, err)
	}
}

func wantOrders(t *testing.T, n *harness.Node, want string) {
	t.Helper()
	if got, err := n.Client().ReadAll("orders", "-1", nil); err != nil || string(got.Bytes()) != want {
		t.Fatalf("%s: got %q, %v, want %q", n.ID, got.Bytes(), err, want)
	}
}

func killAndWipe(t *testing.T, n *harness.Node) {
	t.Helper()
	n.Kill()
	if err := os.RemoveAll(n.Dir); err != nil {
		t.Fatal(err)
	}
}

// TestRestoreBesideOldNodes empties only the first of three directories. Package cluster tests the other start orders.
func TestRestoreBesideOldNodes(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c, backups := harness.StartCluster(t, 3, "--allow-anonymous"), t.TempDir()
	first := c.Nodes[0]
	createOrders(t, first, "saved")
	runCommand(t, "backup", "create", backups, "--url", first.URL())
	killAndWipe(t, first)
	runCommand(t, "backup", "restore", backups, "--data-dir", first.Dir, "--node-id", first.ID, "--peer-addr", first.PeerAddr)
	first.Start()
	const remedy = "restart them with empty data directories"
	harness.Eventually(t, voterTimeout, "a refusal", func() error {
		a, err := first.Client().Append("orders", harness.Headers("Content-Type", text), " and split")
		if a.Status != http.StatusServiceUnavailable || !strings.Contains(string(a.Body), remedy) {
			return fmt.Errorf("%s, %v", a, err)
		}
		return nil
	})
	if a, _ := first.Client().Read("orders", "-1", harness.LocalReads()); a.Status != http.StatusServiceUnavailable || first.Ready() == nil {
		t.Fatalf("the restored node is ready or serves reads: %s", a)
	}
	for _, n := range c.Nodes[1:] {
		n.WaitReady()
	}
	for _, n := range c.Nodes[1:] {
		killAndWipe(t, n)
	}
	c.Start()
	c.WaitReady()
	wantOrders(t, c.Nodes[2], "saved")
}

func TestRestoreAfterABackupOfAnEmptyCluster(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c, backups := harness.StartCluster(t, 1), t.TempDir()
	n := c.Nodes[0]
	restore := []string{"backup", "restore", backups, "--data-dir", n.Dir, "--node-id", n.ID, "--peer-addr", n.PeerAddr}
	backUpAndWipe := func() (id string) {
		id = strings.Fields(runCommand(t, "backup", "create", backups, "--url", n.URL()))[2]
		killAndWipe(t, n)
		time.Sleep(time.Second) // IDs sort by the second of their backup.
		return id
	}
	start := func() { n.Start(); n.WaitReady() }
	createOrders(t, n, "saved")
	mustFail(t, "is in use", "backup", "restore", filepath.Join(backups, "missing"), "--data-dir", n.Dir, "--node-id", n.ID)
	good := backUpAndWipe()
	start()
	backUpAndWipe()

	mustFail(t, "--backup "+good, restore...)
	if _, warning, code := tryCommand(t, "backup", "verify", backups, "--quiet"); code != 0 || !strings.Contains(warning, "--backup "+good) {
		t.Fatalf("verify: got exit code %d and %q, want 0 and a warning", code, warning)
	}
	runCommand(t, append(restore, "--backup", good)...)
	start()
	wantOrders(t, n, "saved")

	// The restored cluster continues the first one, so it needs no ID even without data.
	if a, err := n.Client().Delete("orders"); err != nil || a.Status != http.StatusNoContent {
		t.Fatalf("delete: %s, %v", a, err)
	}
	newest := backUpAndWipe()
	if _, progress, code := tryCommand(t, restore...); code != 0 || !strings.HasPrefix(progress, "restoring backup "+newest) {
		t.Fatalf("got exit code %d and %q, want a restore of %s", code, progress, newest)
	}
}
