package fsm_test

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
)

func TestWatchOfAFolderReportsCommitsAndSnapshots(t *testing.T) {
	fs := vfs.NewMem()
	n := openNode(t, fs, fsm.Config{})
	watch := n.WatchFolder("a/", func(name string) string { return name })
	defer watch.Close()
	n.must(create("a/1", "x"))
	n.must(create("b/1", "x"))
	if names, all, _ := watch.Take(); all || !slices.Equal(names, []string{"a/1"}) {
		t.Errorf("after two commits, got %v, %v", names, all)
	}
	snapshots := openSnapshots(t, fs, "snapshots")
	persist(t, n, snapshots, n.index, 1)
	list, err := snapshots.List()
	if err != nil {
		t.Fatal(err)
	}
	_, reader, err := snapshots.Open(list[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Restore(reader); err != nil {
		t.Fatal(err)
	}
	if _, all, _ := watch.Take(); !all {
		t.Error("the watch has missed the snapshot")
	}
}
