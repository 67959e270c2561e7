package httpapi_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/httpapi"
	"mainstem/test/tiers"
)

func TestSubscriptionPermissions(t *testing.T) {
	n, all, k := newSubscriptionNode(t)
	n.apply(true, create("wake/pool", "application/json", `[]`))
	do(all, "PUT", subscriptionsPath+"p", `{"type":"pull-wake","pattern":"events/*","wake_stream":"wake/pool"}`).want(t, 201)
	do(all, "PUT", subscriptionsPath+"h", webhookConfig).want(t, 201)
	n.apply(true, create("events/a", "application/json", `[1]`))
	with := func(scopes []string, streams ...string) func(method, path, body string) *response {
		authenticator, key := authenticatorWith(t, scopes, streams...)
		s := n.serve(httpapi.Config{Subscriptions: n, Webhooks: k, Authenticator: authenticator})
		return func(method, path, body string) *response { return do(s, method, path, body, "Authorization", key) }
	}
	worker := with([]string{"read"}, "wake/**")
	for path, method := range map[string]string{
		"q": "GET", "h": "GET", "p/streams": "POST", "p/streams/x": "DELETE", "h/claim": "POST", "none/claim": "POST",
		"x/y/claim": "POST", "p/skip": "POST", "h/webhook": "POST",
	} {
		body := `{"streams":["events/z"]}`
		if strings.HasSuffix(path, "/claim") {
			body = `{"worker":"w"}`
		}
		worker(method, subscriptionsPath+path, body).want(t, 403)
	}
	worker("GET", "/v1/stream/__ds/subscriptions", "").want(t, 403)
	worker("GET", "/v1/stream/__ds/jwks.json", "").want(t, 200)
	with([]string{"read", "append", "create", "delete"}, "events/**")("POST", subscriptionsPath+"p/claim",
		`{"worker":"one"}`).want(t, 403)
	worker("POST", subscriptionsPath+"p/claim", `{"worker":"one"}`).want(t, 403)
	with([]string{"subscribe"}, "events/*")("POST", subscriptionsPath+"p/claim", `{"worker":"one"}`).want(t, 200)
	authenticator, key := authenticatorWith(t, []string{"read"}, "**")
	gated := n.serve(httpapi.Config{Subscriptions: n, Webhooks: k, Authenticator: authenticator})
	do(gated, "POST", subscriptionsPath+"p/ack", `{}`, "Authorization", key).wantRejection(t, 401, "TOKEN_INVALID")
	sub, _ := n.Subscription("p")
	token, _ := k.NewToken(t.Context(), sub.Number, 1)
	do(gated, "POST", subscriptionsPath+"p/release", `{"wake_id":"`+sub.WakeID+`","generation":1}`, "Authorization",
		"Bearer "+token).want(t, 204)
	with([]string{"admin"}, "**")("DELETE", subscriptionsPath+"p", "").want(t, 204)
}

