package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/httpapi/adminapi/wire"
)

func TestAnAddedNodeWithoutAccessControlDoesNotStart(t *testing.T) {
	t.Parallel()
	dir, ports := t.TempDir(), freeAddresses(t, 6)
	keys, joinToken := filepath.Join(dir, "keys.toml"), filepath.Join(dir, "join-token")
	key := addKey(t, keys, "--name", "app", "--scopes", "admin")
	if err := os.WriteFile(joinToken, []byte(strings.Repeat("0123456789", 4)), 0o600); err != nil {
		t.Fatal(err)
	}
	serve := func(id string, ports []string, args ...string) *process {
		return launch(t, append([]string{"serve", "--node-id", id, "--data-dir", filepath.Join(dir, id), "--addr", ports[0],
			"--peer-addr", ports[1], "--gossip-addr", ports[2], "--join-token-file", joinToken, "--ballast-bytes", "0",
			"--drain-spread", "10ms"}, args...)...)
	}
	a := "http://" + ports[0]
	serve("a", ports[:3], "--auth-keys", keys)
	awaitReady(t, ports[0])
	if got := responseStatus(t, http.MethodPut, a+"/v1/stream/private", key); got != http.StatusCreated {
		t.Fatalf("got %d", got)
	}
	added := serve("b", ports[3:], "--join", ports[2])
	if code := added.exit(); code != 1 || !strings.Contains(added.stderr.String(), "DS_AUTH__API_KEY") {
		t.Fatalf("got exit code %d and %s", code, added.stderr.String())
	}
	if _, err := os.Stat(filepath.Join(dir, "b")); !os.IsNotExist(err) {
		t.Errorf("the node has created its data directory: %v", err)
	}
	if _, body := getWith(t, a+wire.OverviewPath, key); !strings.Contains(body, "--auth-keys="+keys) ||
		!strings.Contains(body, "--join-token-file="+joinToken) {
		t.Errorf("the overview lacks the flags for a new node: %s", body)
	}
}
