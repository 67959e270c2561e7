package auth

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"mainstem/internal/cors"
)

// Secrets returns the currently valid values of a secret.
type Secrets interface{ Valid() []string }

// Authenticator authenticates requests. Each field is one method of authentication, which is
// disabled if the field is nil.
type Authenticator struct {
	// AdminToken permits the action Admin and nothing else. Clients need no credential if it is the
	// only method.
	AdminToken  Secrets
	APIKeys     *APIKeys
	SignedURLs  *SignedURLs
	JWTs        *JWTs
	ForwardAuth *ForwardAuth

	trustedOrigins cors.Origins
	jwts, urls     tokenFailures
	unknownKeys    failures
	digests        atomic.Pointer[digests]
}

// Required reports whether clients must authenticate.
func (a *Authenticator) Required() bool {
	return a.APIKeys != nil || a.SignedURLs != nil || a.JWTs != nil || a.ForwardAuth != nil
}

// Run reloads keys from files and URLs until ctx ends.
func (a *Authenticator) Run(ctx context.Context) error {
	var running sync.WaitGroup
	if a.APIKeys != nil && a.APIKeys.file != nil {
		running.Go(func() { a.APIKeys.file.Run(ctx) })
	}
	if a.JWTs != nil {
		running.Go(func() { a.JWTs.keys.run(ctx) })
	}
	running.Wait()
	return nil
}

// Revision returns a number that changes when API keys, keys of JWTs or secrets of signed URLs are
// added, changed or removed.
func (a *Authenticator) Revision() (n uint64) {
	if a.APIKeys != nil {
		n += a.APIKeys.revision.Load()
	}
	if a.JWTs != nil {
		n += a.JWTs.keys.revision.Load()
	}
	if a.SignedURLs != nil {
		n += a.SignedURLs.revision.Load()
	}
	return n
}

// Authenticate returns the principal that sent a request. An invalid credential is rejected even if
// the request would be accepted without it. An authorisation service may change headers of r.
func (a *Authenticator) Authenticate(r *http.Request) (*Principal, *Rejection) {
	credentials, rejection := credentialsOf(r, a.cookie(), a.ForwardAuth != nil)
	if rejection != nil {
		return nil, rejection
	}
	var principal *Principal
	for _, c := range credentials {
		if c.cookie {
			if rejection := a.checkCookieWrite(r); rejection != nil {
				return nil, rejection
			}
		}
		p, err := a.verifyOnce(r, c.token)
		switch {
		case errors.Is(err, errOtherKind):
			continue
		case err != nil:
			return nil, rejectionOf(c, err)
		case principal != nil:
			return nil, unknownCredential("the request has two credentials; send one")
		}
		principal = p
	}
	switch {
	case principal != nil:
		return principal, nil
	case a.ForwardAuth != nil: // The service may accept credentials of other kinds.
		if hasAmbientCredentials(r) {
			if rejection := a.checkCookieWrite(r); rejection != nil {
				return nil, rejection
			}
		}
		return a.ForwardAuth.authenticate(r)
	case len(credentials) > 0:
		rejection := unknownCredential(credentials[0].source + " is not valid on this server; ask its operator for a valid one")
		if removed := a.APIKeys.removedKey(credentials[0].token); removed != nil {
			rejection.Cause = removed
		}
		return nil, rejection
	}
	return nil, unauthorized("NO_CREDENTIALS",
		"this server requires authentication; send Authorization: Bearer and a token")
}

// cookie returns the name of the cookie that can contain a token, or "".
func (a *Authenticator) cookie() string {
	if a.JWTs == nil {
		return ""
	}
	return a.JWTs.cfg.Cookie
}

// verify checks a token with each method except the authorisation service.
func (a *Authenticator) verify(ctx context.Context, token string) (acceptedToken, error) {
	if a.AdminToken != nil {
		for _, valid := range a.AdminToken.Valid() {
			if equalSecrets(token, valid) {
				return acceptedToken{principal: adminTokenPrincipal}, nil
			}
		}
	}
	if a.APIKeys != nil {
		if p, err := a.APIKeys.verify(token); !errors.Is(err, errOtherKind) {
			a.unknownKeys.succeed()
			return accept(p, a.APIKeys.cfg.Now, &a.unknownKeys), err
		}
		if strings.HasPrefix(token, apiKeyPrefix) {
			a.unknownKeys.fail("they are not in auth.api_keys_path", token, 1)
		}
	}
	if a.SignedURLs != nil {
		if p, err := a.SignedURLs.verify(token); !errors.Is(err, errOtherKind) {
			a.urls.record(token, err)
			return accept(p, a.SignedURLs.cfg.Now, &a.urls), err
		}
	}
	if a.JWTs != nil {
		keysExpire := a.JWTs.keys.expires()
		p, err := a.JWTs.verify(ctx, token)
		a.jwts.record(token, err)
		accepted := accept(p, a.JWTs.cfg.Now, &a.jwts)
		if !keysExpire.IsZero() && keysExpire.Before(accepted.until) {
			accepted.until = keysExpire
		}
		return accepted, err
	}
	return acceptedToken{}, errOtherKind
}

var adminTokenPrincipal = &Principal{Name: "the admin token", ClientID: "operator", permissions: onAllStreams(setOf(Admin))}

// equalSecrets compares two secrets in constant time.
func equalSecrets(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
