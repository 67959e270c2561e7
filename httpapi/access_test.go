package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/httpapi"
)

// authenticatorWith returns an Authenticator with one API key, and the value of the Authorization
// header for this key.
func authenticatorWith(t *testing.T, scopes []string, streams ...string) (*auth.Authenticator, string) {
	t.Helper()
	key, entry, err := auth.NewAPIKey("ann", scopes, streams)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "keys.toml")
	if err := os.WriteFile(path, []byte(entry), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := auth.OpenAPIKeys(auth.APIKeysConfig{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	return &auth.Authenticator{APIKeys: keys}, "Bearer " + key
}

// This test visits all routes. Except for the public ones, none accepts a client without a
// credential or without permissions.
func TestAllRoutesRequirePermissions(t *testing.T) {
	authenticator, key := authenticatorWith(t, []string{"read"}, "elsewhere")
	n := newNode(t)
	s := n.serve(httpapi.Config{Authenticator: authenticator})
	public := []string{"/v1/stream/__ds/jwks.json", "/v1/openapi.json",
		// These routes check the token of a wake.
		"/v1/stream/__ds/subscriptions/:id/callback", "/v1/stream/__ds/subscriptions/:id/ack",
		"/v1/stream/__ds/subscriptions/:id/release"}
	routes := 0
	for _, route := range s.Routes() {
		path := strings.Replace(route.Path, "*", "some/stream", 1)
		if slices.Contains(public, route.Path) || route.Method == http.MethodOptions {
			if a := do(s, route.Method, path, ""); a.status == 401 || a.status == 403 {
				t.Errorf("%s %s is public, but returned %d", route.Method, path, a.status)
			}
			continue
		}
		if !slices.Contains([]string{"GET", "HEAD", "PUT", "POST", "PATCH", "DELETE"}, route.Method) {
			continue // an entry of echo for unknown paths
		}
		routes++
		do(s, route.Method, path, "x", "Content-Type", "text/plain").want(t, 401,
			"WWW-Authenticate", `Bearer realm="mainstem"`, "X-Content-Type-Options", "nosniff")
		// See TestListingContainsOnlyReadableStreams and TestLoginTokensSeparateUsers.
		if route.Path == "/v1/streams" && route.Method != http.MethodDelete || route.Path == "/v1/stream/__ds/access" {
			do(s, route.Method, path, "", "Authorization", key).want(t, 200)
			continue
		}
		if route.Path == "/v1/reads" { // See TestEachPartHasItsOwnAccessCheck.
			do(s, route.Method, path, `[{"stream":"elsewhere"}]`, "Authorization", key).want(t, 200)
			continue
		}
		do(s, route.Method, path, "x", "Content-Type", "text/plain", "Authorization", key).want(t, 403)
	}
	if routes < 7 {
		t.Errorf("got %d routes, want at least 7", routes)
	}
	if len(n.submitted) > 0 {
		t.Errorf("%d commands were submitted", len(n.submitted))
	}
}

func TestScopesPermitOnlyTheirRequests(t *testing.T) {
	type request struct {
		method, path, body string
		header             []string
	}
	requests := map[string]request{
		"read":      {"GET", "room/1?offset=-1", "", nil},
		"head":      {"HEAD", "room/1", "", nil},
		"append":    {"POST", "room/1", "x", []string{"Content-Type", "text/plain"}},
		"close":     {"POST", "room/1", "", []string{"Stream-Closed", "true"}},
		"create":    {"PUT", "room/new", "", []string{"Content-Type", "text/plain"}},
		"fork":      {"PUT", "room/fork", "", []string{"Stream-Forked-From", "/v1/stream/room/1"}},
		"fork away": {"PUT", "room/fork2", "", []string{"Stream-Forked-From", "/v1/stream/secret"}},
		"trim":      {"PATCH", "room/1", "", []string{"Stream-Earliest-Offset", "0000000000000001_0000000000000000"}},
		"delete":    {"DELETE", "room/1", "", nil},
		"elsewhere": {"GET", "secret?offset=-1", "", nil},
	}
	for scopes, want := range map[string][]string{
		"read":                      {"read", "head"},
		"append":                    {"append", "close"},
		"create":                    {"create"},
		"create,read":               {"create", "fork", "head", "read"},
		"delete":                    {"delete", "trim"},
		"read,append,create":        {"append", "close", "create", "fork", "head", "read"},
		"read,append,create,delete": {"append", "close", "create", "delete", "fork", "head", "read", "trim"},
	} {
		t.Run(scopes, func(t *testing.T) {
			authenticator, key := authenticatorWith(t, strings.Split(scopes, ","), "room/**")
			for name, r := range requests {
				n := newNode(t)
				all := n.serve(httpapi.Config{})
				for _, stream := range []string{"room/1", "secret"} {
					do(all, "PUT", "/v1/stream/"+stream, "", "Content-Type", "text/plain").want(t, 201)
				}
				s := n.serve(httpapi.Config{Authenticator: authenticator})
				a := do(s, r.method, "/v1/stream/"+r.path, r.body, append(r.header, "Authorization", key)...)
				if got := a.status < 300; got != slices.Contains(want, name) {
					t.Errorf("%s: got %d %s", name, a.status, a.text())
				} else if !got && a.status != 403 {
					t.Errorf("%s: got %d, want 403", name, a.status)
				}
			}
		})
	}
}

// The client has the permission to read a/b and tries to get more with other spellings and methods.
func TestOtherSpellingsDoNotAvoidPermissions(t *testing.T) {
	n := newNode(t)
	all := n.serve(httpapi.Config{})
	for _, name := range []string{"a/b", "a%2Fb", "A/b", "a//b", "a/b/", "secret", "a"} {
		do(all, "PUT", "/v1/stream/"+name, "in "+name, "Content-Type", "text/plain").want(t, 201)
	}
	authenticator, key := authenticatorWith(t, []string{"read"}, "a/b")
	s := n.serve(httpapi.Config{Authenticator: authenticator})
	written := len(n.submitted)
	for what, c := range map[string]struct {
		method, path string
		header       []string
		status       int
	}{
		"itself":           {"GET", "/v1/stream/a/b", nil, 200},
		"another spelling": {"GET", "/v1/stream/%61/b", nil, 200},
		"HEAD":             {"HEAD", "/v1/stream/a/b", nil, 200},
		"HEAD of another":  {"HEAD", "/v1/stream/secret", nil, 403},
		"HEAD as DELETE":   {"HEAD", "/v1/stream/a/b", []string{"X-HTTP-Method-Override", "DELETE"}, 200},
		"a trim": {"PATCH", "/v1/stream/a/b",
			[]string{"Stream-Earliest-Offset", "0000000000000001_0000000000000001"}, 403},
		"a method in lower case": {"get", "/v1/stream/secret", nil, 405},
		"an encoded slash":       {"GET", "/v1/stream/a%2Fb", nil, 403},
		"a doubled slash":        {"GET", "/v1/stream/a//b", nil, 403},
		"another slash":          {"GET", "/v1/stream/a/b/", nil, 403},
		"case":                   {"GET", "/v1/stream/A/b", nil, 403},
		"dots":                   {"GET", "/v1/stream/a/b/../../secret", nil, 400},
		"encoded dots":           {"GET", "/v1/stream/a/b/%2e%2e/%2E./secret", nil, 400},
		"a doubled base":         {"GET", "//v1/stream/a/b", nil, 404},
		"case of the base":       {"GET", "/V1/stream/secret", nil, 404},
		"reserved":               {"GET", "/v1/stream/__ds/subscriptions/x", nil, 403},
		"a method in a header":   {"POST", "/v1/stream/a/b", []string{"X-HTTP-Method-Override", "GET"}, 403},
		"GET as DELETE":          {"GET", "/v1/stream/a/b?_method=DELETE", []string{"X-HTTP-Method", "DELETE"}, 200},
		"close in another case":  {"POST", "/v1/stream/a/b", []string{"Stream-Closed", "TRUE"}, 403},
		"a path in a header": {"GET", "/v1/stream/secret",
			[]string{"X-Original-URL", "/v1/stream/a/b", "X-Rewrite-URL", "/v1/stream/a/b"}, 403},
		"a fork by full URL": {"PUT", "/v1/stream/a/b", []string{"Stream-Forked-From", "http://example.com/v1/stream/secret"}, 400},
		"without permission": {"DELETE", "/v1/stream/none", nil, 403}, // not 404, which would reveal that the stream does not exist
	} {
		a := do(s, c.method, c.path, "", append(c.header, "Authorization", key, "Content-Type", "text/plain")...)
		if a.status != c.status {
			t.Errorf("%s: got %d %s, want %d", what, a.status, a.text(), c.status)
		}
		if strings.Contains(a.text(), "in secret") {
			t.Errorf("%s: the response contains the secret", what)
		}
	}
	if len(n.submitted) != written {
		t.Errorf("%d commands were submitted", len(n.submitted)-written)
	}
}

func TestAuthenticatedResponsesAreNotSharedByCaches(t *testing.T) {
	n := newNode(t)
	authenticator, key := authenticatorWith(t, []string{"admin"}, "**")
	s := n.serve(httpapi.Config{Authenticator: authenticator})
	do(s, "PUT", "/v1/stream/a", "x", "Content-Type", "text/plain", "Authorization", key).want(t, 201)
	do(s, "GET", "/v1/stream/a?offset=-1", "", "Authorization", key).want(t, 200,
		"Cache-Control", "private, no-cache", "Vary", "Authorization, Cookie")
	do(s, "POST", "/v1/stream/a", "", "Stream-Closed", "true", "Authorization", key).want(t, 204)
	do(s, "GET", "/v1/stream/a?offset=-1&live=sse", "", "Authorization", key).want(t, 200,
		"Cache-Control", "private, no-cache, no-transform", "Vary", "Authorization, Cookie")
	named := n.serve(httpapi.Config{Authenticator: authenticator, CORSOrigins: []string{"https://a.example"}})
	do(named, "GET", "/v1/stream/a?offset=-1", "", "Authorization", key).want(t, 200,
		"Vary", "Origin, Authorization, Cookie")
}

// rejectingAuthenticator rejects all requests.
type rejectingAuthenticator struct{ no *auth.Rejection }

func (r rejectingAuthenticator) Authenticate(*http.Request) (*auth.Principal, *auth.Rejection) {
	return nil, r.no
}
func (r rejectingAuthenticator) Revision() uint64 { return 0 }

func TestClientsReceiveTheResponseOfTheAuthorisationService(t *testing.T) {
	response := &auth.Response{Header: http.Header{
		"Location": {"https://login.example"}, "Content-Type": {"text/html"}, "Cache-Control": {"public"},
	}, Body: []byte("<p>go there")}
	s := newNode(t).serve(httpapi.Config{Authenticator: rejectingAuthenticator{&auth.Rejection{Status: 302, Response: response}}})
	a := do(s, "GET", "/v1/stream/a", "")
	a.want(t, 302,
		"Location", "https://login.example", "Content-Type", "text/html", "Cache-Control", "no-store",
		"X-Content-Type-Options", "nosniff")
	if a.text() != "<p>go there" {
		t.Errorf("got %q", a.text())
	}
	s = newNode(t).serve(httpapi.Config{Authenticator: rejectingAuthenticator{
		&auth.Rejection{Status: 503, Reason: "AUTH_UNAVAILABLE", Detail: "d"},
	}})
	do(s, "GET", "/v1/stream/a", "").want(t, 503, "Retry-After", "1")
}

func TestPreflightNeedsNoCredential(t *testing.T) {
	authenticator, _ := authenticatorWith(t, []string{"read"}, "**")
	s := newNode(t).serve(httpapi.Config{Authenticator: authenticator})
	r := httptest.NewRequest("OPTIONS", "/v1/stream/a", nil)
	r.Header.Set("Origin", "https://a.example")
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	if w.Code != 204 || !strings.Contains(w.Header().Get("Access-Control-Allow-Headers"), "Authorization") {
		t.Fatalf("got %d, %v", w.Code, w.Header())
	}
}

func TestOtherWebPagesCannotWriteWithACookie(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer service.Close()
	forward, err := auth.NewForwardAuth(auth.ForwardAuthConfig{URL: service.URL})
	if err != nil {
		t.Fatal(err)
	}
	n := newNode(t)
	n.apply(true, create("s", text, "x"))
	s := n.serve(httpapi.Config{Authenticator: &auth.Authenticator{ForwardAuth: forward}})
	headers := []string{"Content-Type", "text/plain", "Cookie", "session=1", "Origin"}
	a := do(s, http.MethodPost, "/v1/stream/s", "x", append(headers, "https://evil.example")...)
	a.want(t, 403, "WWW-Authenticate", "", "Content-Type", "application/problem+json")
	if !strings.Contains(a.text(), `"FOREIGN_ORIGIN"`) || len(n.submitted) > 0 {
		t.Fatalf("got %s, and %d commands were submitted", a.text(), len(n.submitted))
	}
	do(s, http.MethodPost, "/v1/stream/s", "x", append(headers, "http://example.com")...).want(t, 204)
}

// Browsers must not run scripts in the data of a stream.
func TestStreamsAreSandboxed(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("s", "text/html", "<script>alert(1)</script>"))
	s := n.serve(httpapi.Config{LongPollTimeout: 1, SSEReconnectInterval: 1})
	tag := do(s, http.MethodGet, "/v1/stream/s?offset=-1", "").header.Get("ETag")
	for name, c := range map[string]struct {
		method, query string
		status        int
		headers       []string
	}{
		"read":       {"GET", "?offset=-1", 200, nil},
		"unmodified": {"GET", "?offset=-1", 304, []string{"If-None-Match", tag}},
		"long poll":  {"GET", "?offset=now&live=long-poll", 204, nil},
		"SSE":        {"GET", "?offset=-1&live=sse", 200, nil},
		"head":       {"HEAD", "", 200, nil},
	} {
		t.Run(name, func(t *testing.T) {
			do(s, c.method, "/v1/stream/s"+c.query, "", c.headers...).want(t, c.status, "Content-Security-Policy",
				"sandbox; default-src 'none'")
		})
	}
}

func TestA403NamesTheMissingPartOfTheCredential(t *testing.T) {
	authenticator, key := authenticatorWith(t, []string{"read", "create"}, "chat/*")
	s := newNode(t).serve(httpapi.Config{Authenticator: authenticator})
	const noPattern = "the credential has the scope read, but none of its patterns matches the stream"
	for want, a := range map[string]*response{
		"append for this request: the credential lacks the scope append": do(s, "POST", base+"chat/a", "x", "Authorization", key),
		"read for this request: " + noPattern:                            do(s, "GET", base+"other", "", "Authorization", key),
		"read for the source of the fork: " + noPattern: do(s, "PUT", base+"chat/b", "", "Authorization", key,
			"Stream-Forked-From", base+"other"),
	} {
		if a.want(t, 403); !strings.Contains(a.text(), want) {
			t.Errorf("got %s, want %q", a.text(), want)
		}
	}
}
