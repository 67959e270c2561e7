package deliver

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"mainstem/internal/conditions"
	"mainstem/internal/tasks"
	"mainstem/stream/subs"
)

// keyring signs and verifies with the keys in the replicated state.
type keyring struct {
	cfg       Config
	store     Store
	consensus Consensus

	creating tasks.Mutex // held while a request creates the first key

	mu     sync.Mutex  // guards active
	active *signingKey // the last key that was decrypted
}

func newKeyring(cfg Config, store Store, consensus Consensus) *keyring {
	return &keyring{cfg: cfg, store: store, consensus: consensus, creating: tasks.NewMutex()}
}

// activeKey returns the key that signs. It is the last one, unless it was retired.
func activeKey(keys []subs.Key) (subs.Key, bool) {
	if n := len(keys); n > 0 && keys[n-1].RetiredAt == 0 {
		return keys[n-1], true
	}
	return subs.Key{}, false
}

// signingKey returns the decrypted active key. It creates the first key if there is none.
func (r *keyring) signingKey(ctx context.Context) (*signingKey, error) {
	stored, err := r.ensureKey(ctx)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active != nil && r.active.id == stored.Kid {
		return r.active, nil
	}
	private, err := decryptKey(stored, r.cfg.KeyEncryptionKey)
	r.cfg.Conditions.Observe(conditions.WebhooksUnsigned, "", err)
	if err != nil {
		return nil, err
	}
	r.active = &signingKey{id: stored.Kid, private: private}
	return r.active, nil
}

var errNoKey = errors.New("there is no webhook signing key yet; try again")

// ensureKey returns the active key of the local replica. It proposes one if the cluster has
// none. If several nodes propose a key, the state machine accepts the first. This node may be
// unable to decrypt the key.
func (r *keyring) ensureKey(ctx context.Context) (subs.Key, error) {
	if key, ok := activeKey(r.store.SigningKeys()); ok {
		return key, nil
	}
	if r.creating.LockContext(ctx) != nil {
		return subs.Key{}, ctx.Err()
	}
	defer r.creating.Unlock()
	if key, ok := activeKey(r.store.SigningKeys()); ok {
		return key, nil // Another request has created it.
	}
	if err := r.consensus.WaitCurrent(ctx); err != nil {
		return subs.Key{}, fmt.Errorf("read the webhook signing key: %w", err)
	}
	if key, ok := activeKey(r.store.SigningKeys()); ok {
		return key, nil
	}
	return r.proposeKey(ctx, false)
}

// proposeKey proposes a new key, and returns the active key after that. With rotate, the
// new key replaces the active one. Otherwise the state machine ignores it if there is an active
// key.
func (r *keyring) proposeKey(ctx context.Context, rotate bool) (subs.Key, error) {
	key, err := newKey(r.cfg.Random, r.cfg.KeyEncryptionKey)
	if err != nil {
		return subs.Key{}, err
	}
	if _, err := propose(ctx, r.consensus, subs.PutKey{Key: key, Rotate: rotate}); err != nil {
		return subs.Key{}, fmt.Errorf("store a webhook signing key: %w", err)
	}
	if err := r.consensus.WaitCurrent(ctx); err != nil {
		return subs.Key{}, fmt.Errorf("wait for the webhook signing key: %w", err)
	}
	active, ok := activeKey(r.store.SigningKeys())
	if !ok {
		return subs.Key{}, errNoKey
	}
	r.cfg.Log.Info("webhook signing key is active", "kid", active.Kid, "encrypted", active.Encrypted)
	return active, nil
}

// publicKey returns the public key with an ID. If the local replica does not have it, publicKey
// waits for all committed changes and tries again.
func (r *keyring) publicKey(ctx context.Context, id string) (ed25519.PublicKey, bool, error) {
	if key, ok := findKey(r.store.SigningKeys(), id); ok {
		return key, true, nil
	}
	if err := r.consensus.WaitCurrent(ctx); err != nil {
		return nil, false, err
	}
	key, ok := findKey(r.store.SigningKeys(), id)
	return key, ok, nil
}

func findKey(keys []subs.Key, id string) (ed25519.PublicKey, bool) {
	for _, k := range keys {
		if k.Kid == id && len(k.Public) == ed25519.PublicKeySize {
			return k.Public, true
		}
	}
	return nil, false
}

// currentKeysWait is the time after which a node without a leader publishes the keys that it has.
const currentKeysWait = 3 * time.Second

// jwks returns the JWK Set of §6.5: the active key first, then the retired keys whose signatures
// may still be in use.
func (r *keyring) jwks(ctx context.Context) ([]byte, error) {
	if _, err := r.ensureKey(ctx); err != nil {
		return nil, err
	}
	// The leader can already have signed with a key that this replica lacks.
	waiting, cancel := context.WithTimeout(ctx, currentKeysWait)
	defer cancel()
	_ = r.consensus.WaitCurrent(waiting)
	set := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{}}
	for _, k := range slices.Backward(r.store.SigningKeys()) {
		set.Keys = append(set.Keys, jose.JSONWebKey{
			Key: ed25519.PublicKey(k.Public), KeyID: k.Kid, Use: "sig", Algorithm: string(jose.EdDSA),
		})
	}
	return json.Marshal(set)
}
