package auth

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"mainstem/internal/lru"
)

const (
	// verifiedBytesMax counts a principal with the length of its token.
	verifiedBytesMax = 2 << 20
	// verifiedTokenLifetime is short, so that each check of verifySignature still applies, at most this much later.
	verifiedTokenLifetime = time.Second
)

// verifiedToken is the result of a recent verification.
type verifiedToken struct {
	principal *Principal
	at        time.Time
	revision  uint64 // of the keys
}

// verify returns the principal of a token. It checks the signature of one token at most once per
// verifiedTokenLifetime. The check takes longer than most requests, and precedes all limits of the client.
func (j *JWTs) verify(ctx context.Context, token string) (*Principal, error) {
	key, now, revision := sha256.Sum256([]byte(token)), j.cfg.Now(), j.keys.revision.Load()
	if v, ok := j.verified.Get(key); ok && v.revision == revision && now.Sub(v.at).Abs() < verifiedTokenLifetime &&
		now.Before(v.principal.expires) && !v.principal.Revoked() {
		return v.principal, nil
	}
	p, err := j.verifySignature(ctx, token)
	if err == nil {
		if p.ClientID == "" {
			p.tokenHash = binary.BigEndian.Uint64(key[:])
		}
		j.verified.Add(key, verifiedToken{p, now, revision}, lru.EntryBytes+int64(len(token)))
	}
	return p, err
}
