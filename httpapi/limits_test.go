package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/auth"
	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// blockedConsensus blocks each command until the test releases it.
type blockedConsensus struct {
	immediateBackend
	came chan struct{}
	free chan struct{}
}

func (w blockedConsensus) Submit(context.Context, stream.Command) (stream.Result, error) {
	w.came <- struct{}{}
	<-w.free
	return stream.Result{}, nil
}

// A write that exceeds the limit waits before the rest of its body is read. It is rejected if the others do not end.
func TestTheMemoryOfRequestsIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fit, bytes = 3, 100_000
		log := blockedConsensus{came: make(chan struct{}, fit+1), free: make(chan struct{})}
		s, err := httpapi.New(httpapi.Config{InFlightBytesMax: fit*(bytes+9000) + 30_000}, log, log, log)
		if err != nil {
			t.Fatal(err)
		}
		send := func(client int) (*response, *largeBody) {
			body := &largeBody{left: bytes}
			r := request("POST", "/v1/stream/s", "x", "Content-Type", "application/octet-stream")
			r.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", client) // Each client has its own share.
			r.Body, r.ContentLength = io.NopCloser(body), bytes
			return doRequest(s, r), body
		}
		var all sync.WaitGroup
		succeed := func(client int) {
			all.Go(func() {
				if a, _ := send(client); a.status != 204 {
					t.Errorf("got %d %s", a.status, a.text())
				}
			})
			synctest.Wait()
		}
		for client := range fit {
			succeed(client)
		}
		a, body := send(fit)
		a.want(t, 503, "Retry-After", "1", "Content-Type", "application/problem+json")
		if !strings.Contains(a.text(), "TOO_MUCH_IN_FLIGHT") || body.read > 16<<10 {
			t.Fatalf("%d bytes were read, and %s", body.read, a.text())
		}
		wantMetric(t, s, `mainstem_http_errors_total{reason="TOO_MUCH_IN_FLIGHT"} 1`)
		succeed(fit)
		close(log.free)
		all.Wait()
		wantMetric(t, s, "mainstem_in_flight_bytes 0")
		wantMetric(t, s, `mainstem_limit_wait_seconds_count{limit="request_memory"} 2`)
	})
}

func TestChunkedBodiesClaimMemoryAsTheyArrive(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{InFlightBytesMax: 100_000})
	do(s, "PUT", "/v1/stream/s", "", "Content-Type", "application/octet-stream").want(t, 201)
	body := &largeBody{left: 10 << 20}
	r := request("POST", "/v1/stream/s", "x", "Content-Type", "application/octet-stream")
	r.Body, r.ContentLength = io.NopCloser(body), -1
	doRequest(s, r).want(t, 503, "Retry-After", "1")
	if body.read > 100_000 {
		t.Fatalf("%d bytes were read", body.read)
	}
	wantMetric(t, s, "mainstem_in_flight_bytes 0")
}

// A client is identified by its credential, or by its address without one.
func TestEachClientHasItsOwnRate(t *testing.T) {
	n := newNode(t)
	now := time.Unix(1_900_000_000, 0)
	n.now = func() time.Time { return now }
	authenticator, ann := authenticatorWith(t, []string{"read"}, "**")
	s := n.serve(httpapi.Config{ClientRequestsPerSecond: 2, Authenticator: authenticator})
	from := func(s http.Handler, addr, key string) *response {
		r := request("GET", "/v1/stream/none", "")
		r.RemoteAddr = addr
		if key != "" {
			r.Header.Set("Authorization", key)
		}
		return doRequest(s, r)
	}
	from(s, "192.0.2.1:1", ann).want(t, 404)
	from(s, "192.0.2.2:1", ann).want(t, 404)
	from(s, "192.0.2.3:1", ann).want(t, 429, "Retry-After", "1")
	now = now.Add(500 * time.Millisecond)
	from(s, "192.0.2.3:1", ann).want(t, 404)
	from(s, "192.0.2.3:1", ann).want(t, 429)
	wantMetric(t, s, `mainstem_http_errors_total{reason="REQUEST_RATE"} 2`)

	open := n.serve(httpapi.Config{ClientRequestsPerSecond: 1})
	for _, c := range []struct {
		addr   string
		status int
	}{
		{"192.0.2.1:1", 404}, {"192.0.2.1:2", 429}, {"192.0.2.2:1", 404},
		{"[2001:db8::1]:1", 404}, {"[2001:db8::ffff:1]:1", 429}, {"[2001:db8:0:1::1]:1", 404}, // One network is one client.
		{"[::ffff:192.0.2.2]:1", 429},
	} {
		if a := from(open, c.addr, ""); a.status != c.status {
			t.Errorf("%s: got %d, want %d", c.addr, a.status, c.status)
		}
	}
}

