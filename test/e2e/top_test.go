package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func adminTokenOf(t *testing.T, n *harness.Node) string {
	t.Helper()
	token, err := os.ReadFile(filepath.Join(n.Dir, harness.AdminTokenFile))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(token))
}

func TestTopNamesOneOfManyDevices(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	const devices = 5000
	var keys, entries []string
	for i := range devices + 1 {
		name, pattern := fmt.Sprint("device-", i), fmt.Sprintf("fleet/%d/%d", i%50, i)
		if i == devices {
			name, pattern = "backend", "**"
		}
		key, entry, err := auth.NewAPIKey(name, []string{"create", "append", "read", "delete"}, []string{pattern})
		if err != nil {
			t.Fatal(err)
		}
		keys, entries = append(keys, key), append(entries, entry)
	}
	file := filepath.Join(harness.Dir(t), "keys.toml")
	writeKeys := func(entries []string) {
		if err := os.WriteFile(file, []byte(strings.Join(entries, "")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	writeKeys(entries)
	c := harness.StartCluster(t, 3, "--auth-keys", file)
	clients := []*harness.Client{c.Nodes[0].Client(), c.Nodes[1].Client(), c.Nodes[2].Client()}
	headers := func(i int) http.Header {
		return harness.Headers("Authorization", "Bearer "+keys[i], "Content-Type", "text/plain")
	}
	must := func(want int) func(harness.Answer, error) {
		return func(a harness.Answer, err error) {
			if err != nil || a.Status != want {
				t.Fatalf("got %s, error %v, want %d", a, err, want)
			}
		}
	}
	must(http.StatusCreated)(clients[0].Create("fleet/13/4213", headers(4213), ""))
	for i := range devices {
		if i != 4213 {
			must(http.StatusNotFound)(clients[i%3].Head(fmt.Sprintf("fleet/%d/%d", i%50, i), headers(i)))
		}
		if i%2 == 0 {
			must(http.StatusNoContent)(clients[i%3].Append("fleet/13/4213", headers(4213), "x"))
		}
	}
	n := c.Followers()[0]
	token := " --token " + adminTokenOf(t, n)
	out := runCommand(t, "top", "--url", n.URL(), "--token", adminTokenOf(t, n))
	if lines := strings.Split(out, "\n"); len(lines) < 5 || !strings.HasSuffix(lines[4], `"key device-4213"`) ||
		!strings.Contains(out, `"fleet/13/4213"`) || !strings.Contains(out, `"fleet/13/"`) {
		t.Fatalf("got %s, want the device first, its stream and its folder", out)
	}
	awaitOutput(t, n, "doctor"+token, `the busiest client is "key device-4213"`, true)
	must(http.StatusForbidden)(n.Client().Get(wire.TopPath, headers(devices)))

	// The operator sees the names until an erase.
	must(http.StatusOK)(clients[0].Do(t.Context(), http.MethodDelete, "/v1/streams?prefix=fleet/13/&erase=true", headers(devices), nil))
	awaitOutput(t, n, "top"+token, "4213", false)

	writeKeys(entries[:devices])
	harness.Eventually(t, vitalsTimeout, "the key is revoked", func() error {
		if a, err := clients[0].Head("s", headers(devices)); err != nil || a.Status != http.StatusUnauthorized {
			return fmt.Errorf("got %s, error %v", a, err)
		}
		return nil
	})
	awaitOutput(t, n, "top"+token, `Backends without access: REQUESTS REASON WHO WHY 1 BAD_CREDENTIALS client "key backend" the key was removed`, true)
	for _, doctor := range []string{"doctor", "doctor --on-server"} {
		awaitOutput(t, n, doctor+token, `notice backends: client "key backend": 1 × BAD_CREDENTIALS`, true)
	}

	lost := c.Followers()[1]
	lost.Kill()
	awaitOutput(t, n, "top"+token, "Not included: "+lost.ID, true)
}

// TestTopWithAMemberOfVersion080 can go when a rolling upgrade no longer starts from this version.
func TestTopWithAMemberOfVersion080(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := harness.NewCluster(t, 3)
	n, old := c.Nodes[0], c.Nodes[2]
	_, old.Program = harness.BuildRelease(t, "cd8817d4")
	c.Start()
	c.WaitReady()
	mustCreateWithStatus(t, n, "counted", http.StatusCreated)
	top := "top --token " + adminTokenOf(t, n)
	awaitOutput(t, n, top, `1 100 % "counted"`, true)
	awaitOutput(t, n, top, "Not included: "+old.ID, true)
	if _, errs, code := tryCommand(t, "top", "--url", old.URL(), "--token", adminTokenOf(t, old)); code == 0 || !strings.Contains(errs, "0.9.0") {
		t.Fatalf("got the exit code %d and %s", code, errs)
	}
	if a, err := n.Client().Get(wire.TopPath, nil); err != nil || a.Status != http.StatusUnauthorized {
		t.Fatalf("got %s, error %v, want 401 even without access control", a, err)
	}
}
