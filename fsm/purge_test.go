package fsm_test

import (
	"bytes"
	"crypto/sha512"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/storage"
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
	waitUntilRemoved(t, fs, secret)
	if text, _ := n.read("f", stream.From{}, 100); text != "own" {
		t.Fatalf("the fork has %q", text)
	}
}

func waitUntilRemoved(t *testing.T, fs vfs.FS, secret string) {
	t.Helper()
	for _, dir := range []string{"copy", "snapshots"} {
		// Pebble deletes unused tables in the background.
		for deadline := time.Now().Add(10 * time.Second); holds(t, fs, dir, []byte(secret)); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%s still contains the erased data", dir)
			}
		}
	}
}

func TestErasedDataIsRemovedAfterOlderViewsAreClosed(t *testing.T) {
	fs, requests := vfs.NewMem(), 0
	n := openNode(t, fs, fsm.Config{Observer: observer{onErase: func() { requests++ }}})
	openView := func() *storage.View {
		v, err := n.engine.View()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { v.Close() })
		return v
	}
	// The secret is a small part of its table, so Pebble does not rewrite the table by itself.
	noise := make([]byte, 300<<10)
	rand.NewChaCha8([32]byte{}).Read(noise)
	secret := string(noise[:64])
	n.must(create("before", string(noise[64:150<<10])))
	n.must(create("src", secret))
	n.must(create("after", string(noise[150<<10:])))
	n.must(forkOf("f", "src", nil, 0))
	older := []*storage.View{openView(), openView()}
	n.must(stream.Delete{Name: "src"})
	n.must(stream.Erase{Name: "src"})
	openView() // A newer view does not delay the removal.
	if _, err := n.engine.CompactRecords(t.Context(), func(uint64) bool { return true }); err != nil {
		t.Fatal(err)
	}
	snapshots := openSnapshots(t, fs, "snapshots")
	persist(t, n, snapshots, n.index, 1)
	for _, v := range older {
		if requests != 0 || !holds(t, fs, "copy", []byte(secret)) {
			t.Fatalf("got %d requests while a view is open, want 0 and the data on the disk", requests)
		}
		v.Close()
	}
	if requests != 1 {
		t.Fatalf("got %d requests for a snapshot, want 1", requests)
	}
	persist(t, n, snapshots, n.index, 1)
	waitUntilRemoved(t, fs, secret)
}
