package deliver

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// keyStore implements Consensus and Store for signing keys, with the real rules of package subs.
type keyStore struct {
	Store
	keys   []subs.Key
	now    stream.Time
	waits  int
	puts   int
	err    error
	behind []subs.Key // keys that WaitCurrent makes visible
}

func (s *keyStore) SigningKeys() []subs.Key { return s.keys }

func (s *keyStore) WaitCurrent(context.Context) error {
	s.waits++
	if s.behind != nil {
		s.keys, s.behind = s.behind, nil
	}
	return s.err
}

func (s *keyStore) Submit(_ context.Context, c stream.Command) (stream.Result, error) {
	if s.err != nil {
		return stream.Result{}, s.err
	}
	decoded, err := subs.DecodeCommand(c.(stream.SubscriptionCommand).Encoded)
	if err != nil {
		return stream.Result{}, err
	}
	s.puts++
	var change subs.Change
	result := subs.Decide(keyView{keys: s.keys}, s.now, decoded, &change)
	if change.Keys != nil {
		s.keys = change.Keys
	}
	return stream.Result{Outcome: stream.Outcome{SubscriptionResult: subs.AppendResult(nil, decoded, result)}}, nil
}

type keyView struct {
	subs.View
	keys []subs.Key
}

func (v keyView) Keys() []subs.Key { return v.keys }

// signer returns a Deliverer that uses s, and its clock.
func signer(t *testing.T, s *keyStore, cfg Config) (*Deliverer, *time.Time) {
	t.Helper()
	now := time.Date(2026, 5, 9, 0, 0, 0, 0, time.UTC)
	cfg.Now = func() time.Time { return now }
	if cfg.Random == nil {
		cfg.Random = counting()
	}
	d, err := New(cfg, s, s)
	if err != nil {
		t.Fatal(err)
	}
	return d, &now
}

