package recovery_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"mainstem/node/recovery"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/test/sim"
)

// emptyStores replaces the folders of the stores by those of new file systems.
func emptyStores(t *testing.T, dir datadir.Dir) {
	for _, store := range []string{dir.Log(), dir.Stable(), dir.Database(), dir.Snapshots()} {
		must(t, os.RemoveAll(store))
		must(t, os.MkdirAll(filepath.Join(store, "lost+found"), 0o700))
		must(t, os.MkdirAll(filepath.Join(store, ".snapshot"), 0o700))
	}
}

func TestTheFoldersOfTheStoresCanExistBeforeTheirData(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *sim.Cluster) {
		dir := c.DataDir("n1")
		reset := func() {
			c.Stop("n1")
			must(t, os.RemoveAll(string(dir)))
			emptyStores(t, dir)
		}
		reset()
		c.Start("n1")
		c.WaitReady()
		want := write(t, c, "s", 2)
		backup := restorationOf(t, c.Node("n1"))

		reset()
		_, err := recovery.Restore(dir, backup, recovery.Options{})
		must(t, err)
		c.Start("n1")
		c.WaitReady()
		if got := readAll(t, c.Node("n1")); got != want {
			t.Fatalf("got %q after the restore, want %q", got, want)
		}
		c.Stop("n1")
		if f, err := recovery.Inspect(dir, nil); err != nil || len(f.Damage) > 0 {
			t.Fatalf("the inspection has found %v and %v", f.Damage, err)
		}

		emptyStores(t, dir) // Their volume is not mounted.
		if _, err := c.TryStart("n1"); !errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("got %v, want a refusal", err)
		}
	})
}
