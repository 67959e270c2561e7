package httpapi_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/auth"
	"mainstem/cluster/vitals"
	"mainstem/httpapi"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

// withConditions returns a server, and a function that returns the conditions about its clients.
func withConditions(t *testing.T, cfg httpapi.Config) (http.Handler, func() []conditions.Condition) {
	list := conditions.New(conditions.Config{})
	cfg.Vitals = vitals.New(vitals.Config{IsLeader: func() bool { return true }, Log: slog.New(slog.DiscardHandler),
		Metrics: prometheus.NewRegistry(), Conditions: list})
	return newNode(t).serve(cfg), conditionstest.Checked(list)
}

func forHalfAMinute(send func(i int)) {
	for i := range 30 {
		send(i)
		time.Sleep(time.Second)
	}
}

func TestGrantsThatMatchNothingAreACondition(t *testing.T) {
	clients, bearer := loginProvider(t)
	synctest.Test(t, func(t *testing.T) {
		s, current := withConditions(t, httpapi.Config{Authenticator: clients})
		put := func(folder string, status int) func() {
			return func() {
				forHalfAMinute(func(i int) {
					do(s, "PUT", fmt.Sprint("/v1/stream/", folder, i), "", "Authorization", bearer("alice")).want(t, status)
				})
			}
		}
		conditionstest.Cycle(t, conditions.UsersForbidden, current, put("user/alice/", 403), put("users/alice/", 201))
	})
}

type serviceFunc func(*http.Request) int

func (f serviceFunc) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.Header.Get("Authorization") == "Bearer session" {
		w.Header().Set("User", "ann")
	}
	w.WriteHeader(f(r))
	return w.Result(), nil
}

