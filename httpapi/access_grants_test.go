package httpapi_test

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/httpapi"
)

func loginSecret() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "SECRET", Bytes: make([]byte, 32)})
}

// loginProvider returns an Authenticator that gives each user the streams below users/{sub}, and a function that
// returns the header Authorization of a user.
func loginProvider(t *testing.T) (*auth.Authenticator, func(subject string) string) {
	t.Helper()
	secret, path := loginSecret(), filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(path, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := auth.OpenJWTs(auth.JWTsConfig{KeyPath: path, Algorithms: []string{"HS256"}, Grants: []auth.JWTGrant{
		{Streams: []string{"users/{sub}/**"}, Scopes: []string{"read", "append", "create", "delete", "subscribe"}}}})
	if err != nil {
		t.Fatal(err)
	}
	return &auth.Authenticator{JWTs: tokens}, func(subject string) string {
		token, err := auth.SignJWT(secret, "", map[string]any{"sub": subject, "scope": "openid profile", "exp": 4102444800})
		if err != nil {
			t.Fatal(err)
		}
		return "Bearer " + token
	}
}

func TestLoginTokensSeparateUsers(t *testing.T) {
	authenticator, login := loginProvider(t)
	for _, subject := range []string{"*", "**", "ann/private", "ann%2F", "..", "auth0|1", "ann@example.com", "än n"} {
		t.Run(subject, func(t *testing.T) {
			n, _, k := newSubscriptionNode(t)
			s := n.serve(httpapi.Config{Subscriptions: n, Webhooks: k, Authenticator: authenticator})
			as := func(subject string) func(method, path, body string, header ...string) *response {
				return func(method, path, body string, header ...string) *response {
					return do(s, method, path, body, append(header, "Authorization", login(subject), "Content-Type", "application/json")...)
				}
			}
			ann, user, own := as("ann"), as(subject), "users/"+auth.ClaimSegment(subject)
			pull := func(pattern, wakeStream string) string {
				return fmt.Sprintf(`{"type":"pull-wake","pattern":%q,"wake_stream":%q,"wake_on":["close"]}`, pattern, wakeStream)
			}
			const secret = "/v1/stream/users/ann/private/chat"
			ann("PUT", secret, "[1]").want(t, 201)
			ann("PUT", subscriptionsPath+"ann", pull("users/ann/**", "users/ann/wake")).want(t, 201)
			user("PUT", "/v1/stream/"+own+"/chat", "[2]").want(t, 201)
			user("PUT", "/v1/stream/"+own+"/wake", "").want(t, 201)
			user("PUT", "/v1/stream/"+own+"/fork", "", "Stream-Forked-From", "/v1/stream/"+own+"/chat").want(t, 201)
			user("PUT", subscriptionsPath+"own", pull(own+"/**", own+"/wake")).want(t, 201)
			user("POST", "/v1/stream/"+own+"/chat", "", "Stream-Closed", "true").want(t, 204)

			for _, a := range []*response{
				user("POST", subscriptionsPath+"own/claim", `{"worker":"w"}`),
				user("GET", "/v1/streams", ""),
				user("GET", "/v1/streams?prefix="+url.QueryEscape(own+"/"), ""),
				user("GET", "/v1/streams?prefix=users/&delimiter=/", ""),
				user("GET", "/v1/streams?prefix=users/&usage=true", ""),
				user("GET", "/v1/stream/__ds/access", ""),
			} {
				if a.want(t, 200); !strings.Contains(a.text(), `"users/`) || strings.Contains(a.text(), "users/ann/") {
					t.Fatalf("got %s", a.text())
				}
			}
			user("GET", "/v1/streams?name=users/ann/private/chat", "").want(t, 404)
			for i, a := range []*response{
				user("GET", secret, ""), user("DELETE", secret, ""), ann("GET", "/v1/stream/"+own+"/chat", ""),
				user("DELETE", "/v1/streams?prefix=users/", ""), user("DELETE", "/v1/streams?prefix=users/ann/private/", ""),
				user("PUT", "/v1/stream/"+own+"/copy", "", "Stream-Forked-From", secret),
				user("PUT", subscriptionsPath+"new", pull("users/*/**", own+"/wake")),
				user("PUT", subscriptionsPath+"new", pull(own+"/**", "users/ann/wake")),
				user("POST", subscriptionsPath+"own/streams", `{"streams":["users/ann/private/chat"]}`),
				user("GET", subscriptionsPath+"ann", ""), user("POST", subscriptionsPath+"ann/claim", `{"worker":"w"}`),
				user("POST", subscriptionsPath+"ann/skip", `{"stream":"users/ann/private/chat","offset":"now"}`),
				user("POST", subscriptionsPath+"own/webhook", `{"url":"https://h.example/"}`),
				user("POST", subscriptionsPath+"ann/rewind", `{"all":true}`),
			} {
				if a.status != 403 {
					t.Errorf("request %d: got %d %s", i, a.status, a.text())
				}
			}
		})
	}
}

func TestTheLogNamesTheClientOfEachChange(t *testing.T) {
	authenticator, login := loginProvider(t)
	var log bytes.Buffer
	n, _, k := newSubscriptionNode(t)
	s := n.serve(httpapi.Config{Subscriptions: n, Webhooks: k, Authenticator: authenticator,
		Log: slog.New(slog.NewTextHandler(&log, nil))})
	const source, subscription = "/v1/stream/users/ann/a", subscriptionsPath + "s"
	for _, r := range []struct {
		method, path, body, action string
		header                     []string
	}{
		{"PUT", source, "x", "", nil},
		{"PUT", source + "/fork", "", "", []string{"Stream-Forked-From", source}},
		{"PUT", subscription, `{"type":"webhook","pattern":"users/ann/*","webhook":{"url":"https://h.example/"}}`, `"create subscription"`, nil},
		{"GET", subscription, "", "", nil},
		{"POST", subscription + "/streams", `{"streams":["users/ann/b"]}`, `"change subscription"`, nil},
		{"DELETE", subscription, "", `"delete subscription"`, nil},
		{"DELETE", source, "", "delete", nil},
		{"PATCH", source, "", "erase", []string{"Stream-Erase", "true"}},
		{"DELETE", source + "/missing", "", "", nil},
		{"DELETE", "/v1/stream/users/bob/a", "", "", nil},
		{"DELETE", "/v1/streams?prefix=users/ann/&dry_run=true", "", "", nil},
		{"DELETE", "/v1/streams?prefix=users/ann/", "", `"delete folder"`, nil},
	} {
		log.Reset()
		token := strings.TrimPrefix(login("ann"), "Bearer ")
		path, query, _ := strings.Cut(r.path, "?")
		a := do(s, r.method, path+"?token="+token+"&"+query, r.body, r.header...)
		want := fmt.Sprintf(`action=%s path=%s client="subject ann"`, r.action, path)
		if got := log.String(); r.action == "" && got != "" || r.action != "" && !strings.Contains(got, want) || strings.Contains(got, token) {
			t.Errorf("%s %s: got status %d and the log %q", r.method, r.path, a.status, got)
		}
	}
	if !strings.Contains(log.String(), "prefix=users/ann/") {
		t.Errorf("the log does not name the folder: %s", &log)
	}
}
