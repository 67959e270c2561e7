package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/stream/subs"
)

func (n *testNode) Subscription(id subs.ID) (*subs.Subscription, bool) {
	return n.database().Subscription(id)
}
func (n *testNode) EachSubscription(fn func(*subs.Subscription) bool) {
	n.database().EachSubscription(fn)
}
func (n *testNode) EachLinked(number uint64, visit func(stream.Name) bool) error {
	return n.database().EachLinked(number, visit)
}

func (n *testNode) EachNamed(s *subs.Subscription, visit func(stream.Name) bool) error {
	return n.database().EachNamed(s, visit)
}

func (n *testNode) LinksIn(number uint64, prefix string, limit int) ([]subs.LinkInfo, error) {
	return n.database().LinksIn(number, prefix, limit)
}

func (n *testNode) CountLinks(number uint64, prefix string, limit int) (int, error) {
	return n.database().CountLinks(number, prefix, limit)
}

func (n *testNode) IsUpdating(name stream.Name) bool { return n.database().IsUpdating(name) }

func (n *testNode) EachLinkOf(name stream.Name, visit func(*subs.Subscription, subs.Link) bool) error {
	return n.database().EachLinkOf(name, visit)
}
func (n *testNode) Links(number uint64, limit int) ([]subs.LinkInfo, error) {
	return n.database().Links(number, limit)
}

// fakeWebhooks implements Webhooks. Its tokens contain the number and the generation in plain text.
type fakeWebhooks struct {
	ids int
	err error // returned by all methods that need a key
}

func (k *fakeWebhooks) CheckURL(raw string) *subs.Rejection {
	if strings.HasPrefix(raw, "http://10.") {
		return &subs.Rejection{Code: subs.WebhookURLRejected, Detail: "private"}
	}
	return nil
}

func (k *fakeWebhooks) NewWakeID() string {
	k.ids++
	return fmt.Sprintf("w_%d", k.ids)
}

func (k *fakeWebhooks) NewToken(_ context.Context, number, generation uint64) (string, error) {
	return fmt.Sprintf("%d.%d", number, generation), k.err
}

func (k *fakeWebhooks) VerifyToken(_ context.Context, token string, number uint64) (generation uint64, err error) {
	var of uint64
	if token == "old" {
		return 0, &subs.Rejection{Code: subs.TokenExpired}
	}
	if _, err := fmt.Sscanf(token, "%d.%d", &of, &generation); err != nil || of != number {
		return 0, &subs.Rejection{Code: subs.TokenInvalid}
	}
	return generation, k.err
}

func (k *fakeWebhooks) JWKS(context.Context) ([]byte, error)        { return []byte(`{"keys":[]}`), k.err }
func (k *fakeWebhooks) CheckSigningKey(context.Context) error       { return k.err }
func (k *fakeWebhooks) ActiveKeyID(context.Context) (string, error) { return "ds_1", k.err }

const subscriptionsPath = "/v1/stream/__ds/subscriptions/"

func newSubscriptionNode(t *testing.T) (*testNode, *httpapi.Server, *fakeWebhooks) {
	n, k := newNode(t), &fakeWebhooks{}
	at := time.Unix(1_900_000_000, 0)
	n.now = func() time.Time { return at }
	return n, n.serve(httpapi.Config{Subscriptions: n, Webhooks: k}), k
}

// parseJSON parses the body of a response.
func (a *response) parseJSON(t *testing.T) (m map[string]any) {
	t.Helper()
	if err := json.Unmarshal([]byte(a.text()), &m); err != nil {
		t.Fatalf("%v in %s", err, a.text())
	}
	return m
}

// wantRejection fails the test unless the response is a rejection with this status and code. It
// returns the member error.
func (a *response) wantRejection(t *testing.T, status int, code string) map[string]any {
	t.Helper()
	a.want(t, status, "Content-Type", "application/problem+json", "Cache-Control", "no-store")
	m := a.parseJSON(t)
	e, _ := m["error"].(map[string]any)
	if e["code"] != code || m["reason"] != code || e["message"] == "" || m["detail"] != e["message"] ||
		m["status"] != float64(status) {
		t.Fatalf("got %s, want %s", a.text(), code)
	}
	return e
}

const webhookConfig = `{"type":"webhook","pattern":"events/*","streams":["/m/b","m/a"],` +
	`"webhook":{"url":"https://h.example/x"},"lease_ttl_ms":1000,"description":"d"}`

