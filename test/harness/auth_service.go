package harness

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// AuthServiceArgs starts an authorisation service, and returns the arguments of a node that uses it. The service makes each
// client an administrator whose header Authorization has this value, which can be empty. It refuses all others.
// The fetches of its clients return offsets instead of messages.
func AuthServiceArgs(t testing.TB, authorization string) []string {
	const adminHeader = "X-Admin"
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != authorization {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set(adminHeader, "true")
	}))
	t.Cleanup(service.Close)
	return []string{"--auth-forward", service.URL, "--auth-forward-admin-header", adminHeader}
}
