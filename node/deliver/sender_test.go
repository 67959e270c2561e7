package deliver

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// target starts a receiver on loopback and counts its connections.
func target(t *testing.T, start func(*httptest.Server), handle http.HandlerFunc) (server *httptest.Server,
	connections *atomic.Int64) {
	t.Helper()
	connections = new(atomic.Int64)
	server = httptest.NewUnstartedServer(handle)
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	start(server)
	t.Cleanup(server.Close)
	return server, connections
}

func portOf(t *testing.T, server *httptest.Server) string {
	t.Helper()
	u, err := url.Parse(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	return u.Port()
}

func anyAddress(netip.Addr) error { return nil }

// A host name that passes checkURL may resolve to this machine, also after an earlier lookup
// returned a public address.
func TestAddressesAreCheckedForEachConnection(t *testing.T) {
	server, connections := target(t, (*httptest.Server).StartTLS, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"done":true}`))
	})
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	names := serveNames("127.0.0.1")
	cfg := Config{AllowInsecure: true, Resolver: names.resolver(t), TLS: &tls.Config{RootCAs: roots}}.withDefaults()
	s := newHTTPSender(cfg)
	raw := "https://example.com:" + portOf(t, server) + "/hooks"
	// All addresses are on this machine, in case the check fails. address_test.go has the others.
	for name, addresses := range map[string][]string{
		"loopback":          {"127.0.0.1"},
		"IPv6 loopback":     {"::1"},
		"unspecified":       {"0.0.0.0"},
		"mapped":            {"::ffff:127.0.0.1"},
		"several, all bad":  {"127.0.0.2", "127.0.0.1", "::1"},
		"loopback in 127/8": {"127.0.0.53"},
	} {
		names.setAddresses(addresses...)
		before := names.queries.Load()
		how, err := s.send(t.Context(), raw, nil, "", noAddress)
		if how != resultAddress {
			t.Errorf("%s: %s (%v), want %s", name, how, err, resultAddress)
		}
		if names.queries.Load() == before {
			t.Errorf("%s: the name was not looked up", name)
		}
	}
	if n := connections.Load(); n != 0 {
		t.Fatalf("the receiver saw %d connections, want none", n)
	}
	// Without the check, the same request succeeds.
	s.https = newClient(cfg, anyAddress)
	names.setAddresses("127.0.0.1")
	if how, err := s.send(t.Context(), raw, nil, "", noAddress); how != resultDone {
		t.Fatalf("without the check: %s (%v), want %s", how, err, resultDone)
	}
	// DNS rebinding: the next connection is checked again.
	s.https = newClient(cfg, checkPublic)
	if how, _ := s.send(t.Context(), raw, nil, "", noAddress); how != resultAddress {
		t.Fatalf("after rebinding: %s, want %s", how, resultAddress)
	}
	if n := connections.Load(); n != 1 {
		t.Fatalf("the receiver saw %d connections, want the one without the check", n)
	}
}

func TestPlainHTTPToLocalhostStaysOnThisMachine(t *testing.T) {
	server, connections := target(t, (*httptest.Server).Start, func(http.ResponseWriter, *http.Request) {})
	names := serveNames("10.0.0.1")
	s := newHTTPSender(Config{AllowInsecure: true, Resolver: names.resolver(t)}.withDefaults())
	// "localhost" is resolved by the hosts file, so a DNS server cannot change its address.
	if how, err := s.send(t.Context(), "http://localhost:"+portOf(t, server)+"/", nil, "", noAddress); how != resultAccepted {
		t.Errorf("localhost: %s (%v), want %s", how, err, resultAccepted)
	}
	s.allowInsecure = false
	if how, _ := s.send(t.Context(), server.URL, nil, "", noAddress); how != resultAddress {
		t.Errorf("after AllowInsecure was disabled: %s, want %s", how, resultAddress)
	}
	if n := connections.Load(); n != 1 {
		t.Errorf("the receiver saw %d connections, want 1", n)
	}
}

func TestRedirectsAreNotFollowed(t *testing.T) {
	_, inside := target(t, (*httptest.Server).Start, func(http.ResponseWriter, *http.Request) {})
	other, elsewhere := target(t, (*httptest.Server).Start, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"done":true}`))
	})
	server, _ := target(t, (*httptest.Server).Start, func(w http.ResponseWriter, r *http.Request) {
		code, _ := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/"))
		w.Header().Set("Location", other.URL+"/latest/meta-data")
		w.WriteHeader(code)
	})
	s := newHTTPSender(Config{AllowInsecure: true}.withDefaults())
	for _, code := range []int{301, 302, 303, 307, 308} {
		if how, err := s.send(t.Context(), server.URL+"/"+strconv.Itoa(code), []byte("{}"), "", noAddress); how != resultStatus {
			t.Errorf("%d: %s (%v), want %s", code, how, err, resultStatus)
		}
	}
	if n := elsewhere.Load() + inside.Load(); n != 0 {
		t.Fatalf("%d redirects were followed", n)
	}
}

func TestNoProxyIsUsed(t *testing.T) {
	s := newHTTPSender(Config{}.withDefaults())
	for _, client := range []*http.Client{s.https, s.http, s.listed} {
		if client.Transport.(*http.Transport).Proxy != nil {
			t.Fatal("the client uses a proxy, which connects without the address check")
		}
	}
}

