package fastpath

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

// connect starts a server with the fast path and connects to it.
func connect(t *testing.T, standard *http.Server) (client, *Server) {
	if standard.Handler == nil {
		standard.Handler = http.HandlerFunc(describeRequest)
	}
	fast := install(standard)
	return dial(t, listen(t, standard, fast)), fast
}

func TestOnlySuccessesInARowStartTheFastPath(t *testing.T) {
	ok, other := post("/204", "", "x"), post("/other", "", "x")
	for name, test := range map[string]struct {
		requests string
		want     uint64
	}{
		"status 204":     {warmUp + ok + ok, 2},
		"status 200":     {strings.Repeat(post("/empty", "", "x"), TakeOverAfter+1), 1},
		"again":          {warmUp + ok + other + warmUp + ok, 2},
		"after an error": {warmUp + post("/403", "", "x") + ok, 1},
		"mixed":          {strings.Repeat(ok+other, 20), 0},
		"rejected":       {strings.Repeat(ok+post("/403", "", "x"), 20), 0},
		"unread body":    {strings.Repeat(post("/unread", "", "x"), 20), 0},
		"response body":  {strings.Repeat(post("/a", "", "x"), 20), 0},
	} {
		c, fast := connect(t, &http.Server{})
		if c.send(test.requests, strings.Count(test.requests, "POST")); fast.Requests() != test.want {
			t.Errorf("%s: the fast path has served %d requests, want %d", name, fast.Requests(), test.want)
		}
	}
}

func TestHTTP2WithoutTLSTurnsTheFastPathOff(t *testing.T) {
	var p http.Protocols
	p.SetHTTP1(true)
	p.SetUnencryptedHTTP2(true)
	c, fast := connect(t, &http.Server{Protocols: &p})
	if c.send(warmUp+warmUp, 2*TakeOverAfter); fast.Requests() != 0 {
		t.Fatal("the fast path has served a request")
	}
}

func TestARequestKeepsItsTLSOnEachWay(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || !r.TLS.HandshakeComplete {
			t.Errorf("the request for %s has no state of TLS", r.URL.Path)
		}
		describeRequest(w, r)
	}))
	fast := install(s.Config)
	s.StartTLS()
	defer s.Close()
	defer fast.Shutdown(t.Context())
	plain := dial(t, s.Listener.Addr().String())
	cfg := s.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	cfg.ServerName = "example.com"
	secure := tls.Client(plain.TCPConn, cfg)
	plain.in = bufio.NewReader(secure)
	ok := post("/204", "", "x")
	requests := warmUp + ok + post("/other", "", "x") + warmUp + ok + ok
	io.WriteString(secure, requests)
	secure.CloseWrite()
	if got, want := strings.Count(plain.rest(), "HTTP/1.1 20"), strings.Count(requests, "POST"); got != want || fast.Requests() != 3 {
		t.Fatalf("got %d responses, %d of them from the fast path, want %d and 3", got, fast.Requests(), want)
	}
}

func TestLimitsOfTheServerEndTheConnection(t *testing.T) {
	const short = 500 * time.Millisecond
	for name, test := range map[string]struct {
		server      *http.Server
		input, want string
	}{
		"idle":        {&http.Server{IdleTimeout: short}, "", ""},
		"slow header": {&http.Server{ReadHeaderTimeout: 4 * short}, "POST /a HTTP/1.1\r\n", ""},
		"long header": {&http.Server{MaxHeaderBytes: 100}, post("/a", "A: "+strings.Repeat("a", 6000)+"\r\n", "x"), " 431 "},
	} {
		c, _ := connect(t, test.server)
		if got := c.send(warmUp+test.input, TakeOverAfter).rest(); !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestTheHookReceivesEachState(t *testing.T) {
	states := make(chan http.ConnState, 100)
	c, _ := connect(t, &http.Server{ConnState: func(_ net.Conn, s http.ConnState) { states <- s }})
	c.send(warmUp+post("/a", "", "x"), TakeOverAfter+1).Close()
	var got []http.ConnState
	for s := <-states; s != http.StateClosed; s = <-states {
		got = append(got, s)
	}
	want := []http.ConnState{http.StateIdle, http.StateActive, http.StateIdle}
	if got = got[slices.Index(got, http.StateHijacked)+1:]; !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestShutdownWaitsForResponsesUntilItsContextEnds(t *testing.T) {
	started, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	idle, fast := connect(t, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wait" || r.URL.Path == "/hang" {
			started <- struct{}{}
			if r.URL.Path == "/hang" {
				<-t.Context().Done()
			}
			<-release
		}
		describeRequest(w, r)
	})})
	idle.send(warmUp+warmUp, 2*TakeOverAfter)
	waiting := dial(t, idle.RemoteAddr().String()).send(warmUp+post("/wait", "", "x"), TakeOverAfter)
	hanging := dial(t, idle.RemoteAddr().String()).send(warmUp+post("/hang", "", "x"), TakeOverAfter)
	<-started
	<-started
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- fast.Shutdown(ctx) }()
	idle.rest()
	release <- struct{}{}
	if got := waiting.rest(); !strings.Contains(got, "200 OK") {
		t.Errorf("got %q, want a response", got)
	}
	cancel()
	if err, got := <-result, hanging.rest(); !errors.Is(err, context.Canceled) || got != "" {
		t.Errorf("got %v and the response %q, want the error of the context and no response", err, got)
	}
}

func TestARepeatedRequestNeedsNoAllocation(t *testing.T) {
	in, out := []byte(post("/a", "Content-Type: application/json\r\n", "{}")), make([]byte, 1024)
	content := make([]byte, 16)
	c, _ := connect(t, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.ReadFull(r.Body, content)
		w.WriteHeader(http.StatusNoContent)
	})})
	c.send(warmUp, TakeOverAfter)
	got := testing.AllocsPerRun(500, func() {
		c.Write(in)
		if _, err := c.Read(out); err != nil {
			t.Fatal(err)
		}
	})
	if got > 0 {
		t.Fatalf("got %v allocations, want none", got)
	}
}
