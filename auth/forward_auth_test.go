package auth

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// service is an authorisation service that records its requests.
type service struct {
	*httptest.Server
	mu       sync.Mutex // guards requests
	requests []*http.Request
	respond  func(w http.ResponseWriter, r *http.Request)
}

func newService(t *testing.T, respond func(http.ResponseWriter, *http.Request)) *service {
	s := &service{respond: respond}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if len(body) > 0 {
			t.Errorf("the request has a body: %q", body)
		}
		s.mu.Lock()
		s.requests = append(s.requests, r)
		s.mu.Unlock()
		s.respond(w, r)
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *service) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.requests)
}

func forwardAuthenticator(t *testing.T, cfg ForwardAuthConfig) *Authenticator {
	t.Helper()
	f, err := NewForwardAuth(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &Authenticator{ForwardAuth: f}
}

func TestForwardAuthSendsTheRequestToTheService(t *testing.T) {
	s := newService(t, func(w http.ResponseWriter, r *http.Request) { w.Header().Set("X-User", "ann"); w.WriteHeader(204) })
	a := forwardAuthenticator(t, ForwardAuthConfig{URL: s.URL + "/check?app=1", CopyHeaders: []string{"x-user", "X-Role"}})
	r := httptest.NewRequest("POST", "http://streams.example/v1/stream/a%2Fb?offset=5", strings.NewReader("body"))
	r.RemoteAddr = "192.0.2.7:99"
	for name, value := range map[string]string{
		"Authorization": "Token t", "Cookie": "c=1", "X-User": "forged", "X-Role": "forged", "X-Forwarded-For": "10.0.0.1",
		"Connection": "x-hop", "X-Hop": "1",
	} {
		r.Header.Set(name, value)
	}
	r.Header.Del("Authorization")
	principal, rejection := a.Authenticate(r)
	if rejection != nil || !principal.Can(Delete, "a") {
		t.Fatalf("rejected: %v", rejection)
	}
	q := s.requests[0]
	for what, c := range map[string]struct{ got, want string }{
		"method": {q.Method, "GET"}, "path": {q.URL.Path, "/check"},
		"query": {q.URL.RawQuery, "app=1&offset=5"}, "host": {q.Host, "streams.example"},
		"X-Forwarded-Method": {q.Header.Get("X-Forwarded-Method"), "POST"},
		"X-Forwarded-Uri":    {q.Header.Get("X-Forwarded-Uri"), "/v1/stream/a%2Fb?offset=5"},
		"X-Forwarded-For":    {strings.Join(q.Header["X-Forwarded-For"], "|"), "192.0.2.7"},
		"X-Forwarded-Host":   {q.Header.Get("X-Forwarded-Host"), "streams.example"},
		"X-Forwarded-Proto":  {q.Header.Get("X-Forwarded-Proto"), "http"},
		"Cookie":             {q.Header.Get("Cookie"), "c=1"}, "hop": {q.Header.Get("X-Hop"), ""},
		"copied": {r.Header.Get("X-User"), "ann"}, "not set by the service": {r.Header.Get("X-Role"), ""},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %q, want %q", what, c.got, c.want)
		}
	}
}

// An application behind WSGI joins headers whose names differ only in their separators.
func TestClientsCannotForgeTheForwardedRequest(t *testing.T) {
	s := newService(t, func(http.ResponseWriter, *http.Request) {})
	r := requestWith("")
	r.Header = http.Header{
		"X_forwarded_uri": {"/v1/stream/mine"}, "X-Forwarded_method": {"GET"}, "X.forwarded.for": {"127.0.0.1"},
		"Api_key": {"k"},
	}
	if _, rejection := forwardAuthenticator(t, ForwardAuthConfig{URL: s.URL}).Authenticate(r); rejection != nil {
		t.Fatal(rejection)
	}
	seen := map[string]string{}
	for name, values := range s.requests[0].Header {
		if _, twice := seen[CGIHeader(name)]; twice {
			t.Errorf("%s has a second spelling", name)
		}
		seen[CGIHeader(name)] = strings.Join(values, ",")
	}
	if seen["X-Forwarded-Uri"] != "/v1/stream/x" || seen["Api-Key"] != "k" {
		t.Errorf("got %v", seen)
	}
}

func TestClientsReceiveNegativeResponsesOfTheService(t *testing.T) {
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "https://login.example")
		w.Header().Set("Set-Cookie", "a=b")
		w.WriteHeader(302)
		_, _ = w.Write([]byte("go there"))
	})
	_, rejection := forwardAuthenticator(t, ForwardAuthConfig{URL: s.URL}).Authenticate(requestWith(""))
	if rejection == nil || rejection.Status != 302 || rejection.Response == nil ||
		string(rejection.Response.Body) != "go there" || rejection.Response.Header.Get("Location") != "https://login.example" {
		t.Fatalf("got %+v", rejection)
	}
}

func TestRequestsAreRejectedWithoutTheService(t *testing.T) {
	hang := make(chan struct{})
	slow := newService(t, func(http.ResponseWriter, *http.Request) { <-hang })
	t.Cleanup(func() { close(hang) })
	stopped := httptest.NewServer(nil)
	stopped.Close()
	for name, url := range map[string]string{"stopped": stopped.URL, "slow": slow.URL} {
		_, rejection := forwardAuthenticator(t,
			ForwardAuthConfig{URL: url, Timeout: 50 * time.Millisecond}).Authenticate(requestWith(""))
		if rejection == nil || rejection.Status != http.StatusServiceUnavailable || rejection.Reason != "AUTH_UNAVAILABLE" {
			t.Errorf("%s: got %+v", name, rejection)
		}
	}
}

