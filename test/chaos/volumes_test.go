package chaos

import (
	"bytes"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestRestartAfterAFailedWriteLosesNothing lets the kernel fail a write. An error from strace would leave the pages marked
// as changed. The node starts again while the fault lasts, and once more after it. Only then does the machine reboot.
func TestRestartAfterAFailedWriteLosesNothing(t *testing.T) {
	require(t)
	dir := harness.Dir(t)
	pool := harness.NewDisk(t, dir, "pool", 64)
	disk := harness.NewThinDisk(t, pool, "volume", 120) // one group of blocks, whose bitmaps exist
	n := harness.NewNode(t, dir, "a")
	n.Dir, n.Args = filepath.Join(disk.Mount, "data"), []string{"--ballast-bytes", "1MiB"}
	n.Start()
	n.WaitReady()
	headers := harness.Headers("Content-Type", "application/octet-stream")
	random := func(size int) string {
		b := make([]byte, size)
		rand.Read(b)
		return string(b)
	}
	want := random(10)
	if a, err := n.Client().Create("s", headers, want); err != nil || a.Status != 201 {
		t.Fatalf("create: %s, %v", a, err)
	}
	pool.Fill()
	if a, err := n.Client().Create("large", headers, random(1500<<10)); err == nil && a.Status < 500 {
		t.Fatalf("got %s although the pool is full", a)
	}
	if n.Exit(exitWithin); !strings.Contains(n.Log(), "fsync raft log segment") {
		t.Fatalf("the node has not ended after an fsync of its log:\n%s", n.Log())
	}
	n.Start()
	if code := n.Exit(exitWithin); code <= 0 {
		t.Fatalf("a start with the full pool has ended with the code %d", code)
	}
	pool.Free()
	n.Start()
	n.WaitReady()
	for _, size := range []int{10, 10 << 10, 300 << 10, 10} {
		part := random(size)
		if a, err := n.Client().Append("s", headers, part); err != nil || a.Status != 204 {
			t.Fatalf("append: %s, %v", a, err)
		}
		want += part
	}
	n.Kill()
	disk.Unmount()
	disk.Remount()
	n.Start()
	n.WaitReady()
	if a, err := n.Client().Get("/v1/stream/s?offset=-1", nil); err != nil || string(a.Body) != want {
		t.Fatalf("got %d bytes and %v, want the %d acknowledged ones", len(a.Body), err, len(want))
	}
}

// TestStoresCanBeMountPoints gives each store its own file system, and re-syncs a member, which cannot move these folders.
func TestStoresCanBeMountPoints(t *testing.T) {
	tiers.Require(t, tiers.Release)
	require(t)
	c := harness.NewCluster(t, 3)
	n, stores := c.Nodes[2], []string{"database", "log", "snapshots", "stable"}
	for _, store := range stores {
		d := harness.NewDisk(t, harness.Dir(t), store, 64)
		d.Unmount()
		d.Mount = filepath.Join(n.Dir, store)
		d.Remount()
	}
	defer n.Kill() // before the disks are unmounted
	c.Start()
	c.WaitReady()
	want := strings.Repeat("large append ", 2000)
	if a, err := n.Client().Create("s", harness.Headers("Content-Type", "text/plain"), want); err != nil || a.Status != 201 {
		t.Fatalf("create: %s, %v", a, err)
	}
	n.Stop()
	resync := exec.Command(harness.Binary(t), "recover", "resync", "--data-dir", n.Dir, "--force", "--yes")
	if out, err := resync.CombinedOutput(); err != nil {
		t.Fatalf("resync: %v: %s", err, out)
	}
	for _, store := range stores {
		if found, _ := filepath.Glob(filepath.Join(n.Dir, store, "quarantine-*")); len(found) != 1 {
			t.Errorf("got the quarantines %q in %s, want one", found, store)
		}
	}
	n.Start()
	c.WaitReady()
	if a, err := n.Client().Get("/v1/stream/s?offset=-1", nil); err != nil || string(a.Body) != want {
		t.Fatalf("got %d bytes and %v, want %d", len(a.Body), err, len(want))
	}
}

// TestRewriteRepeatsAFailedWrite has one write that fails in its fsync. The other one fails in the background, so the
// kernel still has to report the error.
func TestRewriteRepeatsAFailedWrite(t *testing.T) {
	require(t)
	pool := harness.NewDisk(t, harness.Dir(t), "pool", 64)
	disk := harness.NewThinDisk(t, pool, "volume", 120)
	paths, want := []string{filepath.Join(disk.Mount, "fsync"), filepath.Join(disk.Mount, "background")}, make([]byte, 5<<20)
	rand.Read(want)
	pool.Fill()
	for _, path := range paths {
		if err := os.WriteFile(path, want, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if exec.Command("sync", paths[0]).Run() == nil {
		t.Fatal("the fsync has succeeded although the pool is full")
	}
	_ = exec.Command("sync", "--file-system", disk.Mount).Run() // It fails too, but does not take the error of the file.
	pool.Free()
	for _, path := range paths {
		if err := durable.Rewrite(vfs.Default, path, 0, durable.End); err != nil {
			t.Fatal(err)
		}
	}
	disk.Unmount()
	disk.Remount()
	for _, path := range paths {
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: got %d bytes and %v, which are not those of the write", path, len(got), err)
		}
	}
}
