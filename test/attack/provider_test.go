package attack

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// providerDelay is the response time of the identity provider.
const providerDelay = 100 * time.Millisecond

// provider is an identity provider with one key.
type provider struct {
	url string
	key *ecdsa.PrivateKey

	mu  sync.Mutex // guards ids
	ids []string   // key IDs that the provider publishes for key
}

// publish adds a key ID to the published keys.
func (p *provider) publish(keyID string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ids = append(p.ids, keyID)
}

func (p *provider) published() jose.JSONWebKeySet {
	p.mu.Lock()
	defer p.mu.Unlock()
	var set jose.JSONWebKeySet
	for _, id := range p.ids {
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: &p.key.PublicKey, KeyID: id, Algorithm: "ES256", Use: "sig"})
	}
	return set
}

func newProvider(t *testing.T) *provider {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p := &provider{key: key, ids: []string{"known"}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(providerDelay)
		json.NewEncoder(w).Encode(p.published()) // The client may have disconnected.
	}))
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

// token returns a JWT with a key ID. It permits access to clients/**.
func (p *provider) token(t *testing.T, keyID string) string {
	t.Helper()
	return p.sign(t, keyID, map[string]any{"streams": []string{"clients/**"}, "scopes": []string{"read", "append", "create"}})
}

// sign returns a JWT with claims. It adds iss, aud and exp to them.
func (p *provider) sign(t *testing.T, keyID string, claims map[string]any) string {
	t.Helper()
	signer, err := jose.NewSigner(
		jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: p.key, KeyID: keyID}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	claims["iss"], claims["aud"] = "provider", "app"
	claims["exp"] = time.Now().Add(24 * time.Hour).Unix()
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}
