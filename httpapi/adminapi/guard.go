package adminapi

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"mainstem/auth"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/httpapi/problem"
)

// access is who can use an endpoint.
type access int

const (
	// admins have the admin token, or a credential with the scope admin. This is the zero value, so that a
	// new endpoint is protected.
	admins access = iota
	// adminsIfAccessControl requires the admin token only if clients need credentials as well. It
	// is for endpoints that monitoring needs. Without access control, every client can list the streams that they name.
	adminsIfAccessControl
	everyone
)

// Guard checks the access to the endpoints. The address of a client gives no rights, because a reverse
// proxy on the same machine makes every client look local.
type Guard struct {
	Clients *auth.Authenticator
	Token   *Token // for the path of its file in errors; Clients checks the token
	NodeID  string // for the error that names the file with the admin token
}

// protect returns a handler that calls next if the client has access. It logs who requests a change.
func (g Guard) protect(a access, next http.Handler, log *slog.Logger) http.Handler {
	if a == everyone {
		return next
	}
	next = refusePreconditions(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a == adminsIfAccessControl && !g.Clients.Required() {
			next.ServeHTTP(w, r)
		} else if principal := g.admit(w, r); principal != nil {
			serveAudited(w, r, next, principal, log)
		}
	})
}

func refusePreconditions(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if detail := problem.UnsupportedPrecondition(r); detail != "" {
			problem.BadRequest(w, r, detail)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// admit returns the client if it can administer the node. If not, it writes the response and returns nil.
func (g Guard) admit(w http.ResponseWriter, r *http.Request) *auth.Principal {
	// The router decodes escapes, so an authorisation service must see the decoded path too.
	r = r.Clone(r.Context())
	r.URL.RawPath = ""
	principal, rejection := g.Clients.Authenticate(r)
	switch {
	case rejection == nil && principal.Can(auth.Admin, ""):
		return principal
	case rejection == nil:
		problem.Write(w, r, problem.LacksScope.Text(
			principal.Name+" does not have the scope admin; nothing was changed"))
	case rejection.Status == http.StatusServiceUnavailable, rejection.Status == http.StatusForbidden:
		problem.Write(w, r, rejection)
	default:
		g.requireToken(w, r, rejection.Reason)
	}
	return nil
}

// requireToken writes a response with status 401 that names the file with the admin token. Clients on
// this machine get its path, so that commands find the token without configuration.
func (g Guard) requireToken(w http.ResponseWriter, r *http.Request, reason string) {
	file, path := fmt.Sprintf("%s in the data directory of node %s", wire.TokenFile, g.NodeID), ""
	if isLocal(r) {
		path = g.Token.path()
	}
	if path != "" {
		file = path
	}
	w.Header().Set("WWW-Authenticate", `Bearer realm="mainstem"`)
	detail := fmt.Sprintf("this request needs the admin token: send Authorization: Bearer and the content of the file %s; "+
		"mainstem commands read the token from %s", file, wire.TokenVariable)
	refusal := problem.Named(http.StatusUnauthorized, reason).Text(detail)
	refusal.Details(problem.Instance(r), problem.Member{Name: wire.TokenFileField, Value: path}).Write(w)
}

// isLocal reports whether both ends of a connection have addresses of this machine. It proves nothing
// about the client, which can use a proxy.
func isLocal(r *http.Request) bool {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return false
	}
	remote := net.ParseIP(host)
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return remote != nil && (remote.IsLoopback() || local != nil && remote.Equal(local.IP))
}
