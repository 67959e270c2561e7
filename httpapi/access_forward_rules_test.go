package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/httpapi"
)

// serveWithDenyRules returns a server whose authorisation service denies all requests for the stream
// secret, and all requests that close a stream.
func serveWithDenyRules(t *testing.T, n *testNode) *httpapi.Server {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Header.Get("X-Forwarded-Uri"), "/v1/stream/secret") || r.Header.Get("Stream-Closed") != "" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	t.Cleanup(service.Close)
	forward, err := auth.NewForwardAuth(auth.ForwardAuthConfig{URL: service.URL})
	if err != nil {
		t.Fatal(err)
	}
	return n.serve(httpapi.Config{Authenticator: &auth.Authenticator{ForwardAuth: forward}})
}

func TestClientsCannotHideARequestFromTheService(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("secret", "text/plain", "x"), create("open", "text/plain", "x"))
	s := serveWithDenyRules(t, n)
	do(s, "GET", "/v1/stream/%6Fpen", "").want(t, 200)
	do(s, "GET", "/v1/stream/%73ecret", "").want(t, 403)
	do(s, "GET", "/streams/%73ecret", "").want(t, 403)
	do(s, "POST", "/v1/stream/open", "", "Stream-Closed", "true", "Connection", "stream-closed").want(t, 403)
}
