package auth

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

const (
	tenantSecret = "0123456789abcdef0123456789abcdef"
	tenantKeys   = `{"keys":[{"kty":"oct","k":"MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY"}]}`
)

// tenantToken returns a token that expires after a day, unless claims has exp.
func tenantToken(t *testing.T, claims map[string]any) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(tenantSecret)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	common := map[string]any{"iss": "app", "aud": "streams", "exp": time.Now().Add(24 * time.Hour).Unix()}
	token, err := jwt.Signed(signer).Claims(common).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func (i *issuer) publish(jwks string) {
	raw := json.RawMessage(jwks)
	i.jwks.Store(&raw)
}

// openTenant returns an Authenticator whose keys come from the issuer, unless cfg has a file.
func openTenant(t *testing.T, cfg JWTsConfig, from *issuer) *Authenticator {
	t.Helper()
	from.publish(tenantKeys)
	cfg.Algorithms = []string{"HS256"}
	if cfg.JWKSPath == "" {
		cfg.JWKSURL, cfg.Issuer, cfg.Audience = "https://issuer.example", "app", cmp.Or(cfg.Audience, "streams")
	}
	cfg.Client = &http.Client{Transport: from}
	tokens, err := OpenJWTs(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &Authenticator{JWTs: tokens}
}

func TestAKeyURLNeedsBothPartiesAndASecureScheme(t *testing.T) {
	for _, c := range []struct{ url, issuer, audience, want string }{
		{"https://a.example", "", "", "auth.jwt.issuer"},
		{"https://a.example", "i", "", "auth.jwt.audience"},
		{"https://a.example", "", "a", "auth.jwt.issuer"},
		{"http://a.example", "i", "a", "https"},
		{"http://localhost.a.example", "i", "a", "https"},
		{"https://a.example", "i", "none", ""},
		{"http://[::1]:1", "i", "a", ""},
		{"http://localhost:1", "i", "a", ""},
	} {
		_, err := OpenJWTs(JWTsConfig{JWKSURL: c.url, Issuer: c.issuer, Audience: c.audience})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	if checkKeyRedirect(httptest.NewRequest(http.MethodGet, "http://a.example/keys", nil), nil) == nil {
		t.Error("a redirect can leave https")
	}
}

func TestTheAudienceNoneAcceptsOnlyTokensWithoutOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openTenant(t, JWTsConfig{Audience: "none"}, &issuer{})
		for _, c := range []struct {
			claims map[string]any
			want   bool
		}{
			{map[string]any{"aud": nil}, true},
			{map[string]any{"aud": "other"}, false},
			{map[string]any{"aud": "none"}, false},
			{map[string]any{"aud": 7}, false},
			{map[string]any{"aud": nil, "token_use": "access", "client_id": "other"}, false},
			{map[string]any{"aud": nil, "iss": "other"}, false},
		} {
			c.claims["server"] = true
			if got := admits(t.Context(), a, tenantToken(t, c.claims)); (got == "admitted") != c.want {
				t.Errorf("%v: got %s", c.claims, got)
			}
		}
	})
}

func TestAKeySetWithoutKeysWithdrawsAllKeys(t *testing.T) {
	for content, want := range map[string]string{
		`{"keys":[]}`:                  "BAD_CREDENTIALS",
		`{"keys":[{"kty":"unknown"}]}`: "BAD_CREDENTIALS",
		`{"error":"try again"}`:        "admitted",
		`<html>`:                       "admitted",
	} {
		for _, file := range []string{"", write(t, "jwks.json", tenantKeys)} {
			synctest.Test(t, func(t *testing.T) {
				from := &issuer{}
				a, token := openTenant(t, JWTsConfig{JWKSPath: file}, from), tenantToken(t, map[string]any{"server": true})
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				go a.Run(ctx)
				p, rejection := a.Authenticate(requestWith("Bearer " + token))
				if rejection != nil {
					t.Fatal(rejection)
				}
				revision := a.Revision()
				from.publish(content)
				if err := os.WriteFile(file, []byte(content), 0o600); err != nil && file != "" {
					t.Fatal(err)
				}
				time.Sleep(fetchIntervalStd + time.Minute)
				revoked := p.Revoked() && a.Revision() != revision
				if got := admits(ctx, a, token); got != want || revoked != (want != "admitted") {
					t.Errorf("%s in file %q: got %s and revoked %v, want %s", content, file, got, revoked, want)
				}
			})
		}
	}
}

func TestLeewayOfTokens(t *testing.T) {
	for configured, leeway := range map[time.Duration]time.Duration{0: 30 * time.Second, -1: 0, time.Hour: time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			a, end := openTenant(t, JWTsConfig{Leeway: configured}, &issuer{}), time.Now().Add(time.Minute)
			token := tenantToken(t, map[string]any{"server": true, "exp": end.Unix()})
			time.Sleep(time.Minute + leeway - time.Second)
			if p, rejection := a.Authenticate(requestWith("Bearer " + token)); rejection != nil ||
				!p.Expires().Equal(end.Add(leeway)) {
				t.Fatalf("leeway %s, before its end: got %+v, %v", configured, p, rejection)
			}
			time.Sleep(2 * time.Second)
			if got := admits(t.Context(), a, token); got != "CREDENTIALS_EXPIRED" {
				t.Fatalf("leeway %s, after its end: got %s", configured, got)
			}
		})
	}
}