func mustToken(t *testing.T, d *Deliverer, number, generation uint64) string {
	t.Helper()
	token, err := d.NewToken(t.Context(), number, generation)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestTokensAreValidForOneSubscriptionUntilTheyExpire(t *testing.T) {
	d, now := signer(t, &keyStore{}, Config{})
	token := mustToken(t, d, 7, 3)
	if !strings.HasPrefix(token, "eyJ") {
		t.Errorf("%q is not a JWT", token)
	}
	generation, err := d.VerifyToken(t.Context(), token, 7)
	if err != nil || generation != 3 {
		t.Fatalf("generation %d (%v), want 3", generation, err)
	}
	rejected := func(name string, number uint64, token string, code subs.Code) {
		t.Helper()
		if _, err := d.VerifyToken(t.Context(), token, number); !errors.Is(err, &subs.Rejection{Code: code}) {
			t.Errorf("%s: %v, want %v", name, err, code)
		}
	}
	rejected("another subscription", 8, token, subs.TokenInvalid)
	*now = now.Add(tokenLifetime + tokenLeeway - time.Second)
	if _, err := d.VerifyToken(t.Context(), token, 7); err != nil {
		t.Errorf("before the expiry: %v", err)
	}
	*now = now.Add(time.Second)
	rejected("at the expiry", 7, token, subs.TokenExpired)
}

func TestForgedTokensAreRejected(t *testing.T) {
	store := &keyStore{}
	d, now := signer(t, store, Config{})
	good := mustToken(t, d, 7, 3)
	kid := store.keys[0].Kid
	private, err := decryptKey(store.keys[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	_, foreign, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	expiry := jwt.NewNumericDate(now.Add(time.Hour))
	make := func(algorithm jose.SignatureAlgorithm, key any, kid, typ string, claims any) string {
		options := (&jose.SignerOptions{}).WithHeader("kid", kid).WithType(jose.ContentType(typ))
		s, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, options)
		if err != nil {
			t.Fatal(err)
		}
		token, err := jwt.Signed(s).Claims(claims).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	claims := tokenClaims{Subject: "7", Generation: 3, Expiry: expiry}
	parts := strings.Split(good, ".")
	none := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","kid":"` + kid + `","typ":"` + tokenType + `"}`))
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		t.Fatal(err)
	}
	bumped := base64.RawURLEncoding.EncodeToString([]byte(strings.Replace(string(payload), `"gen":3`, `"gen":4`, 1)))
	if _, err := d.VerifyToken(t.Context(), make(jose.EdDSA, private, kid, tokenType, claims), 7); err != nil {
		t.Fatalf("a valid token from the test: %v", err)
	}
	for name, token := range map[string]string{
		"empty":             "",
		"no JWT":            "abc",
		"two dots":          "..",
		"truncated":         good[:len(good)-1],
		"one byte more":     good + "A",
		"no signature":      parts[0] + "." + parts[1] + ".",
		"alg none":          none + "." + parts[1] + ".",
		"alg none, signed":  none + "." + parts[1] + "." + parts[2],
		"other generation":  parts[0] + "." + bumped + "." + parts[2],
		"foreign key":       make(jose.EdDSA, foreign, kid, tokenType, claims),
		"unknown kid":       make(jose.EdDSA, foreign, "ds_"+strings.Repeat("A", 43), tokenType, claims),
		"HMAC by public":    make(jose.HS256, []byte(store.keys[0].Public), kid, tokenType, claims),
		"no kid":            make(jose.EdDSA, private, "", tokenType, claims),
		"another type":      make(jose.EdDSA, private, kid, "JWT", claims),
		"no expiry":         make(jose.EdDSA, private, kid, tokenType, map[string]any{"sub": "7", "gen": 3}),
		"no subject":        make(jose.EdDSA, private, kid, tokenType, map[string]any{"gen": 3, "exp": expiry}),
		"subject as number": make(jose.EdDSA, private, kid, tokenType, map[string]any{"sub": 7, "gen": 3, "exp": expiry}),
		"negative":          make(jose.EdDSA, private, kid, tokenType, map[string]any{"sub": "7", "gen": -3, "exp": expiry}),
		"very long":         good + strings.Repeat("A", tokenBytesMax),
		"JSON form":         `{"payload":"` + parts[1] + `","protected":"` + parts[0] + `","signature":"` + parts[2] + `"}`,
	} {
		var rejection *subs.Rejection
		if _, err := d.VerifyToken(t.Context(), token, 7); !errors.As(err, &rejection) {
			t.Errorf("%s: %v, want a rejection", name, err)
		} else if len(token) > 10 && strings.Contains(rejection.Error(), token) {
			t.Errorf("%s: %q contains the token", name, rejection)
		}
	}
}

// Requests to webhooks are signed with the same key.
func TestRequestSignaturesAreNotValidForTokens(t *testing.T) {
	store := &keyStore{}
	d, now := signer(t, store, Config{})
	parts := strings.Split(mustToken(t, d, 7, 3), ".")
	key, err := d.keys.signingKey(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	header := sign(key, *now, []byte(parts[1]))
	_, signed, _ := strings.Cut(header, ",ed25519=")
	for _, token := range []string{parts[0] + "." + parts[1] + "." + signed, "1778284800." + parts[1] + "." + signed} {
		if _, err := d.VerifyToken(t.Context(), token, 7); !errors.Is(err, &subs.Rejection{Code: subs.TokenInvalid}) {
			t.Errorf("%v, want TOKEN_INVALID", err)
		}
	}
}

func TestTokensStayValidAfterAKeyRotation(t *testing.T) {
	store := &keyStore{}
	d, now := signer(t, store, Config{})
	old := mustToken(t, d, 7, 3)
	first := store.keys[0].Kid
	rotate := func() string {
		t.Helper()
		store.now = stream.TimeOf(*now)
		kid, err := d.RotateKey(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return kid
	}
	second := rotate()
	if second == first {
		t.Fatal("rotated to the same key")
	}
	if kid, err := d.ActiveKeyID(t.Context()); err != nil || kid != second {
		t.Fatalf("active %s (%v), want %s", kid, err, second)
	}
	if _, err := d.VerifyToken(t.Context(), old, 7); err != nil {
		t.Fatalf("a token of the retired key: %v", err)
	}
	for i, kid := range publishedKids(t, d) {
		if want := []string{second, first}[i]; kid != want {
			t.Fatalf("published %s, want %s", kid, want)
		}
	}
	if len(store.keys[0].Secret) != 0 {
		t.Error("a retired key still has its private key")
	}
	*now = now.Add(subs.KeyRetention)
	third := rotate()
	if kids := publishedKids(t, d); len(kids) != 2 || kids[0] != third || kids[1] != second {
		t.Fatalf("published %v, want %s and %s", kids, third, second)
	}
}

func publishedKids(t *testing.T, d *Deliverer) (kids []string) {
	t.Helper()
	body, err := d.JWKS(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var set struct {
		Keys []map[string]string `json:"keys"`
	}
	if err := json.Unmarshal(body, &set); err != nil {
		t.Fatal(err)
	}
	for _, key := range set.Keys {
		x, err := base64.RawURLEncoding.DecodeString(key["x"])
		if err != nil || len(x) != ed25519.PublicKeySize {
			t.Fatalf("x of %v: %v", key, err)
		}
		want := map[string]string{"kty": "OKP", "crv": "Ed25519", "use": "sig", "alg": "EdDSA", "kid": key["kid"], "x": key["x"]}
		if len(key) != len(want) {
			t.Fatalf("published %v, want %v, without the private key", key, want)
		}
		for name, value := range want {
			if key[name] != value {
				t.Fatalf("published %v, want %v", key, want)
			}
		}
		kids = append(kids, key["kid"])
	}
	return kids
}

func TestANodeThatIsBehindPublishesTheNewKey(t *testing.T) {
	store := &keyStore{}
	d, _ := signer(t, store, Config{})
	mustToken(t, d, 1, 1)
	before := append([]subs.Key(nil), store.keys...)
	kid, err := d.RotateKey(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	late, _ := signer(t, &keyStore{keys: before, behind: store.keys}, Config{})
	if kids := publishedKids(t, late); len(kids) != 2 || kids[0] != kid {
		t.Errorf("published %v, want %s first", kids, kid)
	}
	isolated, _ := signer(t, &keyStore{keys: before, err: context.DeadlineExceeded}, Config{})
	if kids := publishedKids(t, isolated); len(kids) != 1 {
		t.Errorf("a node without a leader has published %v, want its one key", kids)
	}
}

func TestTheFirstKeyIsCreatedOnce(t *testing.T) {
	store := &keyStore{}
	d, _ := signer(t, store, Config{})
	mustToken(t, d, 1, 1)
	mustToken(t, d, 1, 2)
	if _, err := d.JWKS(t.Context()); err != nil {
		t.Fatal(err)
	}
	if store.puts != 1 || len(store.keys) != 1 {
		t.Fatalf("%d keys were proposed and %d stored, want 1", store.puts, len(store.keys))
	}
	// A node that is behind must wait for committed changes before it proposes a key.
	late, _ := signer(t, &keyStore{behind: store.keys}, Config{Random: func([]byte) { t.Error("a key was generated") }})
	if kid, err := late.ActiveKeyID(t.Context()); err != nil || kid != store.keys[0].Kid {
		t.Fatalf("%s (%v), want %s", kid, err, store.keys[0].Kid)
	}
}

func TestANodeThatIsBehindWaitsForTheKey(t *testing.T) {
	store := &keyStore{}
	d, _ := signer(t, store, Config{})
	token := mustToken(t, d, 7, 3)
	behind := &keyStore{behind: store.keys}
	late, _ := signer(t, behind, Config{})
	if generation, err := late.VerifyToken(t.Context(), token, 7); err != nil || generation != 3 {
		t.Fatalf("generation %d (%v), want 3", generation, err)
	}
	cut, _ := signer(t, &keyStore{err: errors.New("no leader")}, Config{})
	if _, err := cut.VerifyToken(t.Context(), token, 7); err == nil || errors.As(err, new(*subs.Rejection)) {
		t.Fatalf("without a leader: %v, want an error that is not a rejection", err)
	}
	// An invalid key ID causes no request to the leader.
	waits := behind.waits
	if _, err := late.VerifyToken(t.Context(), "a.b.c", 7); err == nil || behind.waits != waits {
		t.Fatalf("invalid token: %v after %d waits", err, behind.waits-waits)
	}
}

func TestANodeWithoutTheKeyEncryptionKeyCanOnlyVerify(t *testing.T) {
	store := &keyStore{}
	d, _ := signer(t, store, Config{KeyEncryptionKey: []byte(strings.Repeat("k", 32))})
	token := mustToken(t, d, 7, 3)
	without, _ := signer(t, store, Config{})
	if err := without.CheckSigningKey(t.Context()); !errors.Is(err, errEncrypted) || d.CheckSigningKey(t.Context()) != nil {
		t.Errorf("CheckSigningKey: %v, want %v", err, errEncrypted)
	}
	if _, err := without.NewToken(t.Context(), 7, 3); !errors.Is(err, errEncrypted) {
		t.Errorf("%v, want %v", err, errEncrypted)
	}
	if _, err := without.VerifyToken(t.Context(), token, 7); err != nil {
		t.Errorf("VerifyToken: %v", err)
	}
	if kids := publishedKids(t, without); len(kids) != 1 {
		t.Errorf("published %v, want the key", kids)
	}
}

func FuzzVerify(f *testing.F) {
	store := &keyStore{}
	d, err := New(Config{Random: counting()}, store, store)
	if err != nil {
		f.Fatal(err)
	}
	good, err := d.NewToken(f.Context(), 7, 3)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add(good[:40])
	f.Add("eyJhbGciOiJub25lIn0.e30.")
	f.Add(`{"protected":"","payload":"","signature":""}`)
	f.Fuzz(func(t *testing.T, token string) {
		generation, err := d.VerifyToken(t.Context(), token, 7)
		if err == nil && (generation != 3 || !sameToken(token, good)) {
			t.Fatalf("%q is accepted, with generation %d", token, generation)
		}
		if err != nil && !errors.As(err, new(*subs.Rejection)) {
			t.Fatalf("%q: %v is not a rejection", token, err)
		}
	})
}

// sameToken reports whether two tokens are equal without white space, which base64 ignores.
func sameToken(a, b string) bool {
	return strings.Join(strings.Fields(a), "") == b
}
