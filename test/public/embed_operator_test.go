package public

import (
	"net/http"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/embed"
	"mainstem/httpapi"
)

func TestPagesForOperators(t *testing.T) {
	n := open(t, embed.Config{})
	ask(t, n, http.MethodPut, "/v1/stream/a", "", http.StatusCreated)
	for path, want := range map[string]string{"/livez": "ok", "/healthz?cluster": "ok",
		"/metrics": "\nmainstem_read_index_seconds_count ", "/v1/cluster/status": `"node_id":"embedded"`} {
		if got := ask(t, n, http.MethodGet, path, "", http.StatusOK); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	guarded := open(t, embed.Config{HTTP: httpapi.Config{Authenticator: &auth.Authenticator{}}})
	ask(t, guarded, http.MethodGet, "/metrics", "", http.StatusNotFound)
	ask(t, guarded, http.MethodGet, "/v1/cluster/status", "", http.StatusNotFound)
}
