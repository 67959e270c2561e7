package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/cluster/doctor"
	"mainstem/httpapi/adminapi/wire"
)

func TestAnAddedNodeWithoutAccessControlRefusesClients(t *testing.T) {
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
	a, b := "http://"+ports[0], "http://"+ports[3]
	first := serve("a", ports[:3], "--auth-keys", keys)
	awaitReady(t, ports[0])
	if got := responseStatus(t, http.MethodPut, a+"/v1/stream/private", key); got != http.StatusCreated {
		t.Fatalf("got %d", got)
	}
	refuses := func() {
		t.Helper()
		eventually(t, "the refusal", func() bool {
			code, body := get(t, b+"/v1/stream/private")
			if code != 0 && code != http.StatusServiceUnavailable {
				t.Fatalf("got %d %s", code, body)
			}
			return strings.Contains(body, "ACCESS_CONTROL_MISSING") && strings.Contains(body, "auth.allow_anonymous")
		})
		for _, path := range []string{"/v1/stream/private?offset=-1&live=sse", "/v1/stream/private?offset=-1&live=long-poll",
			"/streams/private", "/v1/streams", "/v1/stream/__ds/subscriptions", "/ui/", "/ui/session"} {
			if code, body := get(t, b+path); code != http.StatusServiceUnavailable || !strings.Contains(body, "ACCESS_CONTROL_MISSING") {
				t.Errorf("%s: got %d %s", path, code, body)
			}
		}
		mustDo(t, http.MethodPost, b+"/v1/stream/private", "application/octet-stream", "x", http.StatusServiceUnavailable)
		mustDo(t, http.MethodDelete, b+"/v1/stream/private", "", "", http.StatusServiceUnavailable)
		mustDo(t, http.MethodGet, b+wire.ReadyPath, "", "", http.StatusServiceUnavailable)
		mustDo(t, http.MethodGet, b+wire.StatusPath, "", "", http.StatusUnauthorized)
	}
	added := serve("b", ports[3:], "--join", ports[2])
	refuses()
	eventually(t, "the report of b", func() bool {
		_, body := getWith(t, a+wire.StatusPath, key)
		return strings.Contains(body, ports[3])
	})
	runDoctor(t, nil, 1, "--url", a, "--token", key).expect(t, "access settings", "b", doctor.Critical, "unlike a")
	bundle := filepath.Join(dir, "bundle.tar.gz")
	if _, errs, code := runWith(t, nil, "debug", "bundle", "--url", a, "-o", bundle, "--profile", "0s"); code != 0 ||
		!strings.Contains(string(unpack(t, bundle)["nodes/b/log.ndjson"]), "clients are refused") {
		t.Errorf("the bundle has no log of b with the reason: %d %s", code, errs)
	}
	if _, body := getWith(t, a+wire.OverviewPath, key); !strings.Contains(body, "--auth-keys="+keys) ||
		!strings.Contains(body, "--join-token-file="+joinToken) {
		t.Errorf("the overview lacks the flags for a new node: %s", body)
	}
	added.signal()
	first.signal()
	added.exit()
	first.exit()
	serve("b", ports[3:], "--join", ports[2])
	refuses()
}