// anonymousAuthenticator accepts all requests as the same principal without permissions.
type anonymousAuthenticator struct{}

func (anonymousAuthenticator) Authenticate(*http.Request) (*auth.Principal, *auth.Rejection) {
	return &auth.Principal{}, nil
}
func (anonymousAuthenticator) Revision() uint64 { return 0 }

// The client that was inactive for longest is removed first.
func TestTheNumberOfLimitedClientsIsBounded(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n := newNode(t)
	now := time.Unix(1_900_000_000, 0)
	n.now = func() time.Time { return now }
	s := n.serve(httpapi.Config{ClientRequestsPerSecond: 1, Authenticator: anonymousAuthenticator{}})
	send := func(i int) int {
		r := request("GET", "/v1/stream/none", "")
		r.RemoteAddr = fmt.Sprintf("10.%d.%d.%d:1", i>>16, i>>8&255, i&255)
		return doRequest(s, r).status
	}
	send(0)
	if got := send(0); got != 429 {
		t.Fatalf("got %d", got)
	}
	for i := 1; i <= 16384; i++ {
		send(i)
	}
	if got := send(16384); got != 429 {
		t.Fatalf("the newest client was removed: %d", got)
	}
	if got := send(0); got != 403 {
		t.Fatalf("the oldest client was not removed: %d", got)
	}
}

// A body with a known length is counted before it is read. All other bytes are counted afterwards
// and delay the next requests.
func TestRequestAndResponseBytesAreLimited(t *testing.T) {
	n := newNode(t)
	now := time.Unix(1_900_000_000, 0)
	n.now = func() time.Time { return now }
	s := n.serve(httpapi.Config{ClientBytesPerSecond: 1000, BodyBytesMax: 4000})
	put := func(length, announced int64) (*response, *largeBody) {
		body := &largeBody{left: length}
		r := request("POST", "/v1/stream/s", "x", "Content-Type", "application/octet-stream")
		r.Body, r.ContentLength = io.NopCloser(body), announced
		return doRequest(s, r), body
	}
	do(s, "PUT", "/v1/stream/s", "", "Content-Type", "application/octet-stream").want(t, 201)
	now = now.Add(time.Minute) // A pause earns no more than one second's allowance.
	a, _ := put(600, 600)
	a.want(t, 204)
	a, body := put(600, 600)
	a.want(t, 429, "Retry-After", "1")
	if body.read > 0 {
		t.Fatalf("%d bytes were read", body.read)
	}
	a, _ = put(2900, -1) // The limit is not used up, and the length is unknown.
	a.want(t, 204)
	a, _ = put(3500, 3500)
	a.want(t, 429, "Retry-After", "4")
	now = now.Add(4 * time.Second)
	a, _ = put(3500, 3500) // A larger body needs the whole allowance.
	a.want(t, 204)
	a, _ = put(1, 1)
	a.want(t, 429, "Retry-After", "3")
	now = now.Add(4 * time.Second)
	do(s, "GET", "/v1/stream/s?offset=-1", "").want(t, 200)
	do(s, "HEAD", "/v1/stream/s", "").want(t, 429, "Retry-After", "7")
	wantMetric(t, s, `mainstem_http_errors_total{reason="BYTE_RATE"} 4`)
	now = now.Add(8 * time.Second)
	do(s, "HEAD", "/v1/stream/s", "").want(t, 200)
}

// A read without enough memory is rejected, and an SSE connection ends.
func TestTheMemoryOfResponsesIsLimited(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("s", "application/octet-stream", strings.Repeat("x", 200_000)))
	s := n.serve(httpapi.Config{OutgoingBytesMax: 100_000})
	a := do(s, "GET", "/v1/stream/s?offset=-1", "")
	a.want(t, 503, "Retry-After", "1")
	if !strings.Contains(a.text(), "TOO_MUCH_OUTGOING") {
		t.Fatalf("got %s", a.text())
	}
	a = do(s, "GET", "/v1/stream/s?offset=-1&live=sse", "")
	if a.want(t, 200); a.text() != "retry: 500\n" {
		t.Fatalf("got %d bytes", len(a.text()))
	}
	wantMetric(t, s, `mainstem_slow_readers_disconnected_total{reason="backlog"} 1`)
	wantMetric(t, s, "mainstem_outgoing_bytes 0")
}
