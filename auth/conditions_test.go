package auth

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

// watched runs a until the test ends, and returns a function that reads its conditions.
func watched(t *testing.T, a *Authenticator) func() []conditions.Condition {
	list := conditions.New(conditions.Config{NodeID: "n1"})
	Watch(list, a)
	go func() { _ = a.Run(t.Context()) }()
	return conditionstest.Checked(list)
}

func wantMessage(t *testing.T, c conditions.Condition, part string) {
	t.Helper()
	if !strings.Contains(c.Message, part) {
		t.Fatalf("got %q, want %q in it", c.Message, part)
	}
}

func rewrite(t *testing.T, path, content string) func() {
	return func() {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestConditionsOfTheFileOfAPIKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, entry, _ := NewExpiringAPIKey("app", []string{"read"}, []string{"**"}, time.Now().Add(time.Hour))
		path := write(t, "keys.toml", entry)
		keys, err := OpenAPIKeys(APIKeysConfig{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		a := &Authenticator{APIKeys: keys}
		current, repair := watched(t, a), rewrite(t, path, entry)
		typo := rewrite(t, path, strings.Replace(entry, "scopes", "scope", 1))
		wantMessage(t, conditionstest.Cycle(t, conditions.KeyFileRejected, current, typo, repair), "keys.toml:4: field")
		remove := func() { _ = os.Remove(path) }
		wantMessage(t, conditionstest.Cycle(t, conditions.KeyFileRejected, current, remove, repair), "no such file")
		wantMessage(t, conditionstest.Cycle(t, conditions.KeyFileRejected, current, rewrite(t, path, ""), repair), `"# no keys"`)
		wantMessage(t, conditionstest.Cycle(t, conditions.KeysMissing, current, rewrite(t, path, "# no keys"), repair), "last API key")

		send := func(token string) func() { return func() { admits(t.Context(), a, token) } }
		wantMessage(t, conditionstest.Cycle(t, conditions.CredentialsUnknown, current, send("ms_other"), send(key)), "requests with API keys: 1")
		time.Sleep(time.Hour)
		if got := current(); len(got) > 0 {
			t.Fatalf("got %v for an expired key that nobody uses", got)
		}
		c := conditionstest.Cycle(t, conditions.APIKeyExpired, current, send(key), func() {})
		if wantMessage(t, c, `"app" at 2000-01-01T01:00`); c.Severity != conditions.Notice {
			t.Fatalf("got %s for one request", c.Severity)
		}
		twice := func() { send(key)(); time.Sleep(lastingTime); send(key)() }
		if c := conditionstest.Cycle(t, conditions.APIKeyExpired, current, twice, func() {}); c.Severity != conditions.Advice {
			t.Fatalf("got %s, want what a former holder of the key may cause", c.Severity)
		}
	})
}

func TestConditionsOfAFileOfJWTKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openForClaims(t, "EdDSA", JWTsConfig{})
		path := a.JWTs.cfg.JWKSPath
		valid, _ := os.ReadFile(path)
		current, repair := watched(t, a), rewrite(t, path, string(valid))
		wantMessage(t, conditionstest.Cycle(t, conditions.KeyFileRejected, current, rewrite(t, path, "{"), repair), path)
		wantMessage(t, conditionstest.Cycle(t, conditions.KeysMissing, current, rewrite(t, path, `{"keys":[]}`), repair), path)
	})
}

func TestConditionsOfAFetchedKeySet(t *testing.T) {
	v := readVectors(t)
	synctest.Test(t, func(t *testing.T) {
		from := &issuer{}
		current := watched(t, from.authenticator(t, v))
		serve := func(jwks *json.RawMessage, wait time.Duration) func() {
			return func() { from.jwks.Store(jwks); time.Sleep(wait) }
		}
		synctest.Wait()
		repair := serve(&v.JWKS, fetchIntervalStd)
		for wait, want := range map[time.Duration]conditions.Severity{fetchIntervalStd: conditions.Warning, 2 * time.Hour: conditions.Critical} {
			c := conditionstest.Cycle(t, conditions.KeySetUnavailable, current, serve(nil, wait), repair)
			if wantMessage(t, c, "502"); c.Severity != want {
				t.Fatalf("after %v: got %s, want %s", wait, c.Severity, want)
			}
		}
		empty := serve(new(json.RawMessage(`{"keys":[]}`)), fetchIntervalStd)
		wantMessage(t, conditionstest.Cycle(t, conditions.KeysMissing, current, empty, repair), "no usable key")
	})
}

func TestTokensWithAValidSignatureShowWhatDiffers(t *testing.T) {
	const valid = `"iss":"login","aud":"app","server":true`
	for want, claims := range map[string]string{
		"audience (aud)": `"iss":"login","aud":"FOREIGN","server":true`,
		"issuer (iss)":   `"iss":"FOREIGN","aud":"app","server":true`,
		"expired":        valid + `,"exp":1`,
		"not valid yet":  valid + `,"iat":4102444000`,
		"claims":         `"iss":"login","aud":"app","streams":["FOREIGN/**/**x"]`,
	} {
		synctest.Test(t, func(t *testing.T) {
			a := openForClaims(t, "EdDSA", JWTsConfig{Issuer: "login", Audience: "app"})
			current := watched(t, a)
			refuse := func() {
				for i := range expiredTokensMin {
					admits(t.Context(), a, signClaims("EdDSA", fmt.Sprintf(`%s,"jti":"%d"`, claims, i)))
				}
			}
			accept := func() { admits(t.Context(), a, signClaims("EdDSA", valid)) }
			c := conditionstest.Cycle(t, conditions.TokensRefused, current, refuse, accept)
			if wantMessage(t, c, want); strings.Contains(c.Message, "FOREIGN") {
				t.Fatalf("%q contains a text of the token", c.Message)
			}
			conditionstest.Cycle(t, conditions.TokensRefused, current, refuse, func() {})
			for range 60 {
				refuse()
				if got := current(); len(got) > 0 {
					t.Fatalf("got %v, although other clients are accepted", got)
				}
				accept()
				current()
				time.Sleep(time.Second)
			}
		})
	}
}