func TestSubscriptionsHaveTheFormatOfTheProtocol(t *testing.T) {
	n, s, _ := newSubscriptionNode(t)
	n.apply(true, create("events/old", "application/json", `[1]`))
	a := do(s, "PUT", "http://a.example"+subscriptionsPath+"s%201", webhookConfig,
		"Content-Type", "application/json", "X-Forwarded-Proto", "https")
	a.want(t, 201, "Content-Type", "application/json")
	want := `{"id":"s 1","subscription_id":"s 1","type":"webhook","pattern":"events/*","streams":[` +
		`{"path":"events/old","link_type":"glob","acked_offset":"0000000000000001_0000000000000002"},` +
		`{"path":"m/a","link_type":"explicit","acked_offset":"0000000000000000_0000000000000000"},` +
		`{"path":"m/b","link_type":"explicit","acked_offset":"0000000000000000_0000000000000000"}],` +
		`"webhook":{"url":"https://h.example/x","signing":{"alg":"ed25519","kid":"ds_1",` +
		`"jwks_url":"https://a.example/v1/stream/__ds/jwks.json"}},` +
		`"wake_stream":null,"lease_ttl_ms":1000,"created_at":"2030-03-17T17:46:40.000Z","status":"active","description":"d","state":"active"}`
	if got := a.text(); got != want {
		t.Fatalf("got  %s\nwant %s", got, want)
	}
	again := do(s, "PUT", "http://b.example"+subscriptionsPath+"s%201", webhookConfig)
	again.want(t, 200)
	if got := again.text(); got != want { // The base URL is that of the first request. It is not part of the configuration.
		t.Fatalf("got  %s\nwant %s", got, want)
	}
	do(s, "PUT", subscriptionsPath+"s%201", strings.Replace(webhookConfig, `"d"`, `"e"`, 1)).wantRejection(t, 409,
		"SUBSCRIPTION_ALREADY_EXISTS")
	if got := do(s, "GET", subscriptionsPath+"s%201", "").text(); got != want {
		t.Fatalf("got  %s\nwant %s", got, want)
	}
	list := do(s, "GET", "/v1/stream/__ds/subscriptions", "")
	list.want(t, 200)
	if l := list.parseJSON(t)["subscriptions"].([]any); len(l) != 1 || l[0].(map[string]any)["id"] != "s 1" {
		t.Fatalf("the listing is %s", list.text())
	}
	do(s, "DELETE", subscriptionsPath+"s%201", "").want(t, 204)
	do(s, "DELETE", subscriptionsPath+"s%201", "").want(t, 204)
	do(s, "GET", subscriptionsPath+"s%201", "").wantRejection(t, 404, "SUBSCRIPTION_NOT_FOUND")
}

func TestPublicURLIsTheBaseOfCallbacks(t *testing.T) {
	n, k := newNode(t), &fakeWebhooks{}
	s := n.serve(httpapi.Config{Subscriptions: n, Webhooks: k, PublicURL: "https://streams.example"})
	do(s, "PUT", "http://inside:4437"+subscriptionsPath+"s", webhookConfig).want(t, 201)
	if sub, _ := n.Subscription("s"); sub.BaseURL != "https://streams.example/v1/stream" {
		t.Fatalf("the base URL is %q", sub.BaseURL)
	}
	mounted := http.StripPrefix("/api", n.serve(httpapi.Config{Subscriptions: n, Webhooks: k}))
	do(mounted, "PUT", "/api"+subscriptionsPath+"m", webhookConfig).want(t, 201)
	if sub, _ := n.Subscription("m"); sub.BaseURL != "http://example.com/api/v1/stream" {
		t.Fatalf("the base URL below a prefix is %q", sub.BaseURL)
	}
}

func TestStreamsAreAddedAndRemovedByEscapedPath(t *testing.T) {
	_, s, _ := newSubscriptionNode(t)
	do(s, "PUT", subscriptionsPath+"s", webhookConfig).want(t, 201)
	do(s, "POST", subscriptionsPath+"s/streams", `{"streams":["a/b","sp ace/x","q%2Fr"]}`).want(t, 204)
	paths := func() (list []string) {
		for _, l := range do(s, "GET", subscriptionsPath+"s", "").parseJSON(t)["streams"].([]any) {
			list = append(list, l.(map[string]any)["path"].(string))
		}
		return list
	}
	if got := fmt.Sprint(paths()); got != "[a/b m/a m/b q%2Fr sp%20ace/x]" {
		t.Fatalf("got %s", got)
	}
	for _, path := range []string{"a/b", url.PathEscape("sp%20ace/x"), url.PathEscape("q%2Fr"), "m%2Fa", "absent"} {
		do(s, "DELETE", subscriptionsPath+"s/streams/"+path, "").want(t, 204)
	}
	if got := fmt.Sprint(paths()); got != "[m/b]" {
		t.Fatalf("got %s", got)
	}
	do(s, "POST", subscriptionsPath+"none/streams", `{"streams":["a"]}`).wantRejection(t, 404, "SUBSCRIPTION_NOT_FOUND")
	do(s, "DELETE", subscriptionsPath+"none/streams/a", "").wantRejection(t, 404, "SUBSCRIPTION_NOT_FOUND")
}