func TestSubscriptionsNeedPermissionsForAllTheirStreams(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const (
		wide       = `{"type":"webhook","pattern":"**","webhook":{"url":"https://h.example/x"}}`
		rooms      = `{"type":"webhook","pattern":"room/*","webhook":{"url":"https://h.example/x"}}`
		withSecret = `{"type":"webhook","pattern":"room/*","streams":["secret"],"webhook":{"url":"https://h.example/x"}}`
		pulled     = `{"type":"pull-wake","pattern":"room/*","wake_stream":"wake/pool"}`
	)
	type request struct{ method, path, body string }
	requests := map[string]request{
		"create wide":       {"PUT", "new", wide},
		"create rooms":      {"PUT", "new", rooms},
		"create mixed":      {"PUT", "new", withSecret},
		"create pulled":     {"PUT", "new", pulled},
		"create again":      {"PUT", "rooms", rooms},
		"create over mixed": {"PUT", "mixed", rooms},
		"show rooms":        {"GET", "rooms", ""},
		"show mixed":        {"GET", "mixed", ""},
		"show pulled":       {"GET", "pulled", ""},
		"add":               {"POST", "rooms/streams", `{"streams":["room/a/b"]}`},
		"add secret":        {"POST", "rooms/streams", `{"streams":["room/a/b","secret"]}`},
		"add to mixed":      {"POST", "mixed/streams", `{"streams":["room/a/b"]}`},
		"take out":          {"DELETE", "rooms/streams/room%2Fa", ""},
		"take secret out":   {"DELETE", "mixed/streams/secret", ""},
		"delete rooms":      {"DELETE", "rooms", ""},
		"delete mixed":      {"DELETE", "mixed", ""},
		"delete none":       {"DELETE", "none", ""},
		"list":              {"GET", "", ""},
	}
	ofRooms := []string{"add", "create again", "create rooms", "delete rooms", "show pulled", "show rooms", "take out"}
	all := slices.Sorted(maps.Keys(requests))
	for name, c := range map[string]struct {
		scopes  []string
		streams []string
		want    []string
	}{
		"subscribe to rooms":    {[]string{"subscribe"}, []string{"room/**"}, ofRooms},
		"subscribe to one room": {[]string{"subscribe"}, []string{"room/a"}, nil},
		"all but subscribe":     {[]string{"read", "append", "create", "delete"}, []string{"**"}, nil},
		"rooms and wake": {[]string{"subscribe", "append"}, []string{"room/**", "wake/*"},
			append([]string{"create pulled"}, ofRooms...)},
		"subscribe to all": {[]string{"subscribe"}, []string{"**"}, slices.DeleteFunc(slices.Clone(all), func(s string) bool {
			return s == "create pulled" || s == "list" || s == "delete none"
		})},
		"an administrator": {[]string{"admin"}, []string{"**"}, all},
	} {
		t.Run(name, func(t *testing.T) {
			authenticator, key := authenticatorWith(t, c.scopes, c.streams...)
			for what, r := range requests {
				n, open, k := newSubscriptionNode(t)
				for id, body := range map[string]string{"rooms": rooms, "mixed": withSecret, "pulled": pulled} {
					do(open, "PUT", subscriptionsPath+id, body).want(t, 201)
				}
				s := n.serve(httpapi.Config{Subscriptions: n, Webhooks: k, Authenticator: authenticator})
				written := len(n.submitted)
				path := strings.TrimSuffix(subscriptionsPath+r.path, "/")
				a := do(s, r.method, path, r.body, "Authorization", key)
				wanted := slices.Contains(c.want, what)
				if got := a.status != 403; got != wanted {
					t.Errorf("%s: got %d %s", what, a.status, a.text())
				}
				if !wanted && (len(n.submitted) != written || strings.Contains(a.text(), "secret") &&
					!strings.Contains(r.path+r.body, "secret")) {
					t.Errorf("%s: %d commands, and the response %s", what, len(n.submitted)-written, a.text())
				}
			}
		})
	}
}

func TestTokensForOneStreamPermitNothingElse(t *testing.T) {
	n, _, k := newSubscriptionNode(t)
	signed, err := auth.NewSignedURLs(auth.SignedURLsConfig{Secrets: [][]byte{[]byte("a secret of 16 bytes or more")}})
	if err != nil {
		t.Fatal(err)
	}
	s := n.serve(httpapi.Config{Subscriptions: n, Webhooks: k, Authenticator: &auth.Authenticator{SignedURLs: signed}})
	payload := base64.StdEncoding.EncodeToString([]byte(`{"stream":"room/a","permissions":["read","write"]}`))
	mac := hmac.New(sha256.New, []byte("a secret of 16 bytes or more"))
	mac.Write([]byte(payload))
	bearer := "Bearer " + payload + "--" + hex.EncodeToString(mac.Sum(nil))
	do(s, "GET", "/v1/stream/room/a", "", "Authorization", bearer).want(t, 404)
	do(s, "GET", "/v1/stream/room/a?token="+url.QueryEscape(strings.TrimPrefix(bearer, "Bearer ")), "").want(t, 404)
	for path, methods := range map[string][]string{
		"room/b": {"GET", "HEAD", "POST", "PUT", "DELETE"}, "room": {"GET"}, "room/a/b": {"GET"}, "room%2Fa": {"GET"},
		"room/a": {"PUT", "DELETE", "PATCH"},
	} {
		for _, method := range methods {
			do(s, method, "/v1/stream/"+path, "x", "Authorization", bearer, "Content-Type", "text/plain").want(t, 403)
		}
	}
	do(s, "POST", "/v1/stream/room/a", "", "Authorization", bearer, "Stream-Closed", "true").want(t, 403)
	do(s, "PUT", subscriptionsPath+"x",
		`{"type":"webhook","streams":["room/a"],"webhook":{"url":"https://h.example/x"}}`, "Authorization", bearer).want(t, 403)
	if len(n.submitted) > 0 {
		t.Fatalf("%d commands were submitted", len(n.submitted))
	}
}

