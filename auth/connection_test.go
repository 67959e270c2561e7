package auth

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// connectionCase has an Authenticator with all methods, and a token of each method that is valid for two hours.
type connectionCase struct {
	*Authenticator
	tokens           map[string]string
	keyPath, jwtPath string
	issuer           issuer
}

func newConnectionCase(t *testing.T) *connectionCase {
	expires := time.Now().Add(2 * time.Hour)
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	c := &connectionCase{Authenticator: &Authenticator{AdminToken: secrets{"admin"}}, tokens: map[string]string{"admin": "admin"}}
	key, entry, err := NewExpiringAPIKey("app", []string{"append"}, []string{"**"}, expires)
	must(err)
	c.tokens["key"], c.keyPath = key, write(t, "keys.toml", entry)
	c.APIKeys, err = OpenAPIKeys(APIKeysConfig{Path: c.keyPath})
	must(err)

	claims := map[string]any{"server": true, "iss": "app", "aud": "streams", "exp": expires.Unix()}
	secret := pem.EncodeToMemory(&pem.Block{Type: "SECRET", Bytes: make([]byte, 32)})
	c.tokens["JWT"], err = SignJWT(secret, "", claims)
	must(err)
	public, private := newFetchedKey(t)
	c.tokens["fetched JWT"], err = SignJWT(private, "k", claims)
	must(err)
	jwks, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: "k"}}})
	must(err)
	c.issuer.jwks.Store((*json.RawMessage)(&jwks))
	c.jwtPath = write(t, "key.pem", string(secret))
	c.JWTs, err = OpenJWTs(JWTsConfig{KeyPath: c.jwtPath, Algorithms: []string{"HS256", "EdDSA"}, Leeway: -1,
		Issuer: "app", Audience: "streams", JWKSURL: "https://issuer.example", Client: &http.Client{Transport: &c.issuer}})
	must(err)

	urlSecret := []byte(strings.Repeat("s", 16))
	payload := base64.StdEncoding.EncodeToString([]byte(
		`{"_rails":{"data":{"stream":"s","permissions":["write"]},"exp":"` + expires.Format(time.RFC3339) + `"}}`))
	mac := hmac.New(sha256.New, urlSecret)
	mac.Write([]byte(payload))
	c.tokens["signed URL"] = payload + "--" + hex.EncodeToString(mac.Sum(nil))
	c.SignedURLs, err = NewSignedURLs(SignedURLsConfig{Secrets: [][]byte{urlSecret}})
	must(err)
	return c
}

func newFetchedKey(t *testing.T) (public any, privatePEM []byte) {
	private := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return private.Public(), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// post returns the principal of a POST on a connection, or nil.
func (c *connectionCase) post(connection context.Context, token string) *Principal {
	r := httptest.NewRequestWithContext(connection, http.MethodPost, "/", nil)
	r.Header.Set("Authorization", "Bearer "+token)
	p, _ := c.Authenticate(r)
	return p
}

func TestAConnectionKeepsATokenOnlyWhileItIsValid(t *testing.T) {
	// await returns as soon as the keys have changed.
	await := func(c *connectionCase, change func()) {
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		before := c.Revision()
		go c.Run(ctx)
		for change(); c.Revision() == before; {
			time.Sleep(time.Millisecond)
		}
	}
	expire := func(*connectionCase) { time.Sleep(2*time.Hour - time.Minute + time.Millisecond) }
	for name, test := range map[string]struct {
		token string
		end   func(*connectionCase)
	}{
		"expired key":        {"key", expire},
		"expired JWT":        {"JWT", expire},
		"expired signed URL": {"signed URL", expire},
		"removed key":        {"key", func(c *connectionCase) { await(c, func() { os.WriteFile(c.keyPath, []byte("# none"), 0o600) }) }},
		"replaced JWT key": {"JWT", func(c *connectionCase) {
			other := pem.EncodeToMemory(&pem.Block{Type: "SECRET", Bytes: []byte(strings.Repeat("o", 33))})
			await(c, func() { os.WriteFile(c.jwtPath, other, 0o600) })
		}},
		"withdrawn fetched key": {"fetched JWT", func(c *connectionCase) {
			await(c, func() { c.issuer.jwks.Store(new(json.RawMessage(`{"keys":[]}`))) })
		}},
		"unreachable issuer": {"fetched JWT", func(c *connectionCase) {
			c.issuer.jwks.Store(nil)
			time.Sleep(fetchedAgeMax)
		}},
		"replaced secret":      {"signed URL", func(c *connectionCase) { c.SignedURLs.Replace([][]byte{make([]byte, 16)}) }},
		"replaced admin token": {"admin", func(c *connectionCase) { c.AdminToken = secrets{"new"} }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newConnectionCase(t)
				c.RefetchKeys(t.Context())
				connection, token := WithConnection(t.Context()), c.tokens[test.token]
				first := c.post(connection, token)
				time.Sleep(time.Minute)
				if second := c.post(connection, token); first == nil || second != first {
					t.Fatalf("got the principals %p and %p, want the same one twice", first, second)
				}
				if c.post(connection, "x"+token[1:]) != nil {
					t.Fatal("another token was accepted")
				}
				test.end(c)
				if c.post(connection, token) != nil {
					t.Fatal("the token is still accepted")
				}
			})
		})
	}
}
