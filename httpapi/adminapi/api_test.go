package adminapi

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/pprof"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/auth"
	"mainstem/cluster"
	"mainstem/cluster/doctor"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/storage"
	"mainstem/storage/datadir"
)

// fakeNode is a node for tests. It records the requested changes.
type fakeNode struct {
	changes      []string
	err          error // of changes
	checks       []cluster.Check
	clusterCheck error
	tier         fakeTier
	others       []cluster.Member
}

func (f *fakeNode) Status(context.Context) cluster.Status {
	return cluster.Status{NodeID: "n1", ClusterID: "c1",
		Members: append([]cluster.Member{{NodeID: "n1", Leader: true, Voter: true}}, f.others...)}
}
func (f *fakeNode) record(change string) error {
	f.changes = append(f.changes, change)
	return f.err
}
func (f *fakeNode) Remove(_ context.Context, id string) error   { return f.record("remove " + id) }
func (f *fakeNode) Transfer(_ context.Context, to string) error { return f.record("transfer " + to) }
func (f *fakeNode) Join(_ context.Context, addr string) error   { return f.record("join " + addr) }
func (f *fakeNode) CheckSplit() error                           { return nil }
func (f *fakeNode) WaitCurrent(context.Context) error           { return nil }
func (f *fakeNode) RotateKey(context.Context) (string, error)   { return "k2", f.record("rotate") }
func (f *fakeNode) Checks() []cluster.Check                     { return f.checks }
func (f *fakeNode) ClusterChecks() []cluster.Check {
	return []cluster.Check{{Name: "failure-tolerance", Err: f.clusterCheck}}
}
func (f *fakeNode) Checksum(context.Context) (storage.Sum, error)              { return storage.Sum{}, nil }
func (f *fakeNode) View() (*storage.View, error)                               { return nil, storage.ErrClosed }
func (f *fakeNode) WatchBackup(ctx context.Context) (context.Context, func())  { return ctx, func() {} }
func (f *fakeNode) Damage() string                                             { return "" }
func (f *fakeNode) LastBackup() (last datadir.LastBackup, _ error)             { return last, nil }
func (f *fakeNode) SaveLastBackup(datadir.LastBackup) error                    { return f.record("backup") }
func (f *fakeNode) MemberPage(context.Context, string, string) ([]byte, error) { return nil, nil }
func (f *fakeNode) Overview(context.Context) wire.Overview                     { return wire.Overview{} }
func (f *fakeNode) Top(context.Context) wire.Top                               { return wire.Top{} }
func (f *fakeNode) Findings(context.Context) []doctor.Finding                  { return nil }

const testToken = "admin-token-of-this-test"