func TestAStrangerCausesAtMostAnAdviceWithoutItsText(t *testing.T) {
	v := readVectors(t)
	synctest.Test(t, func(t *testing.T) {
		a := (&issuer{}).authenticator(t, v)
		a.SignedURLs, _ = NewSignedURLs(SignedURLsConfig{Secrets: [][]byte{make([]byte, 32)}})
		forgotten := openForClaims(t, "EdDSA", JWTsConfig{})
		current, ofForgotten := watched(t, a), watched(t, forgotten)
		for i := range 60 {
			for _, header := range []string{`{"alg":"ES256","kid":"FOREIGN%d"}`, `{"alg":"FOREIGN%d"}`, `{"alg":"HS256","i":%d}`} {
				admits(t.Context(), a, b64(fmt.Appendf(nil, header, i))+"."+b64([]byte(`{"aud":"FOREIGN"}`))+"."+b64(make([]byte, 64)))
			}
			admits(t.Context(), a, "FOREIGN--"+strings.Repeat("0", 64))
			admits(t.Context(), forgotten, signClaims("EdDSA", `"server":true,"exp":1`))
			current()
			if got := ofForgotten(); len(got) > 0 {
				t.Fatalf("got %v for one expired token", got)
			}
			time.Sleep(time.Second)
		}
		got := current()
		if len(got) != 2 {
			t.Fatalf("got %v, want an advice for JWTs and one for signed URLs", got)
		}
		wantMessage(t, got[0], "unknown key ID")
		for _, c := range got {
			if c.Severity != conditions.Advice || strings.Contains(c.Message, "FOREIGN") {
				t.Fatalf("got %+v", c)
			}
		}
	})
}

func TestAFailingAuthorisationServiceIsACondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var status int
		var err error
		a := forwardAuthenticator(t, ForwardAuthConfig{URL: "http://service.test",
			Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				if err != nil {
					return nil, err
				}
				w := httptest.NewRecorder()
				w.WriteHeader(status)
				return w.Result(), nil
			})})
		current := watched(t, a)
		respond := func(s int, e error) func() {
			return func() { status, err = s, e; admits(t.Context(), a, "token") }
		}
		denied := respond(http.StatusForbidden, nil)
		wantMessage(t, conditionstest.Cycle(t, conditions.AuthServiceFailing, current, respond(502, nil), denied), "502")
		wantMessage(t, conditionstest.Cycle(t, conditions.AuthServiceFailing, current, respond(0, syscall.ECONNREFUSED), denied),
			"port is closed")
		wantMessage(t, conditionstest.Cycle(t, conditions.AuthServiceFailing, current, respond(404, nil), respond(200, nil)), "404")
		for range lastingFailures - 1 {
			respond(502, nil)()
			current()
			time.Sleep(time.Minute)
			if got := current(); len(got) != 1 || got[0].Severity != conditions.Notice {
				t.Fatalf("got %+v, want a notice for a few failures on a quiet node", got)
			}
		}
		denied()
		wantEscalation(t, current, respond(500, nil), denied, conditions.Critical)
		wantEscalation(t, current, respond(404, nil), denied, conditions.Advice)
	})
}

func TestOnlyRepeatedRefusalsOfTokensReachTheirSeverity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openForClaims(t, "EdDSA", JWTsConfig{Audience: "app"})
		current := watched(t, a)
		send := func(token string) func() { return func() { admits(t.Context(), a, token) } }
		valid, foreign := signClaims("EdDSA", `"aud":"app","server":true`), signClaims("EdDSA", `"aud":"other","server":true`)
		forged := valid[:strings.LastIndex(valid, ".")] + foreign[strings.LastIndex(foreign, "."):]
		wantEscalation(t, current, send(foreign), send(valid), conditions.Warning)
		wantEscalation(t, current, send(forged), send(valid), conditions.Advice)
		wakeTabs := func() {
			for i := range expiredTokensMin {
				send(signClaims("EdDSA", fmt.Sprintf(`"aud":"app","server":true,"exp":%d`, i+1)))()
			}
		}
		wantEscalation(t, current, wakeTabs, send(valid), conditions.Advice)
	})
}

// wantEscalation checks the severity a minute after one failure, after enough further ones, and after a success and
// then one failure or a burst.
func wantEscalation(t *testing.T, current func() []conditions.Condition, fail, succeed func(), lasting conditions.Severity) {
	t.Helper()
	for i, want := range []conditions.Severity{conditions.Notice, lasting, conditions.Notice, conditions.Advice} {
		for range []int{1, lastingFailures - 1, 1, burstFailures}[i] {
			fail()
		}
		current()
		time.Sleep(time.Minute)
		if got := current(); len(got) != 1 || got[0].Severity != want {
			t.Fatalf("after failure %d: got %+v, want one condition with the severity %s", i+1, got, want)
		}
		if i > 0 {
			succeed()
		}
	}
}
