package httpapi_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/auth"
	"mainstem/httpapi"
)

// keyFile returns an Authenticator that reads API keys from a file, and a function that replaces
// the content of the file.
func keyFile(t *testing.T, entries string) (*auth.Authenticator, func(string)) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keys.toml")
	write := func(entries string) {
		if err := os.WriteFile(path+".new", []byte(entries), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil { // The Authenticator must not read an incomplete file.
			t.Fatal(err)
		}
	}
	write(entries)
	keys, err := auth.OpenAPIKeys(auth.APIKeysConfig{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	return &auth.Authenticator{APIKeys: keys}, write
}

func newKey(t *testing.T, name string, scopes ...string) (key, entry string) {
	t.Helper()
	key, entry, err := auth.NewAPIKey(name, scopes, []string{"**"})
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + key, entry
}

func TestLiveReadsEndWhenTheirKeyIsRevoked(t *testing.T) {
	key, entry := newKey(t, "ann", "read")
	_, other := newKey(t, "bob", "read")
	const expiry = "expires = 2000-01-01T00:00:10Z\n" // 10 s after the start of the virtual clock
	for change, c := range map[string]struct {
		before, after string
		ends          bool
	}{
		"removed":           {entry, "# no keys\n", true},
		"other scopes":      {entry, strings.Replace(entry, `"read"`, `"append"`, 1), true},
		"expires":           {entry + expiry, entry + expiry, true},
		"another key added": {entry, other + entry, false},
	} {
		for reader, r := range map[string]struct {
			query string
			async bool // The connection is taken from net/http.
		}{
			"SSE":                  {"/s?offset=now&live=sse", true},
			"SSE through net/http": {"/s?offset=now&live=sse", false},
			"long-poll":            {"/s?offset=now&live=long-poll", false},
			"folder":               {"?live=sse", false},
		} {
			t.Run(change+"/"+reader, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newNode(t)
					if r.async {
						n = newAsyncNode(t, 1<<30)
					}
					n.apply(true, create("s", text, "x"))
					authenticator, write := keyFile(t, c.before)
					s := n.serve(httpapi.Config{Authenticator: authenticator})
					defer run(s)()
					ctx, stop := context.WithCancel(t.Context())
					defer stop()
					go authenticator.Run(ctx)
					a, leave := start(s, http.MethodGet, "/v1/streams"+r.query, "Authorization", key)
					defer leave()
					time.Sleep(8 * time.Second)
					if a.ended() {
						t.Fatalf("ended before the change: %s", a.text())
					}
					write(c.after)
					time.Sleep(3 * time.Second)
					synctest.Wait()
					if a.ended() != c.ends {
						t.Fatalf("ended: %v, want %v", a.ended(), c.ends)
					}
					if c.ends {
						mode, _, _ := strings.Cut(strings.ToLower(reader), " ")
						wantOneEnd(t, s, mode, map[bool]string{true: "credential_expired", false: "credential_revoked"}[change == "expires"])
					}
					if c.ends && !strings.Contains(change, "expires") && reader == "long-poll" {
						a.want(t, 204)
						do(s, "GET", base+"s", "", "Authorization", key).want(t, map[bool]int{true: 401, false: 403}[change == "removed"])
					}
				})
			})
		}
	}
}

// switchGate is an httpapi.Gate that a test closes.
type switchGate struct{ closed atomic.Bool }

func (g *switchGate) IsClosed() bool { return g.closed.Load() }

func (g *switchGate) Admit(*http.Request) *auth.Rejection {
	if g.IsClosed() {
		return &auth.Rejection{Status: http.StatusServiceUnavailable, Reason: "NOT_READY"}
	}
	return nil
}

func TestLiveReadsEndWhenTheGateCloses(t *testing.T) {
	for _, r := range []struct {
		live  string
		async bool
	}{{"sse", true}, {"sse", false}, {"long-poll", false}} {
		synctest.Test(t, func(t *testing.T) {
			n, gate := newNode(t), &switchGate{}
			if r.async {
				n = newAsyncNode(t, 1<<30)
			}
			n.apply(true, create("s", text, "x"))
			s := n.serve(httpapi.Config{Gate: gate})
			defer run(s)()
			a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=now&live="+r.live)
			defer leave()
			time.Sleep(5 * time.Second)
			if a.ended() {
				t.Fatalf("%+v: ended while the gate was open: %s", r, a.text())
			}
			gate.closed.Store(true)
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if !a.ended() || r.live == "long-poll" && !strings.Contains(a.text(), "NOT_READY") {
				t.Fatalf("%+v: ended: %v, with %s", r, a.ended(), a.text())
			}
		})
	}
}
