package httpapi_test

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

// onPort serves requests as if they had arrived on port 4437 with a credential.
func onPort(s http.Handler, authorization string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", authorization)
		s.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{Port: 4437})))
	})
}

// serveDirectly returns a node with its own port, for a key that can create and append below runs/ and own/.
func serveDirectly(t *testing.T, n *testNode, cfg httpapi.Config) http.Handler {
	t.Helper()
	authenticator, key := authenticatorWith(t, []string{"read", "append", "create"}, "runs/**", "own/**")
	cfg.Authenticator, cfg.HasOwnPort = authenticator, true
	return onPort(serveSharing(n, cfg), key)
}

func directTicket(t *testing.T, s http.Handler) string {
	t.Helper()
	r := postText(s, base+"own/first", "a", "Stream-Create", "true", "Stream-Ticket", "new")
	r.want(t, 204, "Connection", "keep-alive, Stream-Direct")
	ticket, ok := strings.CutPrefix(r.header.Get("Stream-Direct"), "4437 ")
	if !ok {
		t.Fatalf("got the headers %v, want a direct ticket", r.header)
	}
	return ticket
}

func TestADirectTicketServesAllPermittedStreams(t *testing.T) {
	s := serveDirectly(t, newNode(t), withRules())
	p := part{"ticket": directTicket(t, s), "body": "1"}
	to := func(name string) part { return partWith(p, "stream", name) }
	wantResults(t, share(t, s, []part{
		partWith(to("own/first"), "content_type", "text/plain"), to("own/missing"), to("runs/1"), partWith(to("runs/2"), "rules", "none"),
		partWith(to("own/a"), "create", "true"), partWith(to("own/b"), "create", "ttl=60"), partWith(to("other"), "create", "true"),
		partWith(to("own/c"), "create", "yes"), partWith(to("own/c"), "rules", "off"), partWith(to("own/a"), "ticket", "*1.x"),
	}), "204", "404 STREAM_NOT_FOUND", "204", "404 STREAM_NOT_FOUND", "204", "204", "403 NOT_ALLOWED",
		"400 MALFORMED", "400 MALFORMED", "403 TICKET_INVALID")
	do(s, "HEAD", base+"own/b", "").want(t, 200, "Stream-TTL", "60", "Content-Type", "application/json")
	if got := do(s, "GET", base+"own/first", "").text(); got != "a1" {
		t.Fatalf("got %q, want a1", got)
	}
}

func TestPartsCreateAStreamThatOnlyTheReplicaStillHas(t *testing.T) {
	n := newNode(t)
	s := serveDirectly(t, n, withRules())
	p := part{"ticket": directTicket(t, s), "stream": "runs/1", "content_type": "text/plain"}
	n.behind = newMachine(t)
	n.apply(true, stream.Create{Name: "runs/1", ContentType: "text/plain"})
	n.apply(false, stream.Delete{Name: "runs/1"})
	parts := []part{partWith(p, "body", "a"), partWith(partWith(p, "stream", "runs/2"), "body", "x"), partWith(p, "body", "b")}
	wantResults(t, share(t, s, parts), "204", "204", "204")
	if got := do(s, "GET", base+"runs/1", "").text(); got != "ab" || !slices.Equal(n.rounds, []int{3, 2}) {
		t.Fatalf("got %q after rounds of %v commands, want ab after rounds of 3 and 2", got, n.rounds)
	}
}

func TestPartsWaitForTheirFirstAppendsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serveDirectly(t, newNode(t), withRules())
		p := part{"ticket": directTicket(t, s), "body": "1", "producer_id": "p", "producer_epoch": 0, "producer_seq": 1}
		begin := time.Now()
		wantResults(t, share(t, s, []part{partWith(p, "stream", "runs/1"), partWith(p, "stream", "runs/2"),
			partWith(p, "stream", "runs/3"), partWith(partWith(p, "stream", "runs/3"), "producer_seq", 0)}),
			"404 STREAM_NOT_FOUND", "404 STREAM_NOT_FOUND", "200", "200")
		if took := time.Since(begin); took != 2*time.Second {
			t.Fatalf("the request has waited for %v, want the 2 s of one append", took)
		}
	})
}

func TestADirectTicketIsOnlyForItsAddressClusterAndTime(t *testing.T) {
	n := newNode(t)
	s := serveDirectly(t, n, httpapi.Config{})
	parts := []part{{"ticket": directTicket(t, s), "stream": "own/a", "create": "true", "body": "1"}}
	submitted := len(n.submitted)
	otherHost := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Host = "proxy"
		s.ServeHTTP(w, r)
	})
	open := serveSharing(n, httpapi.Config{HasOwnPort: true})
	for _, other := range []http.Handler{otherHost, open, serveDirectly(t, newNode(t), httpapi.Config{})} {
		wantResults(t, share(t, other, parts), "403 TICKET_INVALID")
	}
	wantResults(t, share(t, s, parts, "X-Forwarded-For", "192.0.2.7"), "403 TICKET_INVALID")
	later := serveDirectly(t, n, httpapi.Config{Now: func() time.Time { return time.Now().Add(2 * time.Minute) }})
	wantResults(t, share(t, later, parts), "403 TICKET_EXPIRED")
	if len(n.submitted) != submitted {
		t.Fatalf("got the commands %v", n.submitted[submitted:])
	}
}

