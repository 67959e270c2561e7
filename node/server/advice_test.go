package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/storage"
	"mainstem/storage/datadir"
)

func TestAdviceNamesTheIDsOnlyIfTheIdentityIsLost(t *testing.T) {
	dir := datadir.Dir(t.TempDir())
	if err := os.Mkdir(dir.Log(), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir.Log(), "log.json"), nil, 0o600); err != nil { // An empty folder is no store.
		t.Fatal(err)
	}
	for _, want := range []bool{true, false} {
		if got := adviseRecovery(storage.ErrCorrupt, string(dir)).Error(); strings.Contains(got, "--node-id") != want {
			t.Fatalf("got %q, want the flags: %t", got, want)
		}
		if err := datadir.SaveIdentity(vfs.Default, dir, datadir.Identity{NodeID: "a", DirectoryID: "d"}); err != nil {
			t.Fatal(err)
		}
	}
}
