package inventory

import (
	"bytes"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/storage/datadir"
)

func TestEachUpdateReachesTheFileAlsoAfterATruncation(t *testing.T) {
	dir := datadir.Dir(t.TempDir())
	f, err := Open(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	for writes := uint64(1); writes <= 5; writes++ {
		if writes == 4 {
			if err := os.Truncate(dir.Inventory(), 0); err != nil {
				t.Fatal(err)
			}
		}
		f.StableStored(writes)
		if got, err := read(vfs.Default, dir, datadir.Identity{}); err != nil || got.Writes != writes {
			t.Fatalf("got %+v and %v, want %d writes", got, err, writes)
		}
	}
	if mapped, _ := os.ReadFile("/proc/self/maps"); bytes.Contains(mapped, []byte(dir.Inventory())) { // only on Linux
		t.Error("the file is mapped into memory, so a frozen file system can stop the whole process")
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	f.StableStored(6) // It must not use the closed file.
}