func TestWakeTokensAreValidOnlyForTheirWake(t *testing.T) {
	n, all, k := newSubscriptionNode(t)
	n.apply(true, create("wake/pool", "application/json", `[]`))
	for _, id := range []string{"p", "q"} {
		do(all, "PUT", subscriptionsPath+id, `{"type":"pull-wake","pattern":"events/*","wake_stream":"wake/pool"}`).want(t, 201)
	}
	do(all, "PUT", subscriptionsPath+"h", webhookConfig).want(t, 201)
	n.apply(true, create("events/a", "application/json", `[1]`))
	do(all, "POST", subscriptionsPath+"p/claim", `{"worker":"one"}`).want(t, 200)
	sub, _ := n.Subscription("p")
	token, _ := k.NewToken(t.Context(), sub.Number, sub.Generation)
	authenticator, _ := authenticatorWith(t, []string{"admin"}, "**")
	s := n.serve(httpapi.Config{Subscriptions: n, Webhooks: k, Authenticator: authenticator})
	body := `{"wake_id":"` + sub.WakeID + `","generation":1}`
	written := len(n.submitted)
	for path, method := range map[string]string{
		"events/a?offset=-1": "GET", "events/a": "POST", "events/b": "PUT", "wake/pool": "DELETE",
		"__ds/subscriptions": "GET", "__ds/subscriptions/p": "GET", "__ds/subscriptions/r": "PUT",
		"__ds/subscriptions/p/streams": "POST",
		"__ds/subscriptions/p/claim":   "POST", "__ds/subscriptions/q/ack": "POST", "__ds/subscriptions/q/release": "POST",
	} {
		a := do(s, method, "/v1/stream/"+path, body, "Authorization", "Bearer "+token, "Content-Type", "application/json")
		if a.status != 401 {
			t.Errorf("%s %s: got %d %s, want 401", method, path, a.status, a.text())
		}
	}
	do(s, "POST", subscriptionsPath+"h/callback", body, "Authorization", "Bearer "+token).wantRejection(t, 401, "TOKEN_INVALID")
	do(s, "POST", subscriptionsPath+"p/callback", body, "Authorization", "Bearer "+token).wantRejection(t, 400, "INVALID_REQUEST")
	do(s, "GET", "/v1/stream/events/a?offset=-1&token="+token, "").want(t, 401)
	if len(n.submitted) != written {
		t.Fatalf("%d commands were submitted", len(n.submitted)-written)
	}
	do(s, "POST", subscriptionsPath+"p/ack", body, "Authorization", "Bearer "+token).want(t, 200)
}

// Quotas also apply to streams that are added later. An administrator has no quota.
func TestSubscriptionQuotas(t *testing.T) {
	n, _, k := newSubscriptionNode(t)
	with := func(scopes ...string) func(method, path, streams string) *response {
		authenticator, key := authenticatorWith(t, scopes, "**")
		s := n.serve(httpapi.Config{
			Subscriptions: n, Webhooks: k, Authenticator: authenticator, ClientSubscriptionsMax: 2, StreamSubscriptionsMax: 3,
		})
		return func(method, path, streams string) *response {
			members := `"streams":[` + streams + "]"
			if method == "PUT" {
				members += `,"type":"webhook","webhook":{"url":"https://h.example/x"}`
			}
			return do(s, method, subscriptionsPath+path, "{"+members+"}", "Authorization", key)
		}
	}
	client, admin := with("subscribe"), with("admin")
	client("PUT", "a", `"room/1"`).want(t, 201)
	client("PUT", "b", `"room/2"`).want(t, 201)
	client("PUT", "c", `"room/3"`).wantRejection(t, 403, "TOO_MANY_SUBSCRIPTIONS")
	client("PUT", "c", `"room/3"`).wantCause(t, "CLIENT", "limits.max_client_subscriptions")
	client("PUT", "b", `"room/2"`).want(t, 200)
	for _, id := range []string{"d", "e", "f", "g"} {
		admin("PUT", id, `"room/4"`).want(t, 201)
	}
	client("POST", "a/streams", `"room/5","room/4"`).wantRejection(t, 403, "TOO_MANY_SUBSCRIPTIONS")
	client("POST", "a/streams", `"room/5"`).want(t, 204)
	client("DELETE", "a", "").want(t, 204)
	client("PUT", "c", `"room/4"`).wantRejection(t, 403, "TOO_MANY_SUBSCRIPTIONS")
	client("PUT", "c", `"room/4"`).wantCause(t, "STREAM", "limits.max_stream_subscriptions")
	client("PUT", "c", `"room/3"`).want(t, 201)
}
