package deliver

import (
	"context"
	"encoding/hex"

	"mainstem/stream/subs"
)

// Deliverer delivers wakes while its node is the leader. On all nodes it manages the signing keys,
// and signs and verifies tokens.
type Deliverer struct {
	cfg       Config
	store     Store
	consensus Consensus
	keys      *keyring
	sender    sender
	metrics   *metrics
	failures  lastErrors
}

// New returns a Deliverer. It starts no goroutine.
func New(cfg Config, store Store, consensus Consensus) (*Deliverer, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	return &Deliverer{
		cfg: cfg, store: store, consensus: consensus,
		keys:    newKeyring(cfg, store, consensus),
		sender:  newHTTPSender(cfg),
		metrics: newMetrics(cfg.Metrics),
	}, nil
}

// LastErrors returns why the last deliveries of this node failed, by the number of the subscription.
func (d *Deliverer) LastErrors() map[uint64]string { return d.failures.all() }

// CheckURL rejects a webhook URL to which no request can be sent.
func (d *Deliverer) CheckURL(raw string) *subs.Rejection {
	if err := d.cfg.Allow.checkURL(raw, d.cfg.AllowInsecure); err != nil {
		return &subs.Rejection{Code: subs.WebhookURLRejected, Detail: "webhook.url: " + err.Error()}
	}
	return nil
}

const wakeIDBytes = 16

// NewWakeID returns a random ID for a wake.
func (d *Deliverer) NewWakeID() string {
	b := make([]byte, wakeIDBytes)
	d.cfg.Random(b)
	return "w_" + hex.EncodeToString(b)
}

// CheckSigningKey returns an error if this node cannot sign tokens now: it cannot decrypt the
// signing key, or there is no key yet and no leader to create one.
func (d *Deliverer) CheckSigningKey(ctx context.Context) error {
	_, err := d.keys.signingKey(ctx)
	return err
}

// NewToken returns a token for one generation of a subscription. It creates the first signing key
// if there is none.
func (d *Deliverer) NewToken(ctx context.Context, number, generation uint64) (token string, err error) {
	key, err := d.keys.signingKey(ctx)
	if err != nil {
		return "", err
	}
	return newToken(key, number, generation, d.cfg.Now())
}

// VerifyToken returns the generation of a subscription for which a token was created. The error is
// a *subs.Rejection if the token is invalid. Any other error means that this node could not check
// the token.
func (d *Deliverer) VerifyToken(ctx context.Context, token string, number uint64) (generation uint64, err error) {
	return d.keys.verifyToken(ctx, token, number)
}

// JWKS returns the public keys with which receivers verify signatures.
func (d *Deliverer) JWKS(ctx context.Context) (body []byte, err error) { return d.keys.jwks(ctx) }

// ActiveKeyID returns the ID of the current signing key.
func (d *Deliverer) ActiveKeyID(ctx context.Context) (id string, err error) {
	key, err := d.keys.ensureKey(ctx)
	return key.Kid, err
}

// RotateKey replaces the signing key. The JWKS contains the old public key until all signatures and
// tokens of this key have expired.
func (d *Deliverer) RotateKey(ctx context.Context) (id string, err error) {
	key, err := d.keys.proposeKey(ctx, true)
	return key.Kid, err
}
