package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// digestBytes is long enough to detect a difference, and too short to identify a secret.
const digestBytes = 3

// Digests returns a short checksum for each kind of keys that the Authenticator has from files or
// settings, by the name of the kind. Nodes with the same keys have the same checksums, whatever the order.
// The caller must not change the result.
func (a *Authenticator) Digests() map[string]string {
	revision := a.Revision()
	if last := a.digests.Load(); last != nil && last.revision == revision {
		return last.byKind
	}
	byKind := a.computeDigests()
	a.digests.Store(&digests{revision, byKind})
	return byKind
}

// digests is a result of Digests, which each report to another member needs.
type digests struct {
	revision uint64
	byKind   map[string]string
}

func (a *Authenticator) computeDigests() map[string]string {
	kinds := map[string][]string{}
	if a.APIKeys != nil {
		kinds["API keys"] = nil // An empty file has a checksum, too.
		for hash, key := range *a.APIKeys.keys.Load() {
			p := key.principal
			kinds["API keys"] = append(kinds["API keys"], fmt.Sprint(hash, p.Name, p.Grants(), p.expires.UTC())+p.rates.digest())
		}
	}
	if a.SignedURLs != nil {
		for _, secret := range a.SignedURLs.cfg.Secrets {
			kinds["secrets of signed URLs"] = append(kinds["secrets of signed URLs"], hex.EncodeToString(secret))
		}
	}
	if a.JWTs != nil {
		for _, k := range *a.JWTs.keys.fromFile.Load() {
			encoded, _ := jose.JSONWebKey{Key: k.key, KeyID: k.id}.MarshalJSON() // It supports all accepted types.
			kinds["keys of JWTs"] = append(kinds["keys of JWTs"], string(encoded))
		}
		for _, g := range a.JWTs.cfg.Grants {
			kinds["grants of JWTs"] = append(kinds["grants of JWTs"],
				fmt.Sprintf("%q %q", slices.Sorted(slices.Values(g.Streams)), slices.Sorted(slices.Values(g.Scopes)))+g.Rates.digest())
		}
	}
	byKind := map[string]string{}
	for kind, keys := range kinds {
		slices.Sort(keys)
		sum := sha256.Sum256([]byte(strings.Join(slices.Compact(keys), "\n")))
		byKind[kind] = hex.EncodeToString(sum[:digestBytes])
	}
	return byKind
}
