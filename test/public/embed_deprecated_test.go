package public

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/auth"
	"mainstem/client"
	"mainstem/embed"
	"mainstem/httpapi"
)

// TestProgramOfTheFirstVersion uses only the names of the first version.
func TestProgramOfTheFirstVersion(t *testing.T) {
	key, entry, err := auth.NewEntry("app", []string{"read", "create", "append", "delete"}, []string{"own/**"})
	path := filepath.Join(t.TempDir(), "keys.toml")
	if err != nil || os.WriteFile(path, []byte(entry), 0o600) != nil {
		t.Fatal(err)
	}
	keys, err := auth.OpenKeys(auth.KeysConfig{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	n := open(t, embed.Config{HTTP: httpapi.Config{Access: &auth.Gate{Keys: keys}}})
	server := httptest.NewTLSServer(n)
	defer server.Close()
	c, err := client.New(client.Config{Base: server.URL + "/v1/stream", Auth: "Bearer " + key, HTTP: server.Client()})
	if err != nil {
		t.Fatal(err)
	}
	source, _, err := c.Create(t.Context(), "own/a", client.Creation{Body: []byte("abc"), TTL: time.Hour})
	if err != nil || !strings.HasSuffix(source.Next, "3") {
		t.Fatalf("got %+v, %v", source, err)
	}
	start := strings.TrimSuffix(source.Next, "3") + "0"
	fork, _, err := c.Create(t.Context(), "own/b", client.Creation{Source: "own/a", Offset: start, SubOffset: "2"})
	if err != nil || !strings.HasSuffix(fork.Next, "2") {
		t.Fatalf("got %+v, %v", fork, err)
	}
	if _, err := c.Trim(t.Context(), "own/a", source.Next); err != nil {
		t.Fatal(err)
	}
	if info, err := c.Head(t.Context(), "own/a"); err != nil || info.Horizon != source.Next || info.TTL != "3600" {
		t.Fatalf("got %+v, %v", info, err)
	}
	_, _, err = c.Create(t.Context(), "other", client.Creation{})
	if p, ok := err.(*client.Problem); !ok || p.Status != http.StatusForbidden {
		t.Fatalf("got %v, want 403", err)
	}
	ask(t, n, http.MethodGet, "/v1/stream/own/a", "", http.StatusUnauthorized)
	ask(t, n, http.MethodGet, "/v1/cluster/status", "", http.StatusUnauthorized)
	ask(t, n, http.MethodGet, "/v1/cluster/status?token="+key, "", http.StatusForbidden)
}

func TestDeprecatedLimits(t *testing.T) {
	c := httpapi.Config{ClientRequests: 1, ClientBytes: 2, TouchInterval: 3}.WithDefaults()
	if c.ClientRequestsPerSecond != 1 || c.ClientBytesPerSecond != 2 || c.TTLRenewalInterval != 3 {
		t.Errorf("got %+v", c)
	}
	if (httpapi.Config{Access: &auth.Gate{}, Authenticator: &auth.Authenticator{}}).Validate() == nil {
		t.Error("Access is ignored next to Authenticator")
	}
}

func TestPagesForOperators(t *testing.T) {
	n := open(t, embed.Config{})
	ask(t, n, http.MethodPut, "/v1/stream/a", "", http.StatusCreated)
	for path, want := range map[string]string{"/livez": "ok", "/healthz?cluster": "ok",
		"/metrics": "\nmainstem_fence_seconds_count ", "/v1/cluster/status": `"node_id":"embedded"`} {
		if got := ask(t, n, http.MethodGet, path, "", http.StatusOK); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	guarded := open(t, embed.Config{HTTP: httpapi.Config{Authenticator: &auth.Authenticator{}}})
	ask(t, guarded, http.MethodGet, "/metrics", "", http.StatusNotFound)
	ask(t, guarded, http.MethodGet, "/v1/cluster/status", "", http.StatusNotFound)
}
