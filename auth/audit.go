package auth

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"mainstem/internal/logname"
)

// LogChange logs which client has requested a change. p is nil without access control. A status from 400 to 499
// is not logged, because nothing has changed. After a higher status, the change can have happened. The line
// does not contain the query, which can have a token.
func LogChange(log *slog.Logger, r *http.Request, p *Principal, action string, status int, attrs ...any) {
	if status >= http.StatusBadRequest && status < http.StatusInternalServerError {
		return
	}
	client := "anonymous"
	if p == adminTokenPrincipal {
		client = "admin token"
	} else if p != nil {
		client = fmt.Sprintf("%.300s", cmp.Or(p.ClientID, p.Name))
	}
	address, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		address = r.RemoteAddr
	}
	log.Info("change requested", append([]any{"action", action, "path", logname.WithoutHashes(r.URL.EscapedPath()),
		"client", client, "address", address, "status", status}, attrs...)...)
}