func TestConcurrentServiceRequestsAreLimited(t *testing.T) {
	var now, most atomic.Int64
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		n := now.Add(1)
		for m := most.Load(); n > m && !most.CompareAndSwap(m, n); m = most.Load() {
		}
		time.Sleep(5 * time.Millisecond)
		now.Add(-1)
	})
	a := forwardAuthenticator(t, ForwardAuthConfig{URL: s.URL, Concurrency: 3})
	var done sync.WaitGroup
	for range 30 {
		done.Go(func() {
			if _, rejection := a.Authenticate(requestWith("")); rejection != nil {
				t.Error(rejection)
			}
		})
	}
	done.Wait()
	if got := most.Load(); got > 3 || got < 2 {
		t.Errorf("got %d concurrent requests, want at most 3", got)
	}
}

func TestPositiveResponsesAreCachedForEqualRequests(t *testing.T) {
	permit := true
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		if !permit {
			w.WriteHeader(403)
		}
	})
	now := time.Now()
	a := forwardAuthenticator(t, ForwardAuthConfig{URL: s.URL, CacheTTL: time.Minute, Now: func() time.Time { return now }})
	send := func(change func(*http.Request)) error {
		r := httptest.NewRequest("GET", "/v1/stream/a?offset=1", nil)
		r.Header.Set("Cookie", "u=1")
		if change != nil {
			change(r)
		}
		if _, rejection := a.Authenticate(r); rejection != nil {
			return errors.New(rejection.Reason)
		}
		return nil
	}
	for i, c := range []struct {
		what   string
		change func(*http.Request)
		want   int
	}{
		{"first", nil, 1}, {"again", nil, 1},
		{"the next offset", func(r *http.Request) { r.URL.RawQuery = "offset=2&cursor=9" }, 1},
		{"another user", func(r *http.Request) { r.Header.Set("Cookie", "u=2") }, 2},
		{"another header", func(r *http.Request) { r.Header.Set("X-Api-Key", "k") }, 3},
		{"another stream", func(r *http.Request) { r.URL.Path = "/v1/stream/b" }, 4},
		{"another method", func(r *http.Request) { r.Method = "DELETE" }, 5},
		{"another query", func(r *http.Request) { r.URL.RawQuery = "offset=1&token=x" }, 6},
		{"a fork", func(r *http.Request) { r.Header.Set("Stream-Forked-From", "/v1/stream/b") }, 7},
		{"another address", func(r *http.Request) { r.RemoteAddr = "198.51.100.1:1" }, 8},
		{"after CacheTTL", func(*http.Request) { now = now.Add(2 * time.Minute) }, 9},
	} {
		if err := send(c.change); err != nil || s.count() != c.want {
			t.Fatalf("%d, %s: got %d requests to the service, want %d (%v)", i, c.what, s.count(), c.want, err)
		}
	}
	permit = false
	for range 2 { // Negative responses are not cached.
		if err := send(func(r *http.Request) { r.Header.Set("Cookie", "u=3") }); err == nil {
			t.Fatal("accepted")
		}
	}
	if s.count() != 11 {
		t.Errorf("got %d requests to the service, want 11", s.count())
	}
}

func TestKnownCredentialsAreNotForwarded(t *testing.T) {
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {})
	a := forwardAuthenticator(t, ForwardAuthConfig{URL: s.URL})
	key, entry, err := NewAPIKey("app", []string{"read"}, []string{"**"})
	if err != nil {
		t.Fatal(err)
	}
	if a.APIKeys, err = OpenAPIKeys(APIKeysConfig{Path: write(t, "keys.toml", entry)}); err != nil {
		t.Fatal(err)
	}
	principal, rejection := a.Authenticate(requestWith("Bearer " + key))
	if rejection != nil || principal.Can(Append, "x") || s.count() != 0 {
		t.Fatalf("%v; %d requests to the service", rejection, s.count())
	}
	if _, rejection := a.Authenticate(requestWith("Bearer of another kind")); rejection != nil || s.count() != 1 {
		t.Fatalf("an unknown credential: %v; %d requests to the service", rejection, s.count())
	}
}

func TestTheServiceDecidesAboutOtherSchemes(t *testing.T) {
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Basic dTpw" && got != "Token t" && got != "key" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	a := forwardAuthenticator(t, ForwardAuthConfig{URL: s.URL})
	for _, c := range []struct{ authorization, site, want string }{
		{"Basic dTpw", "", ""}, {"Token t", "", ""}, {"key", "", ""}, {"Basic eDp5", "", "AUTH_SERVICE"},
		{"Basic dTpw", "same-origin", ""}, {"Token t", "cross-site", ""},
		// A browser adds these to the forms of every page.
		{"Basic dTpw", "cross-site", "FOREIGN_ORIGIN"}, {"negotiate x", "cross-site", "FOREIGN_ORIGIN"},
	} {
		r, got := requestWith(c.authorization), ""
		r.Method = http.MethodPost
		r.Header.Set("Sec-Fetch-Site", c.site)
		if _, rejection := a.Authenticate(r); rejection != nil {
			got = rejection.Reason
		}
		if got != c.want {
			t.Errorf("%s from %q: got %q, want %q", c.authorization, c.site, got, c.want)
		}
	}
}
