package auth

import (
	"errors"
	"net/http/httptest"
	"testing"
)

// refusedBackend returns the name of the backend that a node sees behind a token that it must refuse.
func refusedBackend(t *testing.T, a *Authenticator, token string) string {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), "GET", "/", nil)
	r.Header.Set("Authorization", "Bearer "+token)
	p, rejection := a.Authenticate(r)
	if p != nil {
		t.Fatal("the token is accepted")
	}
	if e, ok := errors.AsType[*TokenError](rejection); ok && e.Backend != nil {
		return e.Backend.Name
	}
	return ""
}

func TestATokenOfASharedIssuerForOthersNamesNoBackend(t *testing.T) {
	a := openForClaims(t, "EdDSA", JWTsConfig{Audience: "own"})
	foreign := signClaims("EdDSA", `"sub":"app","server":true,"aud":"other"`)
	if got := refusedBackend(t, a, foreign); got != "app" {
		t.Errorf("got %q with a key from a file", got)
	}
	a.JWTs.cfg.JWKSURL = "https://issuer.test"
	if got := refusedBackend(t, a, foreign); got != "" {
		t.Errorf("got %q for another audience", got)
	}
	if got := refusedBackend(t, a, signClaims("EdDSA", `"sub":"app","server":true,"aud":"own","exp":1`)); got != "app" {
		t.Errorf("got %q for an expired token", got)
	}
}
