package auth

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestATokenWithRightsOnAllStreamsIsNoUser(t *testing.T) {
	readAll := JWTGrant{Streams: []string{"**"}, Scopes: []string{"read"}}
	writeAll := JWTGrant{Streams: []string{"**"}, Scopes: []string{"read", "append"}}
	for name, c := range map[string]struct {
		grant  JWTGrant
		claims string
		isUser bool
	}{
		"login":                 {ownStreams, `"sub":"a"`, true},
		"each user reads all":   {readAll, `"sub":"a"`, true},
		"one stream":            {writeAll, `"sub":"a","stream":"x","permissions":["read","write"]`, true},
		"own folder":            {writeAll, `"sub":"a","streams":["users/a/**"],"scopes":["read","append"]`, true},
		"no subject":            {ownStreams, `"streams":["chat/**"],"scopes":["read"]`, false},
		"server":                {ownStreams, `"sub":"a","server":true`, false},
		"writer of all streams": {ownStreams, `"sub":"a","streams":["**"],"scopes":["append"]`, false},
		"reader of all streams": {ownStreams, `"sub":"a","streams":"**","scopes":["read"]`, false},
		"writer by a grant":     {writeAll, `"sub":"a"`, false},
	} {
		a := openForClaims(t, "EdDSA", JWTsConfig{Grants: []JWTGrant{c.grant}})
		p, err := a.JWTs.verify(t.Context(), signClaims("EdDSA", c.claims))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if p.IsUser() != c.isUser {
			t.Errorf("%s: got %t, want %t", name, p.IsUser(), c.isUser)
		}
	}
}

func TestOnlyTheServiceNamesAUser(t *testing.T) {
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-User", r.Header.Get("Cookie"))
		if r.Header.Get("Cookie") == "root" {
			w.Header().Set("X-Admin", "true")
		}
	})
	for setting, clients := range map[string]map[string]string{
		"x-user": {"ann": "user ann", "bob": "user bob", "root": "", "": ""},
		"":       {"ann": ""},
	} {
		a := forwardAuthenticator(t, ForwardAuthConfig{URL: s.URL, AdminHeader: "X-Admin", UserHeader: setting, CacheTTL: time.Hour})
		for range 2 { // The second response comes from the cache.
			for cookie, want := range clients {
				r := httptest.NewRequest("GET", "/v1/stream/a", nil)
				r.Header.Set("Cookie", cookie)
				r.Header.Set("X-User", "forged")
				p, rejection := a.Authenticate(r)
				if rejection != nil {
					t.Fatal(rejection)
				}
				if p.ClientID != want || p.IsUser() != (want != "") || p.RequestOnly() != (cookie != "root") {
					t.Errorf("setting %q, cookie %q: got %+v, want the client %q", setting, cookie, p, want)
				}
			}
		}
	}
}
