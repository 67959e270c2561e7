package fsm_test

import (
	"bytes"
	"crypto/sha512"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/stream"
)

// holds reports whether any file below dir contains data.
func holds(t *testing.T, fs vfs.FS, dir string, data []byte) bool {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		info, err := fs.Stat(path)
		if oserror.IsNotExist(err) {
			continue // deleted since the call of List
		}
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			if holds(t, fs, path, data) {
				return true
			}
			continue
		}
		f, err := fs.Open(path)
		if oserror.IsNotExist(err) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(f)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(content, data) {
			return true
		}
	}
	return false
}

func TestSnapshotRemovesErasedDataFromDisk(t *testing.T) {
	fs, requests := vfs.NewMem(), 0
	n := openNode(t, fs, fsm.Config{Observer: observer{onErase: func() { requests++ }}})
	sum := sha512.Sum512([]byte("data that does not compress"))
	secret := string(sum[:])
	n.must(create("src", secret))
	n.must(create("other", "stays"))
	n.must(forkOf("f", "src", nil, 0))
	n.must(add("f", "own"))
	snapshots := openSnapshots(t, fs, "snapshots")
	persist(t, n, snapshots, n.index, 1)
	if !holds(t, fs, "copy", []byte(secret)) || !holds(t, fs, "snapshots", []byte(secret)) {
		t.Fatal("the test does not find existing data")
	}
	n.must(stream.Delete{Name: "src"})
	n.must(stream.Erase{Name: "src"})
	if requests != 1 {
		t.Fatalf("%d snapshots were requested", requests)
	}
	persist(t, n, snapshots, n.index, 1)
	for _, dir := range []string{"copy", "snapshots"} {
		// Pebble deletes unused tables in the background.
		for deadline := time.Now().Add(10 * time.Second); holds(t, fs, dir, []byte(secret)); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%s still contains the erased data", dir)
			}
		}
	}
	if text, _ := n.read("f", stream.From{}, 100); text != "own" {
		t.Fatalf("the fork has %q", text)
	}
}