func TestInvalidSubscriptionRequestsAreRejected(t *testing.T) {
	n, s, _ := newSubscriptionNode(t)
	put := func(body string) *response { return do(s, "PUT", subscriptionsPath+"s", body) }
	for name, body := range map[string]string{
		"no body":         ``,
		"no JSON":         `{`,
		"an array":        `[]`,
		"no type":         `{"pattern":"a","webhook":{"url":"https://h/"}}`,
		"unknown type":    `{"type":"push","pattern":"a"}`,
		"no streams":      `{"type":"webhook","webhook":{"url":"https://h/"}}`,
		"empty lists":     `{"type":"webhook","pattern":"","streams":[],"webhook":{"url":"https://h/"}}`,
		"bad glob":        `{"type":"webhook","pattern":"a*b","webhook":{"url":"https://h/"}}`,
		"reserved glob":   `{"type":"webhook","pattern":"__ds/*","webhook":{"url":"https://h/"}}`,
		"reserved stream": `{"type":"webhook","streams":["__ds/x"],"webhook":{"url":"https://h/"}}`,
		"a dotted stream": `{"type":"webhook","streams":["a/../b"],"webhook":{"url":"https://h/"}}`,
		"a number":        `{"type":"webhook","streams":[7],"webhook":{"url":"https://h/"}}`,
		"no URL":          `{"type":"webhook","pattern":"a"}`,
		"no wake stream":  `{"type":"pull-wake","pattern":"a"}`,
		"its own events":  `{"type":"pull-wake","streams":["w"],"wake_stream":"/w"}`,
		"short lease":     `{"type":"pull-wake","pattern":"a","wake_stream":"w","lease_ttl_ms":999}`,
		"long lease":      `{"type":"pull-wake","pattern":"a","wake_stream":"w","lease_ttl_ms":600001}`,
		"no lease":        `{"type":"pull-wake","pattern":"a","wake_stream":"w","lease_ttl_ms":0}`,
		"half a lease":    `{"type":"pull-wake","pattern":"a","wake_stream":"w","lease_ttl_ms":1000.5}`,
		"endless lease":   `{"type":"pull-wake","pattern":"a","wake_stream":"w","lease_ttl_ms":9223372036854775807}`,
	} {
		t.Run(name, func(t *testing.T) { put(body).wantRejection(t, 400, "INVALID_REQUEST") })
	}
	put(strings.Replace(webhookConfig, "https://h.example", "http://10.0.0.1", 1)).wantRejection(t, 400, "WEBHOOK_URL_REJECTED")
	put(`"`+strings.Repeat("x", 1<<20)+`"`).want(t, 413)
	do(s, "PUT", subscriptionsPath+strings.Repeat("x", 257), webhookConfig).wantRejection(t, 400, "INVALID_REQUEST")
	do(s, "PUT", subscriptionsPath+"%ff", webhookConfig).wantRejection(t, 400, "INVALID_REQUEST")
	do(s, "PUT", subscriptionsPath+"%0a", webhookConfig).wantRejection(t, 400, "INVALID_REQUEST")
	do(s, "PUT", subscriptionsPath, webhookConfig).wantRejection(t, 400, "INVALID_REQUEST")
	for _, path := range []string{
		"/v1/stream/__ds/none", "/v1/stream/__ds/", subscriptionsPath + "s/none", subscriptionsPath + "s/streams/",
		"/v1/stream/__ds/subscriptionsx",
	} {
		do(s, "GET", path, "").want(t, 404, "Content-Type", "application/problem+json")
	}
	do(s, "PATCH", subscriptionsPath+"s", "").want(t, 405)
	do(s, "POST", subscriptionsPath+"s", "").want(t, 405, "Allow", "GET, PUT, DELETE")
	do(s, "GET", subscriptionsPath+"s/claim", "").want(t, 405, "Allow", "POST")
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.submitted) != 0 {
		t.Fatalf("invalid requests caused commands: %+v", n.submitted)
	}
}