func TestOnlyLastingFailuresOfOwnClientsAreAProblem(t *testing.T) {
	const (
		key, own, public = "Bearer the-key-of-a-test", "10.0.0.1:5", "203.0.113.1:5"
		stream           = "/v1/stream/users/ann/s"
		later            = 4102444800
	)
	// send sends a request from an address. The headers follow the credential.
	type send func(from, method, path, body, credential string, headers ...string) int
	token := func(claims map[string]any) string {
		signed, err := auth.SignJWT(loginSecret(), "", claims)
		if err != nil {
			t.Fatal(err)
		}
		return "Bearer " + signed
	}
	user := func(i int) string { return token(map[string]any{"sub": fmt.Sprint("ann", i), "exp": 4102444800}) }
	expired, large := token(map[string]any{"sub": "ann", "exp": 1}), strings.Repeat("x", 2000)
	service := func(exp int64) string { return token(map[string]any{"sub": "app", "client_id": "app", "exp": exp}) }
	repeat := func(claims map[string]any) func(send, int) {
		return func(s send, _ int) { s(public, "GET", stream, "", token(claims)) }
	}
	// turn is the turn of a chat in a folder, with far more reads than writes.
	turn := func(s send, folder string, i int, credential string, headers ...string) {
		s(own, "PUT", fmt.Sprint("/v1/stream/", folder, i, "/log"), "", credential, headers...)
		for range 25 {
			s(own, "GET", stream, "", credential)
		}
	}
	for name, c := range map[string]struct {
		hasService bool // It accepts all requests for five seconds.
		namesUsers bool // The node knows the header in which the service names a user.
		isOpen     bool // without access control
		anyOrigin  bool
		step       func(s send, i int)
		want       string // the severity and a part of the message
	}{
		"missing streams": {step: func(s send, _ int) { s(own, "GET", "/v1/stream/missing", "", key) }},
		"conflicts":       {step: func(s send, _ int) { s(own, "PUT", stream, "", key, "Content-Type", "image/png") }},
		"false conditions": {step: func(s send, _ int) {
			s(own, "PUT", stream, "", key, "If-None-Match", "*")
		}},
		"an expired token": {step: func(s send, _ int) { s(own, "GET", stream, "", expired) }},
		"guessed keys": {step: func(s send, i int) {
			s(own, "GET", stream, "", fmt.Sprintf("Bearer ms_%c%s", 'A'+i, strings.Repeat("A", 51)))
		}},
		"invented origins":               {step: func(s send, i int) { s(own, "GET", stream, "", key, "Origin", fmt.Sprintf("https://%d.example", i)) }},
		"invented origins without a key": {step: func(s send, i int) { s(own, "GET", stream, "", "", "Origin", fmt.Sprintf("https://%d.example", i)) }},
		"a scan": {step: func(s send, _ int) {
			s(own, "GET", "/.env", "", "")
			s(own, "POST", "/login", "a", "")
			s(own, "GET", stream, "", "")
		}},
		"posts to many paths":     {step: func(s send, i int) { s(public, "POST", fmt.Sprint("/page", i), "a", "") }, want: "notice NO_ROUTE"},
		"posts to one wrong path": {step: func(s send, _ int) { s(own, "POST", "/s", "a", "") }, want: "advice NO_ROUTE"},
		"guessed names":           {step: func(s send, i int) { s(own, "GET", fmt.Sprint(stream, i), "", "") }, want: "notice no credential"},
		"new names and a poll": {step: func(s send, i int) { s(own, "PUT", fmt.Sprint(stream, i), "", ""); s(own, "GET", stream, "", "") },
			want: "advice no credential"},
		"new names from a known address": {step: func(s send, i int) { s(public, "PUT", fmt.Sprint(stream, i), "", "") },
			want: "advice no credential"},
		"guesses in another header": {step: func(s send, i int) { s(public, "GET", stream, "", "", "X-API-Key", fmt.Sprint(i)) }},
		"guesses in the query":      {step: func(s send, i int) { s(public, "GET", fmt.Sprint(stream, "?api_key=", i), "", "") }},
		"cookies through a proxy for CORS": {anyOrigin: true, step: func(s send, _ int) {
			s(own, "GET", stream, "", key, "Origin", "https://new.example", "Cookie", "a=b")
		}},
		"appends that lose a header": {want: "advice 30 attempts to append", step: func(s send, i int) {
			s(own, "PUT", fmt.Sprint(stream, i), "", key)
			s(own, "POST", fmt.Sprint(stream, i), "a", key, "Producer-Id", "p")
		}},
		"appends that lose their body": {want: "advice 30 attempts to append without a body", step: func(s send, _ int) {
			s(own, "POST", stream, "a", key, "Content-Type", "application/octet-stream")
			s(own, "POST", stream, "", key)
			s(own, "POST", stream+"2", "", key, "Stream-Closed", "true")
		}},
		"names that are too deep": {want: "advice 30 attempts to create", step: func(s send, _ int) {
			s(own, "PUT", stream, "", key)
			s(own, "PUT", stream+strings.Repeat("/a", 600), "", key)
		}},
		"large bodies among many reads": {want: "advice 30 attempts to append", step: func(s send, _ int) {
			s(own, "POST", stream, large, key)
			for range 10 {
				s(own, "GET", stream, "", key)
			}
		}},
		"a large upload of one user of a busy backend": {want: "notice 30 attempts to append", step: func(s send, _ int) {
			s(own, "POST", stream, large, key)
			for range 40 {
				s(own, "GET", stream, "", key)
			}
		}},
		"one user of a backend at a quota": {want: "notice QUOTA_EXCEEDED", step: func(s send, i int) {
			s(own, "PUT", fmt.Sprint("/v1/stream/small/a/", i), "", key)
			s(own, "GET", stream, "", key)
		}},
		"a backend that is always at a quota": {want: "warning QUOTA_EXCEEDED", step: func(s send, i int) {
			s(own, "PUT", fmt.Sprint("/v1/stream/small/a/", i), "", key)
		}},
		"a quota for all chats":         {want: "warning QUOTA_EXCEEDED", step: func(s send, i int) { turn(s, "chats/", i, key) }},
		"a quota of a user by name":     {want: "notice QUOTA_EXCEEDED", step: func(s send, i int) { turn(s, "small/b/", i, key) }},
		"a quota that no user can meet": {want: "warning QUOTA_EXCEEDED", step: func(s send, i int) { turn(s, "tiny/", i, key) }},
		"many users at a quota, and others below it": {step: func(s send, i int) {
			turn(s, "tiny/", i, key)
			turn(s, "users/", i, key)
		}},
		"a quota without access control": {isOpen: true, want: "warning QUOTA_EXCEEDED",
			step: func(s send, i int) { turn(s, "chats/", i, "") }},
		"a page at a quota": {isOpen: true,
			step: func(s send, i int) { turn(s, "chats/", i, "", "Origin", "https://app.example") }},
		"users at their quotas": {step: func(s send, i int) {
			if status := s(own, "PUT", fmt.Sprint("/v1/stream/users/ann", i, "/full/s"), "", user(i)); status != 413 {
				t.Errorf("got status %d", status)
			}
		}},
		"a backend that may only read": {want: "warning lacks the scope", step: func(s send, i int) {
			turn(s, "users/", i, token(map[string]any{"streams": "**", "scopes": "read", "exp": later}))
		}},
		"an expired service token": {want: `warning "app": their tokens are refused, because they have expired`,
			step: func(s send, i int) { s(public, "GET", stream, "", service(int64(i+1))) }},
		"a service token that is renewed": {step: func(s send, _ int) {
			s(own, "GET", stream, "", service(1))
			s(own, "GET", "/v1/stream/users/app/s", "", service(later))
		}},
		"an expired token for the server": {want: "warning have expired", step: repeat(map[string]any{"server": true, "exp": 1})},
		"an expired token for a folder": {want: "warning have expired",
			step: repeat(map[string]any{"streams": "a/**", "scopes": "create", "exp": 1})},
		"a service token without rights": {want: "warning claims",
			step: repeat(map[string]any{"sub": "a", "idtyp": "app", "streams": "**", "exp": later})},
		"an expired token of a page":      {step: repeat(map[string]any{"stream": "a", "permissions": "read write", "exp": 1})},
		"an expired login of an operator": {step: repeat(map[string]any{"sub": "ann", "server": true, "auth_time": 1, "exp": 1})},
		"a login with wide rights that may only read": {want: "warning lacks the scope", step: func(s send, i int) {
			turn(s, "users/", i, token(map[string]any{"sub": "app", "streams": "**", "scopes": "read", "auth_time": 1, "exp": later}))
		}},
		"expired tokens of many users": {step: func(s send, i int) {
			s(own, "GET", stream, "", token(map[string]any{"sub": fmt.Sprint("ann", i), "exp": 1}))
		}},
		"a forged service token": {want: "notice another key", step: func(s send, _ int) {
			signed, other := service(1), service(2)
			s("203.0.113.2:5", "GET", stream, "", signed[:strings.LastIndex(signed, ".")]+other[strings.LastIndex(other, "."):])
		}},
		"a service that refuses a backend": {hasService: true, namesUsers: true, want: "warning of a backend",
			step: func(s send, _ int) { s(own, "GET", stream, "", key) }},
		"a service that refuses a user": {hasService: true, namesUsers: true, want: "advice of users",
			step: func(s send, _ int) { s(own, "GET", stream, "", "Bearer session") }},
		"a service that names nobody": {hasService: true, want: "advice of users",
			step: func(s send, _ int) { s(own, "GET", stream, "", key) }},
		"a curious user": {step: func(s send, _ int) {
			s(own, "GET", "/v1/stream/foreign", "", user(0))
			s(own, "GET", "/v1/stream/users/ann1/s", "", user(1))
		}},
		"a stranger behind the same proxy": {step: func(s send, _ int) { s(own, "GET", stream, "", ""); s(own, "GET", stream, "", key) }},
		"a stubborn stranger":              {step: func(s send, _ int) { s("203.0.113.2:5", "GET", stream, "", "") }, want: "notice no credential"},
		"a known public address":           {step: func(s send, _ int) { s(public, "GET", stream, "", "") }, want: "advice no credential"},
		"a proxy with a health check": {step: func(s send, _ int) { s(own, "GET", stream, "", ""); s(own, "GET", "/", "", "") },
			want: "advice no credential"},
		"large bodies of a key": {step: func(s send, _ int) { s(own, "POST", stream, large, key); s(own, "GET", stream, "", key) },
			want: `warning 30 attempts to append with the credential "auth.api_key": the body is too large`},
		"large bodies of one user": {step: func(s send, _ int) { s(own, "POST", "/v1/stream/users/ann0/s", large, user(0)) },
			want: "advice of users"},
		"a prefix for all users": {step: func(s send, i int) { s(own, "GET", "/api"+stream, "", user(i)) }, want: "warning a prefix"},
		"invalid requests of a key": {step: func(s send, _ int) { s(own, "POST", stream, "a", key, "Content-Encoding", "br") },
			want: "warning 415"},
		"a long origin": {step: func(s send, _ int) { s(own, "GET", stream, "", key, "Origin", "https://\u202e"+large[:200]) },
			want: `advice "https://\u202exxx`},
		"an origin that no browser sends": {step: func(s send, _ int) { s(own, "GET", stream, "", key, "Origin", "https://"+large) }},
		"a URL as the origin":             {step: func(s send, _ int) { s(own, "GET", stream, "", key, "Origin", "https://a.example/?key=secret") }},
		"a service that refuses all users": {hasService: true, step: func(s send, i int) { s(public, "GET", stream, "", user(i%5)) },
			want: "warning refuses them with the status 403"},
		"a service that refuses an expired token": {hasService: true, step: func(s send, _ int) { s(own, "GET", stream, "", expired) }},
		"a service that refuses guesses":          {hasService: true, step: func(s send, i int) { s(own, "GET", stream, "", user(i)) }},
	} {
		t.Run(name, func(t *testing.T) {
			clients, _ := loginProvider(t)
			clients.APIKeys, _ = auth.OpenAPIKeys(auth.APIKeysConfig{Key: strings.TrimPrefix(key, "Bearer ")})
			synctest.Test(t, func(t *testing.T) {
				if start := time.Now(); c.hasService {
					service, _ := auth.NewForwardAuth(auth.ForwardAuthConfig{URL: "http://service.test",
						UserHeader: map[bool]string{true: "User"}[c.namesUsers],
						Transport: serviceFunc(func(*http.Request) int {
							return map[bool]int{true: 200, false: 403}[time.Since(start) < 5*time.Second]
						})})
					clients = &auth.Authenticator{ForwardAuth: service}
				}
				cfg := httpapi.Config{Authenticator: clients, BodyBytesMax: 1024,
					Quotas: []httpapi.FolderQuota{{Folders: "small/b/", StreamsMax: 2}, {Folders: "small/*/", StreamsMax: 1},
						{Folders: "chats/", StreamsMax: 1}, {Folders: "tiny/*/", BytesMax: 1}, {Folders: "users/*/full/", BytesMax: 1}}}
				if c.isOpen {
					cfg.Authenticator = nil
				}
				if !c.anyOrigin {
					cfg.CORSOrigins = []string{"https://app.example"}
				}
				server, current := withConditions(t, cfg)
				s := func(from, method, path, body, credential string, headers ...string) int {
					r := request(method, path, body, headers...)
					r.RemoteAddr = from
					if credential != "" {
						r.Header.Set("Authorization", credential)
					}
					return doRequest(server, r).status
				}
				if status := s(public, "PUT", stream, "", key); status != http.StatusCreated {
					t.Fatalf("got status %d", status)
				}
				forHalfAMinute(func(i int) { c.step(s, i) })
				got := current()
				if c.want == "" && len(got) == 0 {
					return
				}
				severity, part, _ := strings.Cut(c.want, " ")
				if len(got) != 1 || string(got[0].Severity) != severity || !strings.Contains(got[0].Message, part) {
					t.Fatalf("got %+v, want %q", got, c.want)
				}
				if text := got[0].Message; len(text) > 300 || strings.Contains(text, "ann") {
					t.Fatalf("%s is long, or names a user", text)
				}
			})
		})
	}
}
