package public

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/embed"
	"mainstem/httpapi"
	"mainstem/test/harness"
)

func TestAnEmbeddedNodeServesOnlyProbesToOperators(t *testing.T) {
	n := open(t, embed.Config{InMemory: true})
	ask(t, n, http.MethodPut, "/v1/stream/a", "", http.StatusCreated)
	for path, want := range map[string]int{"/livez": http.StatusOK, "/healthz?cluster": http.StatusOK,
		"/metrics": http.StatusNotFound, "/v1/cluster/status": http.StatusNotFound} {
		ask(t, n, http.MethodGet, path, "", want)
	}
}

func TestAnEmbeddedNodeNeedsOnePlaceForItsData(t *testing.T) {
	for _, cfg := range []embed.Config{{}, {Dir: t.TempDir(), InMemory: true}} {
		if _, err := embed.Open(cfg); err == nil || !strings.Contains(err.Error(), "InMemory") {
			t.Errorf("%+v: got %v", cfg, err)
		}
	}
}

func TestAnEmbeddedNodeRefusesADurationWithoutAUnit(t *testing.T) {
	_, err := embed.Open(embed.Config{InMemory: true, HTTP: httpapi.Config{LongPollTimeout: 30}})
	if err == nil || !strings.Contains(err.Error(), "HTTP.LongPollTimeout is 30ns") {
		t.Errorf("got %v, want the field and its value", err)
	}
}

func TestAnEmbeddedNodeWithoutPublicNamesServesOnlyItsMachine(t *testing.T) {
	for name, c := range map[string]struct {
		hosts  []string
		client string
		want   int
	}{
		"stranger":    {nil, "203.0.113.7", http.StatusForbidden},
		"developer":   {nil, "::1", http.StatusCreated},
		"public name": {[]string{"app.example"}, "203.0.113.7", http.StatusCreated},
	} {
		server := httptest.NewServer(open(t, embed.Config{InMemory: true, AllowedHosts: c.hosts}))
		t.Cleanup(server.Close)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, server.URL+"/v1/stream/a", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header = harness.Headers("X-Forwarded-For", c.client, "Sec-Fetch-Site", "same-origin")
		res, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != c.want {
			t.Errorf("%s: got %d, want %d", name, res.StatusCode, c.want)
		}
	}
}

func TestAnEmbeddedNodeRefusesForeignPages(t *testing.T) {
	n := open(t, embed.Config{InMemory: true, AllowedHosts: []string{"*.App.example"},
		HTTP: httpapi.Config{PublicURL: "https://public.example"}})
	ask(t, n, http.MethodPut, "/v1/stream/a", "", http.StatusCreated)
	server := httptest.NewServer(n)
	defer server.Close()
	// Each key has the host and the headers of an append, which needs no preflight.
	for request, want := range map[string]int{
		"localhost":                              http.StatusNoContent,
		"localhost Origin http://localhost:5173": http.StatusNoContent,
		"a.app.example":                          http.StatusNoContent,
		"public.example":                         http.StatusNoContent,
		"tls.example Origin https://tls.example Sec-Fetch-Site same-origin": http.StatusNoContent,

		"localhost Origin https://site.example":                             http.StatusForbidden,
		"tls.example Origin https://site.example Sec-Fetch-Site cross-site": http.StatusForbidden,
		"rebound.example Origin http://rebound.example":                     http.StatusForbidden,
	} {
		words := strings.Fields(request)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/v1/stream/a", strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		r.Host, r.Header = words[0], harness.Headers(append(words[1:], "Content-Type", "text/plain")...)
		res, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != want {
			t.Errorf("%s: got %d, want %d", request, res.StatusCode, want)
		}
	}
	if got := ask(t, n, http.MethodGet, "/v1/stream/a", "", http.StatusOK); got != "xxxxx" {
		t.Errorf("got %q, want five appends", got)
	}
}