func TestResponsesAreClassified(t *testing.T) {
	type responseCase struct {
		code int
		body string
		want result
	}
	for name, a := range map[string]responseCase{
		"done":                {200, `{"done":true}`, resultDone},
		"done, created":       {201, ` {"done": true, "more": [1]} `, resultDone},
		"not done":            {200, `{"done":false}`, resultAccepted},
		"a string":            {200, `{"done":"true"}`, resultAccepted},
		"a number":            {200, `{"done":1}`, resultAccepted},
		"a list":              {200, `[true]`, resultAccepted},
		"empty":               {202, ``, resultAccepted},
		"no content":          {204, ``, resultAccepted},
		"text":                {200, `ok`, resultAccepted},
		"truncated JSON":      {200, `{"done":true`, resultAccepted},
		"done and other text": {200, `{"done":true}x`, resultAccepted},
		"very long":           {200, `{"pad":"` + strings.Repeat("x", responseBytesMax) + `","done":true}`, resultAccepted},
		"client error":        {404, `{"done":true}`, resultStatus},
		"gone":                {410, ``, resultStatus},
		"server error":        {500, `{"done":true}`, resultStatus},
		"too many":            {429, ``, resultStatus},
		"not modified":        {304, ``, resultStatus},
		"multiple choices":    {300, ``, resultStatus},
	} {
		server, _ := target(t, (*httptest.Server).Start, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(a.code)
			_, _ = io.WriteString(w, a.body)
		})
		s := newHTTPSender(Config{AllowInsecure: true}.withDefaults())
		if how, err := s.send(t.Context(), server.URL, []byte(`{}`), "x", noAddress); how != a.want {
			t.Errorf("%s: %s (%v), want %s", name, how, err, a.want)
		}
	}
}

// Only responseBytesMax of a response are read.
func TestLongResponsesAreNotReadCompletely(t *testing.T) {
	wrote := make(chan int, 1)
	server, _ := target(t, (*httptest.Server).Start, func(w http.ResponseWriter, r *http.Request) {
		n, chunk := 0, []byte(strings.Repeat("x", 64<<10))
		for r.Context().Err() == nil && n < 1<<30 {
			m, err := w.Write(chunk)
			if n += m; err != nil {
				break
			}
		}
		wrote <- n
	})
	s := newHTTPSender(Config{AllowInsecure: true}.withDefaults())
	if how, err := s.send(t.Context(), server.URL, nil, "", noAddress); how != resultAccepted {
		t.Fatalf("%s (%v), want %s", how, err, resultAccepted)
	}
	if n := <-wrote; n >= 64<<20 {
		t.Errorf("the receiver could write %d bytes", n)
	}
}

func TestReceiversWithoutAResponse(t *testing.T) {
	leave := make(chan struct{})
	silent, _ := target(t, (*httptest.Server).Start, func(http.ResponseWriter, *http.Request) { <-leave })
	stalled, _ := target(t, (*httptest.Server).Start, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(200)
		w.(http.Flusher).Flush()
		<-leave
	})
	t.Cleanup(func() { close(leave) })
	gone, _ := target(t, (*httptest.Server).Start, func(http.ResponseWriter, *http.Request) {})
	gone.Close()
	broken, _ := target(t, (*httptest.Server).Start, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := w.(http.Hijacker).Hijack()
		if err == nil {
			_ = conn.Close()
		}
	})
	s := newHTTPSender(Config{AllowInsecure: true}.withDefaults())
	for name, c := range map[string]struct {
		url  string
		want result
	}{
		"silent":           {silent.URL, resultTimeout},
		"stalled response": {stalled.URL, resultTimeout},
		"no listener":      {gone.URL, resultBroken},
		"closes":           {broken.URL, resultBroken},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		how, err := s.send(ctx, c.url+"/path/with/secret", nil, "", noAddress)
		cancel()
		if how != c.want {
			t.Errorf("%s: %s (%v), want %s", name, how, err, c.want)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %q contains the path", name, err)
		}
	}
}

func TestCertificatesAreVerified(t *testing.T) {
	server, _ := target(t, (*httptest.Server).StartTLS, func(http.ResponseWriter, *http.Request) {
		t.Error("a request was sent to a server with an untrusted certificate")
	})
	cfg := Config{Resolver: serveNames("127.0.0.1").resolver(t)}.withDefaults()
	s := newHTTPSender(cfg)
	s.https = newClient(cfg, anyAddress)
	if how, err := s.send(t.Context(), "https://example.com:"+portOf(t, server), nil, "", noAddress); how != resultBroken {
		t.Fatalf("%s (%v), want %s", how, err, resultBroken)
	}
}

func noAddress(netip.Addr) {}

func TestASenderReportsTheAddressThatItConnectsTo(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	s := newHTTPSender(Config{AllowInsecure: true}.withDefaults())
	for _, connection := range []string{"new", "reused"} {
		var got netip.Addr
		how, err := s.send(t.Context(), server.URL, nil, "", func(a netip.Addr) { got = a })
		if how != resultAccepted || got != netip.MustParseAddr("127.0.0.1") {
			t.Fatalf("%s connection: got address %v, %s, %v", connection, got, how, err)
		}
	}
}