// newAPI returns an API with all endpoints. keys is a file with API keys, or "" for no access control.
func newAPI(t *testing.T, f *fakeNode, keys string) *API {
	t.Helper()
	token := &Token{}
	if err := token.Configure([]string{testToken}); err != nil {
		t.Fatal(err)
	}
	clients := &auth.Authenticator{AdminToken: token}
	if keys != "" {
		var err error
		if clients.APIKeys, err = auth.OpenAPIKeys(auth.APIKeysConfig{Path: keys}); err != nil {
			t.Fatal(err)
		}
	}
	a, err := New(Config{
		Guard: Guard{Clients: clients, Token: token, NodeID: "n1"}, Origins: []string{"https://a.example"},
		Health: f, Cluster: f, Replica: f, WebhookKeys: f, Metrics: prometheus.NewRegistry(),
		Profiles: &Profiles{Index: pprof.Index, Profile: pprof.Profile, Symbol: pprof.Symbol, Trace: pprof.Trace},
		Overview: f, Tier: &f.tier, TierLog: &tierLog{},
		Diagnosis: &Diagnosis{Log: &RecentLog{}, Secrets: strings.NewReplacer()},
	})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// request sends a request and returns the response. token is a bearer token, or "".
func request(h http.Handler, method, target, token, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// TestEveryRouteIsProtectedOrOpenOnPurpose lists all registered routes. An endpoint that is open to
// everyone must be in one of the two lists of this test.
func TestEveryRouteIsProtectedOrOpenOnPurpose(t *testing.T) {
	open := []string{wire.LivePath, wire.StartPath, wire.ReadyPath, wire.HealthPath, wire.MetricsPath}
	openWithoutAccessControl := []string{wire.StatusPath, wire.MembersPath, wire.OverviewPath}

	keys := filepath.Join(t.TempDir(), "keys.toml")
	reader, entry, err := auth.NewAPIKey("reader", []string{"read"}, []string{"**"})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(keys, []byte(entry), 0o600); err != nil {
		t.Fatal(err)
	}
	f := &fakeNode{}
	for name, file := range map[string]string{"without access control": "", "with access control": keys} {
		a := newAPI(t, f, file)
		if len(a.routes) < 20 {
			t.Fatalf("the API has only %d routes", len(a.routes))
		}
		for _, route := range a.routes {
			method, path, found := strings.Cut(route.pattern, " ")
			if !found {
				method, path = http.MethodGet, route.pattern
			}
			path = strings.Replace(path, "{id}", "n2", 1)
			isOpen := method == http.MethodGet &&
				(slices.Contains(open, path) || file == "" && slices.Contains(openWithoutAccessControl, path))
			without, wrong := request(a, method, path, "", "").Code, request(a, method, path, "wrong", "").Code
			if isOpen && (without == http.StatusUnauthorized || wrong == http.StatusUnauthorized) {
				t.Errorf("%s: %s is not open", name, route.pattern)
			}
			if !isOpen && (without != http.StatusUnauthorized || wrong != http.StatusUnauthorized) {
				t.Errorf("%s: %s returns %d without a token and %d with a wrong one, want 401", name, route.pattern,
					without, wrong)
			}
			if file != "" && !isOpen && request(a, method, path, reader, "").Code != http.StatusForbidden {
				t.Errorf("%s: %s accepts a key without the scope admin", name, route.pattern)
			}
			if len(f.changes) > 0 {
				t.Fatalf("%s: %s changed the node: %q", name, route.pattern, f.changes)
			}
			if strings.HasSuffix(path, "/profile") || strings.HasSuffix(path, "/trace") {
				continue // with the token, these run for seconds
			}
			if got := request(a, method, path, testToken, "").Code; got == http.StatusUnauthorized ||
				got == http.StatusForbidden {
				t.Errorf("%s: %s returns %d with the admin token", name, route.pattern, got)
			}
			f.changes = nil
		}
	}
}

func TestUnknownPathsAndMethods(t *testing.T) {
	a := newAPI(t, &fakeNode{}, "")
	for _, c := range []struct {
		method, path string
		status       int
		allow        string
	}{
		{"POST", wire.ReadyPath, 405, "GET, HEAD"},
		{"DELETE", wire.StatusPath, 405, "GET, HEAD"},
		{"GET", wire.JoinPath, 405, "POST"},
		{"GET", wire.StatusPath + "/x", 404, ""},
	} {
		w := request(a, c.method, c.path, "", "")
		if w.Code != c.status || w.Header().Get("Allow") != c.allow ||
			w.Header().Get("Content-Type") != "application/problem+json" {
			t.Errorf("%s %s: got %d with %v", c.method, c.path, w.Code, w.Header())
		}
	}
}

func TestWebPagesOfAllowedOriginsCanReadOpenEndpoints(t *testing.T) {
	a := newAPI(t, &fakeNode{}, "")
	for _, method := range []string{http.MethodGet, http.MethodOptions} {
		for origin, want := range map[string]string{"https://a.example": "https://a.example", "https://b.example": ""} {
			for _, path := range []string{wire.ReadyPath, wire.StatusPath} {
				r := httptest.NewRequest(method, path, nil)
				r.Header.Set("Origin", origin)
				w := httptest.NewRecorder()
				a.ServeHTTP(w, r)
				if got := w.Header().Get("Access-Control-Allow-Origin"); got != want || w.Code >= 300 {
					t.Errorf("%s %s from %s: got %d and %q, want %q", method, path, origin, w.Code, got, want)
				}
			}
		}
	}
	if w := request(a, http.MethodOptions, wire.ConfigPath, "", ""); w.Code != http.StatusMethodNotAllowed {
		t.Errorf("a preflight of a protected endpoint: got %d", w.Code)
	}
}

func TestErrorsOfChanges(t *testing.T) {
	f := &fakeNode{}
	a := newAPI(t, f, "")
	for reason, err := range map[string]error{"OUTCOME_UNKNOWN": cluster.ErrOutcomeUnknown,
		"NOT_CHANGED": errors.New("disk full")} {
		f.err = err
		if w := request(a, http.MethodPost, wire.TransferPath, testToken, ""); w.Code != 503 ||
			w.Header().Get("Retry-After") == "" || !strings.Contains(w.Body.String(), reason) {
			t.Errorf("%v: got %d %s, want 503 %s", err, w.Code, w.Body, reason)
		}
	}
	if w := request(a, http.MethodPost, wire.JoinPath, testToken, `{"address":"here"}`); w.Code != 400 ||
		!strings.Contains(w.Body.String(), "HOST:PORT") {
		t.Errorf("an invalid address: got %d %s", w.Code, w.Body)
	}
}