// newClaimedSubscription returns a pull-wake subscription that a worker has claimed, the token and
// the ID of the wake, and the tail of its stream.
func newClaimedSubscription(t *testing.T) (n *testNode, s *httpapi.Server, token, wake, tail string) {
	n, s, _ = newSubscriptionNode(t)
	n.apply(true, create("wake/pool", "application/json", `[]`))
	do(s, "PUT", subscriptionsPath+"p", `{"type":"pull-wake","pattern":"events/*","wake_stream":"wake/pool"}`).want(t, 201)
	do(s, "POST", subscriptionsPath+"p/claim", `{"worker":"one"}`).wantRejection(t, 409, "NO_PENDING_WORK")
	tail = n.apply(true, create("events/a", "application/json", `[1]`)).String()
	a := do(s, "POST", subscriptionsPath+"p/claim", `{"worker":"one"}`)
	a.want(t, 200, "Content-Type", "application/json")
	number := sequenceOf(t, n, "p")
	want := fmt.Sprintf(`{"wake_id":"w_2","generation":1,"token":"%d.1",`+
		`"streams":[{"path":"events/a","link_type":"glob","acked_offset":"%s","tail_offset":"%s","has_pending":true}],`+
		`"lease_ttl_ms":30000}`,
		number, tail[:17]+"0000000000000000", tail)
	if got := a.text(); got != want {
		t.Fatalf("got  %s\nwant %s", got, want)
	}
	return n, s, fmt.Sprintf("Bearer %d.1", number), "w_2", tail
}

func sequenceOf(t *testing.T, n *testNode, id subs.ID) uint64 {
	t.Helper()
	sub, ok := n.Subscription(id)
	if !ok {
		t.Fatalf("no subscription %s", id)
	}
	return sub.Number
}

func TestClaimAndAck(t *testing.T) {
	n, s, token, wake, tail := newClaimedSubscription(t)
	if text := readAll(t, n, "wake/pool"); strings.Count(text, `"type":"wake"`) != 1 {
		t.Fatalf("the wake stream contains %s, want one event", text)
	}
	e := do(s, "POST", subscriptionsPath+"p/claim", `{"worker":"two"}`).wantRejection(t, 409, "ALREADY_CLAIMED")
	if e["current_holder"] != "one" || e["generation"] != float64(1) {
		t.Fatalf("got %v, want the holder and its generation", e)
	}
	ack := func(body string, headers ...string) *response {
		return do(s, "POST", subscriptionsPath+"p/ack", body, headers...)
	}
	auth := []string{"Authorization", token}
	beat := fmt.Sprintf(`{"wake_id":%q,"generation":1}`, wake)
	for name, headers := range map[string][]string{
		"none": nil, "another scheme": {"Authorization", "Basic x"}, "no token": {"Authorization", "Bearer "},
		"of another": {"Authorization", "Bearer 99.1"},
	} {
		t.Run(name, func(t *testing.T) {
			a := ack(beat, headers...)
			a.wantRejection(t, 401, "TOKEN_INVALID")
			a.want(t, 401, "WWW-Authenticate", `Bearer realm="mainstem"`)
		})
	}
	do(s, "POST", subscriptionsPath+"p/ack?token="+strings.TrimPrefix(token, "Bearer "), beat).wantRejection(t, 401, "TOKEN_INVALID")
	ack(beat, "Authorization", "Bearer old").wantRejection(t, 401, "TOKEN_EXPIRED")
	ack(`{"wake_id":"w_9","generation":1}`, auth...).wantRejection(t, 409, "FENCED")
	ack(fmt.Sprintf(`{"wake_id":%q,"generation":2}`, wake), auth...).wantRejection(t, 409, "FENCED")
	ack(fmt.Sprintf(`{"wake_id":%q}`, wake), auth...).wantRejection(t, 409, "FENCED")
	ack(`{"wake_id":7}`, auth...).wantRejection(t, 400, "INVALID_REQUEST")
	for _, offset := range []string{"-1", "now", "x", tail[:len(tail)-1] + "9"} {
		ack(fmt.Sprintf(`{"wake_id":%q,"generation":1,"acks":[{"stream":"events/a","offset":%q}]}`, wake, offset),
			auth...).wantRejection(t, 409, "INVALID_OFFSET")
	}
	ack(fmt.Sprintf(`{"wake_id":%q,"generation":1,"acks":[{"stream":"events/none","offset":%q}]}`, wake, tail),
		auth...).wantRejection(t, 409, "INVALID_OFFSET")
	do(s, "POST", subscriptionsPath+"p/callback", beat, auth...).wantRejection(t, 400, "INVALID_REQUEST")
	ack(beat, auth...).want(t, 200)
	done := fmt.Sprintf(`{"wake_id":%q,"generation":1,"acks":[{"path":"events/a","offset":%q}],"done":true}`, wake, tail)
	a := ack(done, auth...)
	a.want(t, 200)
	if a.text() != `{"ok":true,"next_wake":false}` {
		t.Fatalf("got %s", a.text())
	}
	ack(done, auth...).wantRejection(t, 409, "FENCED")
	do(s, "POST", subscriptionsPath+"p/release", beat, auth...).wantRejection(t, 409, "FENCED")
	do(s, "DELETE", subscriptionsPath+"p", "").want(t, 204)
	ack(done, auth...).wantRejection(t, 404, "SUBSCRIPTION_NOT_FOUND")
}

