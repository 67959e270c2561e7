package auth

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"mainstem/stream"
)

const signingSecretBytesMin = 16

// SignedURLsConfig configures SignedURLs.
type SignedURLsConfig struct {
	Secrets [][]byte         // All are accepted, so that a secret can be replaced without downtime.
	Now     func() time.Time // time.Now if nil
}

// SignedURLs verifies the tokens in URLs that a Rails application has signed. The format is that of
// ActiveSupport::MessageVerifier: base64, two hyphens, and the HMAC-SHA256 of the base64 in
// hexadecimal.
type SignedURLs struct {
	cfg      SignedURLsConfig
	secrets  atomic.Pointer[[][]byte] // replaces cfg.Secrets
	revision atomic.Uint64            // incremented after the secrets have changed
}

// NewSignedURLs returns an error if there is no secret or if a secret is too short.
func NewSignedURLs(cfg SignedURLsConfig) (*SignedURLs, error) {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	s := &SignedURLs{cfg: cfg}
	if err := s.Replace(cfg.Secrets); err != nil {
		return nil, err
	}
	return s, nil
}

// Replace accepts only these secrets from now on, also for live reads that have begun. After an error, nothing has changed.
func (s *SignedURLs) Replace(secrets [][]byte) error {
	if len(secrets) == 0 {
		return errors.New("signed URLs need a secret")
	}
	for _, secret := range secrets {
		if len(secret) < signingSecretBytesMin {
			return errors.New("a secret for signed URLs is shorter than 16 bytes")
		}
	}
	if s.secrets.Swap(&secrets) != nil {
		s.revision.Add(1)
	}
	return nil
}

// ParseSigningSecret returns the bytes of a secret for signed URLs. It decodes a text that begins with
// "hex:" or "base64:", because a key that Rails derives is binary. The error does not contain the text.
func ParseSigningSecret(text string) ([]byte, error) {
	if encoded, ok := strings.CutPrefix(text, "hex:"); ok {
		secret, err := hex.DecodeString(strings.TrimSpace(encoded))
		if err != nil {
			return nil, errors.New(`the secret after "hex:" is not hexadecimal; use two digits per byte, in one line`)
		}
		return secret, nil
	}
	if encoded, ok := strings.CutPrefix(text, "base64:"); ok {
		secret, err := decodeBase64(strings.TrimSpace(encoded))
		if err != nil {
			return nil, errors.New(`the secret after "base64:" is not base64; encode it again, in one line`)
		}
		return secret, nil
	}
	return []byte(text), nil
}

// railsEnvelope is the payload of a token that has an expiry or a purpose.
type railsEnvelope struct {
	Rails *railsMessage `json:"_rails"`
}

// railsMessage has either Message or Data, depending on the version of Rails.
type railsMessage struct {
	Message string          `json:"message"` // JSON in base64
	Data    json.RawMessage `json:"data"`    // JSON, or a string that contains JSON
	Expires *time.Time      `json:"exp"`
	Purpose *string         `json:"pur"`
}

type signedClaims struct {
	Stream      string   `json:"stream"`
	Permissions []string `json:"permissions"`
}

func (s *SignedURLs) verify(token string) (*Principal, error) {
	token = strings.ReplaceAll(token, " ", "+") // The Ruby client does not escape plus signs in the query.
	separator := strings.LastIndex(token, "--")
	if separator < 0 || len(token)-separator-2 != 2*sha256.Size {
		return nil, errOtherKind
	}
	payload := token[:separator]
	digest, err := hex.DecodeString(token[separator+2:])
	if err != nil {
		return nil, errOtherKind
	}
	secret := s.secretOf(payload, digest)
	if secret == nil {
		return nil, errSignature
	}
	p, err := s.principalOf(payload)
	if err != nil {
		return nil, signedError{err}
	}
	p.tokenHash = binary.BigEndian.Uint64(digest)
	p.keyValid = func() bool {
		return slices.ContainsFunc(*s.secrets.Load(), func(current []byte) bool { return bytes.Equal(current, secret) })
	}
	return p, nil
}

// principalOf checks the payload of a token with a valid signature.
func (s *SignedURLs) principalOf(payload string) (*Principal, error) {
	message, err := decodeBase64(payload)
	if err != nil {
		return nil, errors.New("has a valid signature, but is not base64")
	}
	claims, expires, err := s.parseClaims(message)
	if err != nil {
		return nil, err
	}
	p, err := streamPrincipal("signed URL", claims.Stream, claims.Permissions)
	if err != nil {
		return nil, err
	}
	p.expires = expires
	return p, nil
}

// secretOf returns the secret that has signed the payload, or nil. It compares the digest with that of each secret, in
// constant time.
func (s *SignedURLs) secretOf(payload string, digest []byte) (signer []byte) {
	for _, secret := range *s.secrets.Load() {
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte(payload))
		if hmac.Equal(mac.Sum(nil), digest) {
			signer = secret
		}
	}
	return signer
}

// parseClaims returns the claims of a message and the time when they expire. The time is zero if
// they do not expire. Expired claims are an error.
func (s *SignedURLs) parseClaims(message []byte) (claims signedClaims, expires time.Time, err error) {
	var e railsEnvelope
	if err := json.Unmarshal(message, &e); err != nil {
		return claims, expires, errors.New("has a valid signature, but is not JSON")
	}
	if r := e.Rails; r != nil {
		if r.Expires != nil {
			expires = *r.Expires
			if !s.cfg.Now().Before(expires) {
				return claims, expires, errExpired
			}
		}
		if r.Purpose != nil {
			return claims, expires, errors.New("was signed for another purpose")
		}
		if message, err = r.content(); err != nil {
			return claims, expires, errors.New("has a valid signature, but its message is not base64")
		}
	}
	if err := json.Unmarshal(message, &claims); err != nil {
		return claims, expires, errors.New("has a valid signature, but no stream and permissions")
	}
	return claims, expires, nil
}

func (r *railsMessage) content() ([]byte, error) {
	if len(r.Data) > 0 {
		var text string
		if json.Unmarshal(r.Data, &text) == nil {
			return []byte(text), nil
		}
		return r.Data, nil
	}
	return decodeBase64(r.Message)
}

// decodeBase64 accepts the standard and the URL-safe alphabet, with and without padding.
func decodeBase64(text string) ([]byte, error) {
	text = strings.TrimRight(strings.NewReplacer("-", "+", "_", "/").Replace(text), "=")
	return base64.RawStdEncoding.DecodeString(text)
}

// streamPrincipal returns the principal of a token for one stream.
func streamPrincipal(name, path string, permissions []string) (*Principal, error) {
	target, err := stream.ParseName(strings.TrimPrefix(path, "/"))
	if err != nil {
		return nil, errors.New("has an invalid stream name")
	}
	actions, err := parseStreamPermissions(permissions)
	if err != nil {
		return nil, err
	}
	granted := permission{actions: actions, streams: []stream.Pattern{stream.ExactPattern(target)}}
	return &Principal{Name: name, permissions: []permission{granted}}, nil
}
