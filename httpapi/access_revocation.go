package httpapi

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"mainstem/auth"
	"mainstem/internal/tasks"
)

// revisionInterval is the time between two checks whether the accepted credentials have changed.
const revisionInterval = time.Second

// errRevoked ends a live read whose credential was revoked.
var errRevoked = &authError{&auth.Rejection{
	Status: http.StatusUnauthorized, Reason: "CREDENTIALS_REVOKED",
	Detail: "the credential was revoked during the request; request a new one",
}}

// errCutOff ends a live read on a node that may miss new data, so that the client moves to another node.
var errCutOff = noLeaderError(errIsolated)

// triggerAccessChecks lets all live reads repeat their accessCheck: after each change of the accepted credentials,
// while the gate is closed, and while the node is cut off. It returns when ctx ends.
func (s *Server) triggerAccessChecks(ctx context.Context) {
	for last := uint64(0); ; {
		revision := last
		if s.cfg.Authenticator != nil {
			revision = s.cfg.Authenticator.Revision()
		}
		if revision != last || s.isGateClosed() || s.isCutOff() {
			last = revision
			s.accessChanged.notify()
			s.fanOut.wakeAll()
		}
		select {
		case <-ctx.Done():
			return
		case <-tasks.NextTick(revisionInterval):
		}
	}
}

func (s *Server) isGateClosed() bool { return s.cfg.Gate != nil && s.cfg.Gate.IsClosed() }

func (s *Server) isCutOff() bool {
	return s.hasNoLeaderFor(max(s.cfg.CutOffTimeout, s.cfg.NoLeaderGrace))
}

// accessCheck checks during a live read whether this node may still serve the client.
type accessCheck struct {
	principal *auth.Principal // nil without access control
	server    *Server
	local     bool            // the client has requested the local data, which needs no leader
	changed   <-chan struct{} // closed when the next check is due; nil before the first one
}

func (c *requestContext) accessCheck() accessCheck {
	local := strings.EqualFold(c.Request().Header.Get(headerConsistency), "local")
	return accessCheck{principal: c.principal, server: c.server, local: local}
}

// check returns errRevoked if the credential was revoked or the gate is closed, errCutOff, or nil.
func (a *accessCheck) check() error {
	if a.changed != nil {
		select {
		case <-a.changed:
		default:
			return nil
		}
	}
	a.changed = a.server.accessChanged.wait() // before the check, so that no change is missed
	switch {
	case a.server.isGateClosed() || a.principal != nil && a.principal.Revoked():
		return errRevoked
	case !a.local && a.server.isCutOff():
		return errCutOff
	}
	return nil
}

// limit returns t, or the time when the credential expires if that is earlier.
func (a *accessCheck) limit(t time.Time) time.Time {
	if a.principal == nil || a.principal.Expires().IsZero() {
		return t
	}
	return earlier(t, a.principal.Expires())
}

// broadcast notifies any number of goroutines.
type broadcast struct {
	mu   sync.Mutex    // guards next
	next chan struct{} // closed by the next call of notify
}

func newBroadcast() *broadcast { return &broadcast{next: make(chan struct{})} }

// wait returns a channel that is closed by the next call of notify.
func (b *broadcast) wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.next
}

func (b *broadcast) notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.next)
	b.next = make(chan struct{})
}
