package httpapi_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/httpapi"
)

// Package test/openapi compares the description with the server.
func TestOpenAPIHasThePathsOfTheNode(t *testing.T) {
	for name, c := range map[string]struct {
		cfg               httpapi.Config
		mount, root, base string
	}{
		"default":    {root: "http://example.com", base: "/v1/stream"},
		"base path":  {cfg: httpapi.Config{BasePath: "/a&b/v1/stream"}, root: "http://example.com", base: "/a&b/v1/stream"},
		"mounted":    {mount: "/app", root: "http://example.com/app", base: "/v1/stream"},
		"public URL": {cfg: httpapi.Config{PublicURL: "https://example.org/"}, root: "https://example.org", base: "/v1/stream"},
	} {
		t.Run(name, func(t *testing.T) {
			c.cfg.CORSOrigins = anyOrigin
			s := newNode(t).serve(c.cfg)
			w := httptest.NewRecorder()
			http.StripPrefix(c.mount, s).ServeHTTP(w, httptest.NewRequest(http.MethodGet, c.mount+"/v1/openapi.json?a", nil))
			var got struct {
				Servers []struct{ URL string }
				Paths   map[string]any
			}
			if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || len(got.Servers) != 1 || got.Servers[0].URL != c.root {
				t.Fatalf("got %d with the servers %v and %v, want %s", w.Code, got.Servers, err, c.root)
			}
			for path := range got.Paths {
				if strings.Contains(path, "__ds") && !strings.HasPrefix(path, c.base+"/__ds/") {
					t.Errorf("%s is not below %s", path, c.base)
				}
			}
			if got.Paths[c.base+"/{name}"] == nil || got.Paths["/v1/streams"] == nil {
				t.Errorf("the streams are not below %s, or the listing has moved", c.base)
			}
			if origin := w.Header().Get("Access-Control-Allow-Origin"); origin != "*" {
				t.Errorf("got the origin %q, want *", origin)
			}
		})
	}
}
