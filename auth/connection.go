package auth

import (
	"context"
	"crypto/subtle"
	"net/http"
	"sync/atomic"
	"time"
)

type connectionKey struct{}

// lastToken is the last token that was accepted on a connection. The requests of HTTP/2 use it concurrently.
type lastToken struct{ atomic.Pointer[acceptedToken] }

// acceptedToken is the result of a verification. It is immutable.
type acceptedToken struct {
	token     []byte
	principal *Principal
	by        *Authenticator
	revision  uint64    // of the Authenticator, before the verification
	until     time.Time // when the token or its key expires; zero for never
	now       func() time.Time
	failures  methodFailures
}

// methodFailures are the failures of one method of authentication.
type methodFailures interface{ succeed() }

// accept returns the result for a principal, which is nil after an error. now is the clock of the method.
func accept(p *Principal, now func() time.Time, failures methodFailures) acceptedToken {
	if p == nil {
		return acceptedToken{}
	}
	return acceptedToken{principal: p, until: p.expires, now: now, failures: failures}
}

// WithConnection returns the context for the requests of one connection. The token of its POST requests is
// then verified once, as long as it is unchanged, has not expired, and no key has changed.
func WithConnection(ctx context.Context) context.Context {
	return context.WithValue(ctx, connectionKey{}, new(lastToken))
}

// verifyOnce is verify with the memory of the connection, if it has one.
func (a *Authenticator) verifyOnce(r *http.Request, token string) (*Principal, error) {
	ctx := r.Context()
	last, _ := ctx.Value(connectionKey{}).(*lastToken)
	if last == nil || r.Method != http.MethodPost { // The connection of a live read is long and must stay small.
		accepted, err := a.verify(ctx, token)
		return accepted.principal, err
	}
	revision := a.Revision()
	if t := last.Load(); t != nil && t.by == a && t.isValid(token, revision) {
		t.failures.succeed()
		return t.principal, nil
	}
	accepted, err := a.verify(ctx, token)
	if err == nil && accepted.principal != adminTokenPrincipal { // A new admin token changes no revision.
		kept := accepted
		kept.token, kept.by, kept.revision = []byte(token), a, revision
		last.Store(&kept)
	}
	return accepted.principal, err
}

// isValid compares in constant time, because a proxy sends the requests of different clients on one connection.
func (t *acceptedToken) isValid(token string, revision uint64) bool {
	return t.revision == revision && subtle.ConstantTimeCompare(t.token, []byte(token)) == 1 &&
		(t.until.IsZero() || t.now().Before(t.until))
}
