package server

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"mainstem/auth"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

// reloading runs reloadOn for settings. It returns the function that sends a signal and waits for the reload.
func reloading(t *testing.T, s *server) (hangUp func()) {
	t.Helper()
	s.log, s.conditions = slog.New(slog.DiscardHandler), conditions.New(conditions.Config{})
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	signals := make(chan os.Signal)
	go s.reloadOn(ctx, signals)
	return func() {
		signals <- syscall.SIGHUP
		synctest.Wait()
	}
}

func TestAReloadReplacesTheSecretsOfSignedURLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const first, second = "the-first-secret-of-a-test", "the-second-secret-of-a-test"
		urls, err := auth.NewSignedURLs(auth.SignedURLsConfig{Secrets: [][]byte{[]byte(first)}})
		if err != nil {
			t.Fatal(err)
		}
		clients := &auth.Authenticator{SignedURLs: urls}
		s := &server{credentials: &credentials{clients: clients}}
		s.cfg.Auth.SignedURLSecretPath = filepath.Join(t.TempDir(), "secrets")
		hangUp := reloading(t, s)
		reload := func(content string) {
			if err := os.WriteFile(s.cfg.Auth.SignedURLSecretPath, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			hangUp()
		}
		signedWith := func(secret string) *auth.Principal {
			payload := base64.StdEncoding.EncodeToString([]byte(`{"stream":"s","permissions":["read"]}`))
			mac := hmac.New(sha256.New, []byte(secret))
			mac.Write([]byte(payload))
			r := httptest.NewRequest(http.MethodGet, fmt.Sprintf("/s?token=%s--%x", payload, mac.Sum(nil)), nil)
			p, _ := clients.Authenticate(r)
			return p
		}
		reader := signedWith(first)
		conditionstest.Cycle(t, conditions.SigningSecrets, conditionstest.Checked(s.conditions),
			func() { reload("short") }, func() { reload(first + "\n" + second) })
		if reader == nil || reader.Revoked() || signedWith(second) == nil {
			t.Fatal("one of the two secrets is invalid")
		}
		revision := clients.Revision()
		reload(second)
		if !reader.Revoked() || clients.Revision() == revision || signedWith(first) != nil {
			t.Error("the removed secret is still valid")
		}
	})
}

// issuer counts the fetches of a JWKS.
type issuer struct{ fetches int }

func (i *issuer) RoundTrip(*http.Request) (*http.Response, error) {
	i.fetches++
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"keys":[]}`))}, nil
}

func TestEachReloadFetchesTheKeySet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var i issuer
		jwts, err := auth.OpenJWTs(auth.JWTsConfig{JWKSURL: "https://issuer.test/keys", Issuer: "i", Audience: "a",
			Client: &http.Client{Transport: &i}})
		if err != nil {
			t.Fatal(err)
		}
		hangUp := reloading(t, &server{credentials: &credentials{clients: &auth.Authenticator{JWTs: jwts}}})
		hangUp()
		hangUp()
		if i.fetches != 2 {
			t.Errorf("got %d fetches, want 2", i.fetches)
		}
	})
}
