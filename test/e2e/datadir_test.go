package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// The names in a data directory, by the test that loses them.
var (
	smallFiles = []string{"admin-token", "backup.json", "ballast", "location.json", "lock", "tier-cache"}
	// TestLossOrOlderCopyOfEachFileIsHarmlessOrHasARemedy in package recovery
	storeFiles = []string{"database", "inventory", "log", "node.json", "snapshots", "stable"}
	// These exist only while a node must not start. Package recovery tests their loss.
	markerFiles = []string{"DAMAGED", "recovery.json", "replay"}
)

func TestEachFileOfTheDataDirectoryHasATest(t *testing.T) {
	tiers.Require(t, tiers.Release)
	source, err := os.ReadFile("../../storage/datadir/dir.go")
	names := regexp.MustCompile(`string\(d\), "(.*)"\)`).FindAllSubmatch(source, -1)
	if len(names) == 0 {
		t.Fatalf("found no names: %v", err)
	}
	for _, name := range names {
		wantLossTest(t, string(name[1]))
	}
}

func wantLossTest(t *testing.T, name string) {
	t.Helper()
	if !slices.Contains(slices.Concat(smallFiles, storeFiles, markerFiles), strings.TrimSuffix(name, ".tmp")) {
		t.Errorf("no test loses %s of the data directory; add it to smallFiles", name)
	}
}

func TestEachSmallFileCanBeLost(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	for _, nodes := range []int{1, 3} {
		a := &tieredCluster{t: t, folder: t.TempDir(), want: map[string]string{}}
		a.Cluster = harness.StartCluster(t, nodes, append(archiveArgs(a.folder), "--ballast-bytes", "1MiB")...)
		n, older, backups := a.Nodes[0], t.TempDir(), t.TempDir()
		use := func(name string) { // creates or changes all files
			a.want[name] = strings.Repeat(name, 100)
			a.accepted(n.Client().Create(name, harness.Headers("Content-Type", text), a.want[name]))
			a.stored += uint64(len(a.want[name]))
			a.waitArchived()
			a.check("")
			createBackup(t, n, backups)
		}
		use("first")
		entries, err := os.ReadDir(n.Dir)
		a.must(err)
		for _, entry := range entries {
			wantLossTest(t, entry.Name())
		}
		for i, end := range []func(){n.Kill, n.Stop} {
			end()
			for _, name := range smallFiles { // The first start has none of them, and the second one the older ones.
				path := filepath.Join(n.Dir, name)
				if i == 0 {
					a.must(os.Rename(path, filepath.Join(older, name)))
				} else {
					a.must(os.RemoveAll(path))
					a.must(os.Rename(filepath.Join(older, name), path))
				}
			}
			n.Start()
			a.WaitReady()
			use([]string{"second", "third"}[i])
		}
		a.Kill()
	}
}

func TestNodeEndsWhenItsDirectoryDisappears(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 1)
	n, plain := c.Nodes[0], harness.Headers("Content-Type", text)
	if a, err := n.Client().Create("s", plain, "kept"); err != nil || a.Status != 201 {
		t.Fatalf("create: %s, %v", a, err)
	}
	for _, path := range []string{n.Dir, filepath.Join(n.Dir, "log"), filepath.Join(n.Dir, "stable"), filepath.Join(n.Dir, "database")} {
		if err := os.Rename(path, n.Dir+"-away"); err != nil {
			t.Fatal(err)
		}
		if path == n.Dir { // The other parts must be missed without a write.
			if a, err := n.Client().Append("s", plain, "lost"); err == nil && a.Status < 500 {
				t.Fatalf("got %s for an append without a directory", a)
			}
		}
		if code := n.Exit(30 * time.Second); code != 1 || !strings.Contains(n.Log(), "was removed or replaced") {
			t.Fatalf("without %s: got the exit code %d", path, code)
		}
		if strings.Contains(n.Log(), "stored on a quorum") {
			t.Fatalf("without %s: the only node says that others have its data", path)
		}
		if err := os.Rename(n.Dir+"-away", path); err != nil {
			t.Fatal(err)
		}
		n.Start()
		c.WaitReady()
	}
	if a, err := n.Client().Get(harness.StreamPath("s"), nil); err != nil || !strings.HasPrefix(string(a.Body), "kept") {
		t.Fatalf("got %s, %v", a, err)
	}
}

func TestSingleNodeWithOnlyItsIdentityNamesARemedy(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 1)
	n, away := c.Nodes[0], t.TempDir()
	if a, err := n.Client().Create("s", harness.Headers("Content-Type", text), "kept"); err != nil || a.Status != 201 {
		t.Fatalf("create: %s, %v", a, err)
	}
	moveStores := func(from, to string) {
		for _, name := range []string{"log", "stable", "database", "snapshots"} {
			target := filepath.Join(to, name)
			if err := errors.Join(os.RemoveAll(target), os.Rename(filepath.Join(from, name), target)); err != nil {
				t.Fatal(err)
			}
		}
	}
	n.Stop()
	moveStores(n.Dir, away)
	n.Start()
	for began := time.Now(); !strings.Contains(n.Log(), "A single node has lost all its data"); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > 20*time.Second {
			t.Fatal("the log has no remedy")
		}
	}
	n.Stop()
	moveStores(away, n.Dir)
	if err := os.Remove(filepath.Join(n.Dir, "inventory")); err != nil {
		t.Fatal(err)
	}
	n.Start()
	c.WaitReady()
	if a, err := n.Client().Get(harness.StreamPath("s"), nil); err != nil || string(a.Body) != "kept" {
		t.Fatalf("got %s, %v", a, err)
	}
}