func TestOnlyADirectClientGetsADirectTicket(t *testing.T) {
	n, _ := openParts(t, "users/ann/a")
	authenticator, key := authenticatorWith(t, []string{"append"}, "**")
	keyed := httpapi.Config{Authenticator: authenticator, HasOwnPort: true}
	draining := n.serve(keyed)
	draining.Drain(0)
	service := n.serve(httpapi.Config{Authenticator: new(fakeAuthService).authenticator(t, ""), HasOwnPort: true})
	for name, r := range map[string]*response{
		"no access control": firstAppend(onPort(n.serve(httpapi.Config{HasOwnPort: true}), key), "users/ann/a"),
		"embedded":          firstAppend(onPort(n.serve(httpapi.Config{Authenticator: authenticator}), key), "users/ann/a"),
		"proxy":             firstAppend(onPort(n.serve(keyed), key), "users/ann/a", "Via", "1.1 proxy"),
		"draining":          firstAppend(onPort(draining, key), "users/ann/a"),
		"service":           firstAppend(onPort(service, ""), "users/ann/a", "Cookie", "session=alice"),
	} {
		if r.status != 204 || r.header.Get("Stream-Direct") != "" {
			t.Errorf("%s: got %d with %v, want 204 without a direct ticket", name, r.status, r.header)
		}
	}
}

func TestThePartOfAStreamTicketCreatesNothing(t *testing.T) {
	n, p := openParts(t, "own/a")
	do(n.serve(httpapi.Config{}), "DELETE", base+"own/a", "").want(t, 204)
	first := partWith(partWith(p[0], "producer_seq", 0), "create", "true")
	wantResults(t, share(t, serveDirectly(t, n, httpapi.Config{Now: n.now}), []part{first}), "404 STREAM_NOT_FOUND")
}

func TestStreamCreateHasTheEffectOfAPutInOneCommand(t *testing.T) {
	n, cfg := newNode(t), withRules()
	cfg.HasOwnPort = true
	s := n.serve(cfg)
	postText(s, runPath, "a", "Stream-Create", "ttl=600", "Stream-Rules", "none").want(t, 204)
	postText(s, runPath, "b", "Stream-Create", "ttl=5").want(t, 204)
	postText(s, base+"plain", "a", "Stream-Create", "true").want(t, 204)
	if c := n.submitted; len(c) != 3 || c[1].(stream.Append).Create != nil {
		t.Fatalf("got %+v, want three appends, of which the second creates nothing", c)
	}
	do(s, "HEAD", base+"plain", "").want(t, 200, "Stream-TTL", "", "Content-Type", "text/plain")
	do(s, "HEAD", runPath, "").want(t, 200, "Stream-TTL", "600", "Stream-TTL-After-Close", "", "Stream-Retention-Bytes", "1000")
	do(s, "PUT", runPath, "", "Content-Type", "text/plain", "Stream-TTL", "600").want(t, 200)
	do(s, "PUT", runPath, "", "Content-Type", "text/plain").want(t, 409)
	do(s, "PUT", base+"fork", "", "Stream-Forked-From", runPath).want(t, 201)
	do(s, "HEAD", base+"fork", "").want(t, 200, "Stream-TTL", "600")

	for _, value := range []string{"", "false", "ttl=", "ttl=1h", "ttl=-1", "ttl=1&a=b"} {
		postText(s, runPath, "x", "Stream-Create", value).want(t, 400)
	}
	for _, continues := range [][]string{asProducer("1"), {"If-Match", "*"}, {"Stream-Incarnation", "1"}} {
		postText(s, base+"gone", "x", append(continues, "Stream-Create", "true")...).want(t, 404)
	}
}

func TestStreamCreateLeavesTheCreationToAPut(t *testing.T) {
	n, cfg := newNode(t), withRules()
	embedded := n.serve(cfg)
	cfg.HasOwnPort = true
	open := n.serve(cfg)
	cfg.Authenticator = new(fakeAuthService).authenticator(t, "")
	for _, c := range [][2]string{{"users/ann/a", "true"}, {"runs/1", "ttl=60"}} { // The rule must not drop the TTL.
		postText(embedded, base+c[0], "x", "Stream-Create", c[1]).want(t, 404)
		postText(open, base+c[0], "x", "Stream-Create", c[1], "X-Forwarded-For", "192.0.2.7").want(t, 404)
	}
	postText(n.serve(cfg), base+"users/ann/a", "x", "Stream-Create", "true", "Cookie", "session=alice").want(t, 404)

	authenticator, key := authenticatorWith(t, []string{"append"}, "**")
	postText(n.serve(httpapi.Config{Authenticator: authenticator}), runPath, "x", "Stream-Create", "true", "Authorization", key).want(t, 403)

	s := serveDirectly(t, newNode(t), withRules())
	postText(s, base+"own/a", "x", "Stream-Create", "true", "X-Forwarded-For", "192.0.2.7").want(t, 204)
}
