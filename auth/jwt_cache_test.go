package auth

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestATokenIsVerifiedOncePerSecondUntilItExpires(t *testing.T) {
	secret, path := pem.EncodeToMemory(&pem.Block{Type: "SECRET", Bytes: make([]byte, 32)}), filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(path, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	start := time.Unix(1_800_000_000, 0)
	now := start
	tokens, err := OpenJWTs(JWTsConfig{KeyPath: path, Algorithms: []string{"HS256"}, Leeway: -1, Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	token, err := SignJWT(secret, "", map[string]any{"server": true, "exp": start.Unix() + 2})
	if err != nil {
		t.Fatal(err)
	}
	at := func(ms time.Duration) *Principal {
		now = start.Add(ms * time.Millisecond)
		p, _ := tokens.verify(t.Context(), token) // The principal is nil after an error.
		return p
	}
	first, soon, later, expired := at(0), at(900), at(1900), at(2100)
	if first == nil || soon != first || later == nil || later == first || expired != nil {
		t.Fatalf("got the principals %p, %p, %p and %p; want one twice, a new one, and none", first, soon, later, expired)
	}
}