func TestReleasedWorkCanBeClaimedAgain(t *testing.T) {
	n, s, token, wake, _ := newClaimedSubscription(t)
	do(s, "POST", subscriptionsPath+"p/release", fmt.Sprintf(`{"wake_id":%q,"generation":1}`, wake), "Authorization",
		token).want(t, 204)
	do(s, "POST", subscriptionsPath+"p/claim", `{"worker":""}`).wantRejection(t, 400, "INVALID_REQUEST")
	do(s, "POST", subscriptionsPath+"p/claim", `{"worker":"two"}`).want(t, 200)
	if text := readAll(t, n, "wake/pool"); strings.Count(text, `"generation":2`) != 1 {
		t.Fatalf("the wake stream contains %s, want an event of generation 2", text)
	}
}

func readAll(t *testing.T, n *testNode, name stream.Name) string {
	t.Helper()
	chunk, err := n.database().Read(name, stream.From{}, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	var text string
	for _, b := range chunk.Body {
		text += string(b)
	}
	return text
}

// A node that is behind waits for the leader, or returns an error.
func TestSubscriptionRequestsAreCurrent(t *testing.T) {
	n, k := newLaggingNode(t), &fakeWebhooks{}
	config := subs.Config{Kind: subs.Webhook, Pattern: "a", URL: "https://h/"}
	if no := config.Normalise(); no != nil {
		t.Fatal(no)
	}
	n.apply(false, subs.Wrap(subs.Create{ID: "s", Config: config}))
	s := n.serve(httpapi.Config{Subscriptions: n, Webhooks: k, NoLeaderGrace: 10 * time.Millisecond})
	do(s, "GET", subscriptionsPath+"s", "", "Stream-Read-Consistency", "local").wantRejection(t, 404, "SUBSCRIPTION_NOT_FOUND")
	do(s, "GET", subscriptionsPath+"s", "").want(t, 200)
	n.loseLeader(time.Hour)
	do(s, "GET", subscriptionsPath+"s", "").want(t, 503, "Retry-After", "1")
	do(s, "GET", "/v1/stream/__ds/subscriptions", "").want(t, 503)
	do(s, "PUT", subscriptionsPath+"t", webhookConfig).want(t, 503)
	do(s, "POST", subscriptionsPath+"s/callback", `{}`, "Authorization", "Bearer x").want(t, 503)
	do(s, "GET", subscriptionsPath+"s", "", "Stream-Read-Consistency", "local").want(t, 200)
}

func TestPublicKeysCanBeCached(t *testing.T) {
	_, s, k := newSubscriptionNode(t)
	a := do(s, "GET", "/v1/stream/__ds/jwks.json", "", "Origin", "http://localhost")
	a.want(t, 200,
		"Content-Type", "application/jwk-set+json", "Cache-Control", "public, max-age=300",
		"Access-Control-Allow-Origin", "http://localhost", "X-Content-Type-Options", "nosniff")
	k.err = errors.New("the key is sealed, and this node has no key to open it")
	do(s, "GET", "/v1/stream/__ds/jwks.json", "").want(t, 503, "Retry-After", "1")
	do(s, "POST", subscriptionsPath+"p/claim", `{"worker":"one"}`).want(t, 503)
}

func TestPathsOfSubscriptionsAreAlwaysReserved(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	do(s, "PUT", subscriptionsPath+"s", webhookConfig).want(t, 404)
	do(s, "PUT", "/v1/stream/%5F_ds/x", "x").want(t, 404)
}
