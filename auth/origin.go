package auth

import (
	"context"
	"net/http"
)

type readKey struct{}

// AsRead returns a copy of a request that changes nothing, although its method is POST. A cookie then counts as it does for a GET.
func AsRead(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), readKey{}, true))
}

// TrustOrigin permits web pages of an origin to write with a cookie. The server's own origin
// is always trusted. An origin such as https://*.example.com stands for all hosts below a domain.
func (a *Authenticator) TrustOrigin(origin string) error {
	return a.trustedOrigins.Add(origin)
}

// checkCookieWrite rejects a write from a web page whose origin is not trusted, also if all origins
// may send requests. Call it if a cookie is the only credential of the write: browsers also send cookies with
// requests that the user did not intend.
func (a *Authenticator) checkCookieWrite(r *http.Request) *Rejection {
	var ownOrigin http.CrossOriginProtection
	if ownOrigin.Check(r) == nil || a.trustedOrigins.Lists(r) || r.Context().Value(readKey{}) != nil {
		return nil
	}
	return ForeignOrigin("a web page of another origin cannot write with a cookie or with the login of a browser; " +
		"send Authorization: Bearer and a token")
}

// ForeignOrigin returns the rejection of a request from a web page. problem says what the page cannot do.
func ForeignOrigin(problem string) *Rejection {
	return &Rejection{Status: http.StatusForbidden, Reason: "FOREIGN_ORIGIN", Detail: problem +
		"; nothing was read or written; to permit the origin, add it to http.cors_origins, " +
		"or set server.public_url if it belongs to this server; serve a page from localhost instead of opening its file"}
}
