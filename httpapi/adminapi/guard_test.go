package adminapi

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/httpapi/adminapi/wire"
)

func TestOnlyLocalClientsGetThePathOfTheToken(t *testing.T) {
	var token Token
	dir := t.TempDir()
	if err := token.Store(dir); err != nil {
		t.Fatal(err)
	}
	guard := Guard{Clients: &auth.Authenticator{AdminToken: &token}, Token: &token, NodeID: "n1"}
	protected := guard.protect(admins, http.NotFoundHandler(), slog.New(slog.DiscardHandler))
	for remote, local := range map[string]bool{"127.0.0.1:5": true, "[::1]:5": true, "10.0.0.7:5": false} {
		r := httptest.NewRequest(http.MethodGet, wire.ConfigPath, nil)
		r.RemoteAddr = remote
		w := httptest.NewRecorder()
		protected.ServeHTTP(w, r)
		body := w.Body.String()
		if w.Code != http.StatusUnauthorized || strings.Contains(body, dir) != local ||
			!strings.Contains(body, wire.TokenVariable) {
			t.Errorf("%s: got %d %s", remote, w.Code, body)
		}
		if !local && !strings.Contains(body, "admin-token in the data directory of node n1") {
			t.Errorf("%s: the response does not name the file with the token: %s", remote, body)
		}
	}
}

func TestEscapesDoNotHideAPathFromTheService(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Forwarded-Uri") != "/v1/cluster/backup" {
			w.Header().Set("Admin", "true")
		}
	}))
	defer service.Close()
	forward, err := auth.NewForwardAuth(auth.ForwardAuthConfig{URL: service.URL, AdminHeader: "Admin"})
	if err != nil {
		t.Fatal(err)
	}
	guard := Guard{Clients: &auth.Authenticator{ForwardAuth: forward}}
	for path, want := range map[string]bool{"/v1/cluster/%73tatus": true, "/v1/cluster/%62ackup": false} {
		if got := guard.admit(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)) != nil; got != want {
			t.Fatalf("%s: got admitted %v, want %v", path, got, want)
		}
	}
}
