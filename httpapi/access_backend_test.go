package httpapi_test

import (
	"maps"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"mainstem/auth"
	"mainstem/httpapi"
)

const backendStream = "users/ann/chat/__ds-backend.state"

func bearerOf(t *testing.T, claims map[string]any) []string {
	t.Helper()
	all := map[string]any{"exp": 4102444800}
	maps.Copy(all, claims)
	token, err := auth.SignJWT(loginSecret(), "", all)
	if err != nil {
		t.Fatal(err)
	}
	return []string{"Authorization", "Bearer " + token}
}

func TestAUserCanOnlyDeleteAStreamOfBackends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, login := loginProvider(t)
		ann, backend := []string{"Authorization", login("ann")}, bearerOf(t, map[string]any{"server": true})
		n := newNode(t)
		n.apply(true, create(backendStream, text, "secret"), create("users/ann/chat/log", text, "a"))
		s := n.serve(httpapi.Config{Authenticator: authenticator})

		for _, r := range [][]string{
			{"GET", backendStream},
			{"GET", "users/ann/chat/%5F_ds%2Dbackend%2Estate"},
			{"GET", backendStream + "?offset=-1&live=sse"},
			{"GET", backendStream + "?offset=-1&live=long-poll"},
			{"HEAD", backendStream},
			{"POST", backendStream, "Stream-Closed", "true"},
			{"PUT", "users/ann/__ds-backend.new/a"},
			{"PUT", "users/ann/fork", "Stream-Forked-From", base + backendStream},
		} {
			got := do(s, r[0], base+r[1], "", append(r[2:], ann...)...)
			if got.want(t, 403); r[0] != "HEAD" && !strings.Contains(got.text(), "only backends") {
				t.Errorf("%q: got %s, which lacks the cause", r, got.text())
			}
		}
		shared := startSharedRead(t, s, []part{streamPart(t, s, backendStream, backend...)}, ann...)
		wantResults(t, shared.results(), "403:NOT_ALLOWED")
		shared.leave()
		do(s, "GET", "/v1/streams?name="+backendStream, "", ann...).want(t, 404)
		if got := do(s, "GET", "/v1/streams?prefix=users/", "", ann...).text(); strings.Contains(got, "__ds") {
			t.Errorf("got the listing %s", got)
		}
		folder := followFolder(t, s, "prefix=users/ann/", ann...)
		n.apply(true, appendTo(backendStream, text, "more"), appendTo("users/ann/chat/log", text, "b"))
		folder.want("listing", "stream users/ann/chat/log")

		do(s, "GET", base+backendStream, "", backend...).want(t, 200)
		do(s, "DELETE", "/v1/streams?prefix=users/ann/", "", ann...).want(t, 200)
		do(s, "GET", base+backendStream, "", backend...).want(t, 404)
	})
}

func TestWhichTokensReadAStreamOfBackends(t *testing.T) {
	authenticator, _ := loginProvider(t)
	n := newNode(t)
	n.apply(true, create(backendStream, text, "secret"))
	s := n.serve(httpapi.Config{Authenticator: authenticator})
	const all = "read append create delete"
	for name, c := range map[string]struct {
		claims map[string]any
		status int
	}{
		"own folder":        {map[string]any{"sub": "ann", "streams": "users/ann/**", "scopes": all}, 403},
		"shared folder":     {map[string]any{"sub": "bob", "streams": "users/ann/**", "scopes": all}, 403},
		"own in each":       {map[string]any{"sub": "chat", "streams": "users/*/chat/**", "scopes": all}, 403},
		"page":              {map[string]any{"streams": "users/ann/**", "scopes": "read append"}, 403},
		"one stream":        {map[string]any{"stream": backendStream, "permissions": "read"}, 403},
		"reader of all":     {map[string]any{"sub": "bob", "streams": "users/**", "scopes": "read"}, 403},
		"person":            {map[string]any{"sub": "bob", "amr": "pwd", "streams": "users/**", "scopes": all}, 403},
		"backend":           {map[string]any{"sub": "app", "streams": "users/**", "scopes": all}, 200},
		"backend of chats":  {map[string]any{"sub": "app", "streams": "users/*/chat/**", "scopes": all}, 200},
		"unnamed backend":   {map[string]any{"streams": "users/**", "scopes": all}, 200},
		"unnamed, of all":   {map[string]any{"streams": "**", "scopes": all}, 200},
		"page that creates": {map[string]any{"streams": "users/ann/**", "scopes": all}, 403},
		"user with rooms":   {map[string]any{"sub": "ann", "streams": []string{"users/ann/**", "rooms/*"}, "scopes": all}, 403},
		"service account":   {map[string]any{"sub": "app", "client_id": "app", "streams": "users/ann/**", "scopes": "read"}, 200},
		"backend of others": {map[string]any{"sub": "app", "streams": "teams/**", "scopes": all}, 403},
	} {
		t.Run(name, func(t *testing.T) { do(s, "GET", base+backendStream, "", bearerOf(t, c.claims)...).want(t, c.status) })
	}
	keys, key := authenticatorWith(t, []string{"read"}, "users/**")
	do(n.serve(httpapi.Config{Authenticator: keys}), "GET", base+backendStream, "", "Authorization", key).want(t, 200)
}

func TestAUserOfAnAuthorisationServiceCannotReadAStreamOfBackends(t *testing.T) {
	n := newNode(t)
	n.apply(true, create(backendStream, text, "secret"))
	for user, status := range map[string]int{"": http.StatusOK, "ann": http.StatusForbidden} {
		service := &fakeAuthService{admin: user}
		f, err := auth.NewForwardAuth(auth.ForwardAuthConfig{URL: "http://auth.example", UserHeader: "X-Admin", Transport: service})
		if err != nil {
			t.Fatal(err)
		}
		s := n.serve(httpapi.Config{Authenticator: &auth.Authenticator{ForwardAuth: f}})
		do(s, "GET", base+backendStream, "", "Cookie", "session=alice").want(t, status)
	}
}
