package settings

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/storage/datadir"
)

func TestDefaultNodeIDIsTheStoredOne(t *testing.T) {
	dirOf := func(id string) string {
		dir := t.TempDir()
		if err := datadir.ClaimIdentity(vfs.Default, datadir.Dir(dir), id); err != nil {
			t.Fatal(err)
		}
		return "--data-dir=" + dir
	}
	for want, args := range map[string][]string{"stored": nil, "given": {"--node-id=given"}} {
		l, err := load(t, Serve, append(args, dirOf("stored"), "--allow-anonymous"), nil)
		if err != nil || l.Cluster.NodeID != want || l.Peers.TLS.NodeID != want {
			t.Fatalf("got %q, for TLS %q, error %v, want %q", l.Cluster.NodeID, l.Peers.TLS.NodeID, err, want)
		}
	}
	_, err := load(t, Serve, []string{dirOf("../other")}, nil)
	wantError(t, err, "is not valid")
}
