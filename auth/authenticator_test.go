package auth

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
)

// vectors are made by testdata/vectors.mjs.
type vectors struct {
	Secret    string            `json:"secret"`
	Signed    map[string]string `json:"signed"`
	Tokens    map[string]string `json:"tokens"`
	JWKS      json.RawMessage   `json:"jwks"`
	JWKS2     json.RawMessage   `json:"jwks2"`
	PEM       string            `json:"pem"`
	SecretPEM string            `json:"secretPEM"`
	Now       int64             `json:"now"`
}

func readVectors(t *testing.T) (v vectors) {
	t.Helper()
	content, err := os.ReadFile("testdata/vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(content, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func (v vectors) now() time.Time { return time.Unix(v.Now, 0) }

func write(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const room = "gid://app/Room/1/messages"

// actionsOf lists the actions that a principal may perform on a stream, except Subscribe.
func actionsOf(principal *Principal, n stream.Name) string {
	var words []string
	for a := Read; a <= Admin; a++ {
		if principal.Can(a, n) {
			words = append(words, a.String())
		}
	}
	return strings.Join(words, " ")
}

func TestAPIKeysGrantTheirScopesOnTheirStreams(t *testing.T) {
	key, entry, err := NewAPIKey("app", []string{"read", "append"}, []string{"chat/**", "inbox"})
	if err != nil {
		t.Fatal(err)
	}
	root, rootEntry, err := NewAPIKey("root", []string{"admin"}, []string{"**"})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	path := write(t, "keys.toml", entry+"expires = 2030-01-01T00:00:00Z\n"+rootEntry)
	keys, err := OpenAPIKeys(APIKeysConfig{Path: path, Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	a := &Authenticator{APIKeys: keys}
	for name, c := range map[string]struct{ key, stream, want string }{
		"in a pattern":      {key, "chat/1/x", "read append close"},
		"the other pattern": {key, "inbox", "read append close"},
		"in none":           {key, "other", ""},
		"root":              {root, "other", "read append close create delete admin"},
	} {
		principal, rejection := a.Authenticate(requestWith("Bearer " + c.key))
		if rejection != nil {
			t.Fatalf("%s: %v", name, rejection)
		}
		if got := actionsOf(principal, stream.Name(c.stream)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	_, rejection := a.Authenticate(requestWith("Bearer " + key))
	if rejection == nil || rejection.Reason != "CREDENTIALS_EXPIRED" || rejection.Status != 401 {
		t.Errorf("an expired key: got %+v", rejection)
	}
}

// secrets is a fixed list of valid secrets.
type secrets []string

func (s secrets) Valid() []string { return s }

func TestTheAdminTokenPermitsOnlyAdministration(t *testing.T) {
	keys, err := OpenAPIKeys(APIKeysConfig{Path: write(t, "keys.toml", "")})
	if err != nil {
		t.Fatal(err)
	}
	a := &Authenticator{AdminToken: secrets{"another", "a long secret"}, APIKeys: keys}
	principal, rejection := a.Authenticate(requestWith("Bearer a long secret"))
	if rejection != nil || actionsOf(principal, "x") != "admin" {
		t.Fatalf("got %v", rejection)
	}
	if _, rejection := a.Authenticate(requestWith("Bearer a long secreT")); rejection == nil {
		t.Error("a wrong token was accepted")
	}
	if (&Authenticator{AdminToken: secrets{"x"}}).Required() {
		t.Error("the admin token alone requires authentication")
	}
}

// A stream name may contain an asterisk. It is not a wildcard in permissions for this stream.
func TestAnEscapedAsteriskIsNotAWildcard(t *testing.T) {
	principal, err := streamPrincipal("x", "a/%2A", []string{"read"})
	if err != nil {
		t.Fatal(err)
	}
	everyStream, err := stream.ParsePattern("**")
	if err != nil {
		t.Fatal(err)
	}
	if !principal.Can(Read, "a/*") || principal.Can(Read, "a/b") || principal.CanAll(Read, everyStream) {
		t.Error("a token for the stream a/* permits other streams, or not this one")
	}
	key, entry, err := NewAPIKey("star", []string{"read"}, []string{"a/%2A"})
	if err != nil {
		t.Fatal(err)
	}
	keys, err := OpenAPIKeys(APIKeysConfig{Path: write(t, "keys.toml", entry)})
	if err != nil {
		t.Fatal(err)
	}
	principal, rejection := (&Authenticator{APIKeys: keys}).Authenticate(requestWith("Bearer " + key))
	if rejection != nil || !principal.Can(Read, "a/*") || principal.Can(Read, "a/b") {
		t.Errorf("a key for the stream a/* permits other streams, or not this one: %v", rejection)
	}
}

func requestWith(authorization string) *http.Request {
	r := httptest.NewRequest("GET", "/v1/stream/x", nil)
	if authorization != "" {
		r.Header.Set("Authorization", authorization)
	}
	return r
}

func TestKeyFileErrorsNameTheProblem(t *testing.T) {
	const hash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	good := "[[key]]\nname = \"a\"\nsha256 = \"" + hash + "\"\nscopes = [\"read\"]\nstreams = [\"**\"]\n"
	for name, c := range map[string]struct{ file, want string }{
		"no TOML":     {"[[key]\n", "keys.toml:1:"},
		"unknown":     {good + "scope = 1\n", "scope"},
		"pasted key":  {apiKeyPrefix + strings.Repeat("A7", 26) + " = 1\n", "[(an API key)] is unknown"},
		"no name":     {strings.Replace(good, `"a"`, `""`, 1), "no name"},
		"no hash":     {strings.Replace(good, hash, "abc", 1), "64 hexadecimal"},
		"scope":       {strings.Replace(good, "read", "write", 1), `"write" is unknown`},
		"no scope":    {strings.Replace(good, `"read"`, "", 1), "no scope"},
		"no patterns": {strings.Replace(good, `"**"`, "", 1), "no pattern"},
		"pattern":     {strings.Replace(good, `"**"`, `"a*"`, 1), "whole segments"},
		"twice":       {good + good, "duplicate"},
	} {
		if _, err := OpenAPIKeys(APIKeysConfig{Path: write(t, "keys.toml", c.file)}); err == nil ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestSignedURLsFromRails(t *testing.T) {
	v := readVectors(t)
	s, err := NewSignedURLs(SignedURLsConfig{Secrets: [][]byte{[]byte("an older secret of some length"),
		[]byte(v.Secret)}, Now: v.now})
	if err != nil {
		t.Fatal(err)
	}
	a := &Authenticator{SignedURLs: s}
	wants := map[string]string{
		"bare": "read", "bare_write": "read append", "enveloped": "read", "newer_object": "read", "newer_text": "read",
		"expired": "CREDENTIALS_EXPIRED", "purpose": "BAD_CREDENTIALS", "other_key": "BAD_CREDENTIALS",
		"no_permissions": "BAD_CREDENTIALS",
		"no_stream":      "BAD_CREDENTIALS", "not_json": "BAD_CREDENTIALS", "not_base64": "BAD_CREDENTIALS",
		"urlsafe": "other: read", "with_plus": "other: read",
	}
	others := map[string]stream.Name{"urlsafe": room + "%3F%3F%3F%3E%3E%3E", "with_plus": room + "~~~%3E%3E%3E"}
	for name, token := range v.Signed {
		want, known := wants[name]
		if !known {
			t.Fatalf("no expectation for %s", name)
		}
		for how, query := range map[string]string{"raw": "token=" + token, "escaped": "offset=-1&token=" + url.QueryEscape(token)} {
			if strings.Contains(token, "%") && how == "raw" {
				continue
			}
			r := httptest.NewRequest("GET", "/v1/stream/x", nil)
			r.URL.RawQuery = query
			principal, rejection := a.Authenticate(r)
			got := ""
			switch {
			case rejection != nil:
				got = rejection.Reason
			case others[name] != "":
				got = "other: " + actionsOf(principal, others[name])
			default:
				got = actionsOf(principal, room)
				if other := actionsOf(principal, "gid://app/Room/2/messages"); other != "" {
					t.Errorf("%s permits another stream: %s", name, other)
				}
			}
			if got != want {
				t.Errorf("%s, %s: got %q, want %q", name, how, got, want)
			}
		}
	}
}

func TestChangedSignaturesAreRejected(t *testing.T) {
	v := readVectors(t)
	s, _ := NewSignedURLs(SignedURLsConfig{Secrets: [][]byte{[]byte(v.Secret)}, Now: v.now})
	token := v.Signed["bare"]
	for i := range token {
		changed := []byte(token)
		changed[i] ^= 1
		if principal, err := s.verify(string(changed)); err == nil && actionsOf(principal, room) != "" {
			t.Fatalf("byte %d: %s was accepted", i, changed)
		}
	}
}

func jwtAuthenticator(t *testing.T, v vectors, change func(*JWTsConfig)) *Authenticator {
	t.Helper()
	cfg := JWTsConfig{Issuer: "app", Audience: "streams", Algorithms: supportedAlgorithms, Now: v.now}
	change(&cfg)
	tokens, err := OpenJWTs(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &Authenticator{JWTs: tokens}
}

func TestJWTsAreVerifiedWithAllKeyTypes(t *testing.T) {
	v := readVectors(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(v.JWKS) }))
	defer server.Close()
	wants := map[string]string{
		"es256": "read append", "es256_no_kid": "read append", "rs256": "read append", "eddsa": "read append", "hs256": "read append",
		"server": "read append close create delete admin", "patterns": "",
		"expired": "CREDENTIALS_EXPIRED",
	}
	for source, a := range map[string]*Authenticator{
		"file": jwtAuthenticator(t, v, func(c *JWTsConfig) { c.JWKSPath = write(t, "jwks.json", string(v.JWKS)) }),
		"URL":  jwtAuthenticator(t, v, func(c *JWTsConfig) { c.JWKSURL = server.URL }),
		"PEM":  jwtAuthenticator(t, v, func(c *JWTsConfig) { c.KeyPath = write(t, "keys.pem", v.PEM+v.SecretPEM) }),
	} {
		for name, token := range v.Tokens {
			want, accepted := wants[name]
			if !accepted {
				want = "BAD_CREDENTIALS"
			}
			principal, rejection := a.Authenticate(requestWith("Bearer " + token))
			got := ""
			if rejection != nil {
				got = rejection.Reason
				if rejection.Status != http.StatusUnauthorized {
					t.Errorf("%s, %s: got status %d", source, name, rejection.Status)
				}
				if strings.Contains(rejection.Detail, token) {
					t.Errorf("%s, %s: the token is in %q", source, name, rejection.Detail)
				}
			} else {
				got = actionsOf(principal, room)
			}
			if got != want {
				t.Errorf("%s, %s: got %q (%v), want %q", source, name, got, rejection, want)
			}
		}
		principal, rejection := a.Authenticate(requestWith("Bearer " + v.Tokens["patterns"]))
		if rejection != nil || actionsOf(principal, "chat/1") != "read create" {
			t.Errorf("%s: patterns: %v", source, rejection)
		}
	}
}

func TestPublicKeysAreNotUsedAsSharedSecrets(t *testing.T) {
	v := readVectors(t)
	a := jwtAuthenticator(t, v, func(c *JWTsConfig) { c.KeyPath = write(t, "keys.pem", v.PEM) })
	for _, name := range []string{"confused", "confused_ec", "none", "none_signed", "hs256"} {
		if _, rejection := a.Authenticate(requestWith("Bearer " + v.Tokens[name])); rejection == nil {
			t.Errorf("%s was accepted", name)
		}
	}
	restricted := jwtAuthenticator(t, v, func(c *JWTsConfig) {
		c.KeyPath = write(t, "keys.pem", v.PEM)
		c.Algorithms = []string{"EdDSA"}
	})
	if _, rejection := restricted.Authenticate(requestWith("Bearer " + v.Tokens["es256"])); rejection == nil {
		t.Error("an algorithm that is not allowed was accepted")
	}
}

func TestUnknownKeyIDsCauseAFetch(t *testing.T) {
	v := readVectors(t)
	now, fetches, body, status := v.now(), 0, []byte(v.JWKS), http.StatusOK
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fetches++
		w.WriteHeader(status)
		_, _ = w.Write(body)
	}))
	defer server.Close()
	a := jwtAuthenticator(t, v, func(c *JWTsConfig) {
		c.JWKSURL, c.Now, c.MaxAge = server.URL, func() time.Time { return now }, time.Minute
	})
	step := func(what, token, want string, wantFetches int) {
		t.Helper()
		got := "accepted"
		if _, rejection := a.Authenticate(requestWith("Bearer " + v.Tokens[token])); rejection != nil {
			got = rejection.Reason
		}
		if got != want || fetches != wantFetches {
			t.Fatalf("%s: got %s after %d fetches, want %s after %d", what, got, fetches, want, wantFetches)
		}
	}
	step("the first token", "es256", "accepted", 1)
	step("the next", "es256", "accepted", 1)
	step("an unknown key, at once", "unknown_kid", "BAD_CREDENTIALS", 1)
	now = now.Add(fetchPauseMin)
	body = v.JWKS2
	step("an unknown key, later", "unknown_kid", "accepted", 2)
	now = now.Add(fetchPauseMin)
	status = http.StatusInternalServerError
	step("a withdrawn key, issuer not reachable", "es256", "BAD_CREDENTIALS", 3)
	step("a known key, issuer not reachable", "unknown_kid", "accepted", 3)
	now = now.Add(2 * time.Minute)
	step("a known key, issuer not reachable for longer", "unknown_kid", "accepted", 3)
	step("an unknown key, issuer not reachable for longer", "es256", "AUTH_UNAVAILABLE", 4)
	now = now.Add(fetchedAgeMax)
	step("outdated keys", "unknown_kid", "AUTH_UNAVAILABLE", 5)
}

func TestRequestsHaveOneCredential(t *testing.T) {
	v := readVectors(t)
	a := jwtAuthenticator(t, v, func(c *JWTsConfig) { c.KeyPath, c.Cookie = write(t, "k.pem", v.PEM), "session" })
	good := v.Tokens["es256"]
	for name, c := range map[string]struct {
		header, query, cookie, want string
	}{
		"none":               {want: "NO_CREDENTIALS"},
		"header":             {header: "Bearer " + good},
		"lower case":         {header: "bearer " + good},
		"query":              {query: "token=" + good},
		"cookie":             {cookie: good},
		"ignored bad cookie": {header: "Bearer " + good, cookie: "bad.bad.bad"},
		"bad cookie":         {cookie: "bad.bad.bad", want: "BAD_CREDENTIALS"},
		"two valid ones":     {header: "Bearer " + good, query: "token=" + good, want: "BAD_CREDENTIALS"},
		"good and bad":       {header: "Bearer " + good, query: "token=a.b.c", want: "BAD_CREDENTIALS"},
		"twice in the query": {query: "token=" + good + "&token=" + good, want: "BAD_CREDENTIALS"},
		"basic":              {header: "Basic eDp5", want: "BAD_CREDENTIALS"},
		"empty":              {header: "Bearer ", want: "BAD_CREDENTIALS"},
		"nonsense":           {header: "Bearer nonsense", want: "BAD_CREDENTIALS"},
		"parameter by case":  {query: "TOKEN=" + good, want: "NO_CREDENTIALS"},
	} {
		r := requestWith(c.header)
		r.URL.RawQuery = c.query
		if c.cookie != "" {
			r.AddCookie(&http.Cookie{Name: "session", Value: c.cookie})
		}
		_, rejection := a.Authenticate(r)
		got := ""
		if rejection != nil {
			got = rejection.Reason
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func FuzzCredentials(f *testing.F) {
	var v vectors
	content, err := os.ReadFile("testdata/vectors.json")
	if err != nil {
		f.Fatal(err)
	}
	if err := json.Unmarshal(content, &v); err != nil {
		f.Fatal(err)
	}
	for _, token := range v.Signed {
		f.Add(token)
	}
	for _, token := range v.Tokens {
		f.Add(token)
	}
	signed, err := NewSignedURLs(SignedURLsConfig{Secrets: [][]byte{[]byte("a secret that signs nothing")}})
	if err != nil {
		f.Fatal(err)
	}
	path := filepath.Join(f.TempDir(), "k.pem")
	if err := os.WriteFile(path, []byte(v.PEM), 0o600); err != nil {
		f.Fatal(err)
	}
	tokens, err := OpenJWTs(JWTsConfig{KeyPath: path, Issuer: "unknown"})
	if err != nil {
		f.Fatal(err)
	}
	a := &Authenticator{SignedURLs: signed, JWTs: tokens}
	f.Fuzz(func(t *testing.T, token string) {
		r := httptest.NewRequest("GET", "/", nil)
		r.Header["Authorization"] = []string{"Bearer " + token}
		if principal, rejection := a.Authenticate(r); rejection == nil || principal != nil {
			t.Fatalf("%q was accepted", token)
		}
		r = httptest.NewRequest("GET", "/", nil)
		r.URL.RawQuery = "token=" + token
		if principal, rejection := a.Authenticate(r); rejection == nil || principal != nil {
			t.Fatalf("%q was accepted in the query", token)
		}
	})
}

func TestPermissionsForNamesWithEscapedSlashes(t *testing.T) {
	patterns, err := parsePatterns([]string{"chat-runs%2F*"})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{"chat-runs%2f1": true, "chat-runs/*": false, "*": false, "**": false} {
		subscription, err := stream.ParsePattern(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := patterns[0].Covers(subscription); got != want {
			t.Fatalf("%s: got %v, want %v", text, got, want)
		}
	}
}
