package auth

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"mainstem/internal/loglimit"
	"mainstem/internal/lru"
)

const (
	leewayStd   = 30 * time.Second
	jwtBytesMax = 16 << 10
	// noAudience is the JWTsConfig.Audience for tokens without the claim aud.
	noAudience = "none"
	// patternWarningInterval is the minimum time between two warnings about patterns in tokens.
	patternWarningInterval = 10 * time.Minute
)

// JWTsConfig configures JWTs. At least one source of keys is required.
type JWTsConfig struct {
	KeyPath  string // PEM file with public keys, or with shared secrets as blocks of type SECRET
	JWKSPath string // JWKS file
	JWKSURL  string // URL of a JWKS, with https or a loopback host; it requires Issuer and Audience

	Issuer     string        // required value of iss; "" accepts any
	Audience   string        // required element of aud; "" accepts any, and "none" only tokens without aud
	Algorithms []string      // accepted algorithms; ES256, EdDSA and RS256 if empty
	Cookie     string        // name of a cookie that may contain the token; "" for none
	MaxAge     time.Duration // interval between two fetches of JWKSURL; 5 min if 0
	// Leeway is the accepted difference between the clocks of the issuer and of this server. A token is
	// valid for this time after it expires. 0 selects 30 s, and a negative value none.
	Leeway time.Duration
	// Grants give permissions to tokens without claims of this server, such as those of a login provider.
	Grants []JWTGrant
	// BackendSubjects are the subjects of programs whose tokens look like those of users; see Principal.IsUser.
	BackendSubjects []string

	Client *http.Client     // for JWKSURL; http.Client without options if nil
	Now    func() time.Time // time.Now if nil
	Log    *slog.Logger     // nothing is logged if nil
}

// checkURL returns an error if tokens of strangers could pass. An issuer can use the same keys for all its customers and
// their applications.
func (c JWTsConfig) checkURL() error {
	if c.JWKSURL == "" {
		return nil
	}
	if c.Issuer == "" || c.Audience == "" {
		return errors.New("with auth.jwt.jwks_url, tokens for other applications have a valid signature too; " +
			"set both auth.jwt.issuer and auth.jwt.audience, or the audience " + noAudience + " if your tokens have no claim aud")
	}
	if u, err := url.Parse(c.JWKSURL); err != nil || !isSecure(u) {
		return errors.New("the network could replace the keys of auth.jwt.jwks_url; use https or a loopback host, " +
			"or save the keys in a file for auth.jwt.jwks_path")
	}
	return nil
}

// JWTs verifies JSON Web Tokens.
type JWTs struct {
	cfg        JWTsConfig
	algorithms []jose.SignatureAlgorithm
	keys       *jwtKeys
	grants     []grant
	warnings   loglimit.Limiter
	verified   lru.Cache[[sha256.Size]byte, verifiedToken] // by the hash of the token
}

// supportedAlgorithms are the algorithms that the configuration may contain. "none" is not
// supported.
var supportedAlgorithms = []string{
	"ES256", "ES384", "ES512", "EdDSA", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "HS256",
}

// OpenJWTs loads the keys in files. It does not fetch JWKSURL, so that a node can start while the
// issuer is not reachable.
func OpenJWTs(cfg JWTsConfig) (*JWTs, error) {
	if err := cfg.checkURL(); err != nil {
		return nil, err
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	if len(cfg.Algorithms) == 0 {
		cfg.Algorithms = []string{"ES256", "EdDSA", "RS256"}
	}
	cfg.Leeway = max(0, cmp.Or(cfg.Leeway, leewayStd))
	j := &JWTs{cfg: cfg, warnings: loglimit.Limiter{Interval: patternWarningInterval}}
	for _, name := range cfg.Algorithms {
		if !slices.Contains(supportedAlgorithms, name) {
			return nil, fmt.Errorf("algorithm %q is not supported; use %s", name, strings.Join(supportedAlgorithms, ", "))
		}
		j.algorithms = append(j.algorithms, jose.SignatureAlgorithm(name))
	}
	if slices.Contains(j.algorithms, jose.EdDSA) {
		j.algorithms = append(j.algorithms, algorithmEd25519)
	}
	var err error
	if j.grants, err = parseGrants(cfg); err != nil {
		return nil, err
	}
	j.verified.BytesMax = verifiedBytesMax
	j.keys, err = openJWTKeys(cfg)
	return j, err
}

func (j *JWTs) verifySignature(ctx context.Context, token string) (*Principal, error) {
	if strings.Count(token, ".") != 2 {
		return nil, errOtherKind
	}
	if len(token) > jwtBytesMax {
		return nil, fmt.Errorf("is longer than %d bytes", jwtBytesMax)
	}
	signed, err := jose.ParseSignedCompact(token, j.algorithms)
	if other, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		if name := string(algorithmNamed(string(other.Got))); slices.Contains(supportedAlgorithms, name) {
			return nil, fmt.Errorf("is not a JWT signed with %s; it names %s, which %w",
				strings.Join(j.cfg.Algorithms, ", "), name, errAlgorithm)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("is not a JWT signed with %s", strings.Join(j.cfg.Algorithms, ", "))
	}
	header := signed.Signatures[0].Header
	algorithm := algorithmNamed(header.Algorithm)
	var payload []byte
	key, err := j.keys.find(ctx, header.KeyID, algorithm, func(key any) bool {
		if public, ok := key.(ed25519.PublicKey); ok {
			key = ed25519Verifier(public)
		}
		var err error
		payload, err = signed.Verify(key)
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	p, err := j.principalOf(payload)
	if err != nil {
		return nil, signedError{err}
	}
	p.keyValid = func() bool { return j.keys.contains(key, algorithm) }
	return p, nil
}

// principalOf checks the claims of a token with a valid signature.
func (j *JWTs) principalOf(payload []byte) (*Principal, error) {
	claims, err := parseClaims(payload)
	if err != nil {
		return nil, err
	}
	expires, invalid := claims.validate(j.cfg)
	if invalid != nil && j.cfg.JWKSURL != "" && claims.checkParties(j.cfg) != nil { // A shared issuer also signs for strangers.
		return nil, invalid
	}
	p, err := claims.principal(j.grants, j.cfg.BackendSubjects)
	if err = cmp.Or(invalid, err); err != nil {
		return nil, refusedToken{err, p}
	}
	j.warnAboutPatterns(claims)
	p.expires = expires
	return p, nil
}

func (j *JWTs) warnAboutPatterns(c jwtClaims) {
	patterns, _ := c.list("streams") // A token of another form can have a foreign claim of this name.
	for _, pattern := range patterns {
		if warning := PatternWarning(pattern); warning != "" && j.warnings.Allow("pattern") {
			j.cfg.Log.Warn("JWT has a doubtful pattern", "problem", warning)
		}
	}
}
