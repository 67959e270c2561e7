package httpapi_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi/body"
	"mainstem/internal/pipenet"
)

// pipeConn is a pipe with the address of a client.
type pipeConn struct {
	net.Conn
	addr net.Addr
}

func (p pipeConn) RemoteAddr() net.Addr { return p.addr }

// serveInVirtualTime serves h and runs f with virtual time. Each call of dial connects from another
// address.
func serveInVirtualTime(t *testing.T, h http.Handler, f func(t *testing.T, dial func() net.Conn)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := pipenet.Listen()
		server := &http.Server{Handler: h, ErrorLog: log.New(io.Discard, "", 0)}
		go server.Serve(p)            //nolint:errcheck // It returns when the test closes the server.
		defer time.Sleep(time.Second) // net/http waits before it closes some connections
		defer server.Close()
		clients := 0
		f(t, func() net.Conn {
			client, conn := net.Pipe()
			clients++
			p.Offer(pipeConn{conn, &net.TCPAddr{IP: net.IPv4(198, 51, 100, byte(clients)), Port: 1}})
			return client
		})
	})
}

// countBody responds with the length of the body, or with 408 if the body does not arrive in time.
func countBody(w http.ResponseWriter, r *http.Request) {
	n, err := io.Copy(io.Discard, r.Body)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		w.WriteHeader(http.StatusRequestTimeout)
	}
	fmt.Fprint(w, n)
}

func TestBodiesMustArriveAtAMinimumRate(t *testing.T) {
	for name, c := range map[string]struct {
		length int           // of the body
		piece  int           // bytes per write
		pause  time.Duration // before each write
		status int
		within time.Duration
	}{
		"slow but steady":    {length: 600 << 10, piece: 2 << 10, pause: time.Second, status: 200, within: 301 * time.Second},
		"very slow":          {length: 60 << 10, piece: 200, pause: time.Second, status: 200, within: 308 * time.Second},
		"pauses":             {length: 60 << 10, piece: 20 << 10, pause: 15 * time.Second, status: 200, within: 46 * time.Second},
		"never":              {length: 10, status: 408, within: 20 * time.Second},
		"one byte at times":  {length: 1000, piece: 1, pause: 3 * time.Second, status: 408, within: 21 * time.Second},
		"fast, then nothing": {length: 10 << 20, piece: 1 << 20, pause: time.Hour, status: 408, within: 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			serveInVirtualTime(t, body.LimitTime(http.HandlerFunc(countBody), 0), func(t *testing.T, dial func() net.Conn) {
				conn, begin := dial(), time.Now()
				var sending sync.WaitGroup
				defer sending.Wait()
				defer conn.Close()
				sending.Go(func() {
					fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", c.length)
					for sent := 0; c.piece > 0 && sent < c.length; sent += c.piece {
						time.Sleep(c.pause)
						if _, err := conn.Write(make([]byte, c.piece)); err != nil {
							return // The server has closed the connection.
						}
					}
				})
				res, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil {
					t.Fatal(err)
				}
				if took := time.Since(begin); res.StatusCode != c.status || took > c.within+time.Second {
					t.Fatalf("got %s after %s, want %d within %s", res.Status, took, c.status, c.within)
				}
			})
		})
	}
}

func TestOneLargeChunkOfABodyMayArriveSlowly(t *testing.T) {
	serveInVirtualTime(t, body.LimitTime(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadFull(r.Body, make([]byte, 200<<10)); err != nil {
			t.Error(err)
		}
	}), 0), func(t *testing.T, dial func() net.Conn) {
		conn := dial()
		defer conn.Close()
		fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n", 200<<10)
		for range 100 {
			time.Sleep(time.Second)
			if _, err := conn.Write(make([]byte, 2<<10)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// The server does not wait for a body that the handler has not read.
func TestConnectionsWithAnUnreadBodyAreClosed(t *testing.T) {
	rejects := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	for name, c := range map[string]struct {
		body string // of 5 bytes
		kept bool
	}{
		"arrived": {"12345", true},
		"partial": {"123", false},
		"missing": {"", false},
	} {
		t.Run(name, func(t *testing.T) {
			serveInVirtualTime(t, body.LimitTime(rejects, 0), func(t *testing.T, dial func() net.Conn) {
				conn, begin := dial(), time.Now()
				defer conn.Close()
				go fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\n%s", c.body)
				responses := bufio.NewReader(conn)
				res, err := http.ReadResponse(responses, nil)
				if err != nil || res.StatusCode != http.StatusForbidden || res.Close == c.kept {
					t.Fatalf("got %v, %v; the connection must stay open: %v", res, err, c.kept)
				}
				if !c.kept {
					if _, err := responses.ReadByte(); err != io.EOF {
						t.Fatalf("got %v, want the end of the connection", err)
					}
				}
				if took := time.Since(begin); took > 2*time.Second {
					t.Fatalf("took %s", took)
				}
			})
		})
	}
}

// The handler runs only if the whole body has arrived. OnUnread reports the wait.
func TestReadsWaitOneSecondForTheirBody(t *testing.T) {
	for name, pause := range map[string]time.Duration{"never": time.Hour, "byte by byte": 300 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			var waits []bool
			limited := body.LimitTime(http.HandlerFunc(countBody), 0)
			watched := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				limited.ServeHTTP(w, r.WithContext(body.OnUnread(r.Context(), func(w bool) { waits = append(waits, w) })))
			})
			serveInVirtualTime(t, watched, func(t *testing.T, dial func() net.Conn) {
				conn, begin := dial(), time.Now()
				var sending sync.WaitGroup
				defer sending.Wait()
				defer conn.Close()
				sending.Go(func() {
					_, err := fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n")
					for err == nil {
						time.Sleep(pause)
						_, err = conn.Write([]byte("x"))
					}
				})
				response, err := io.ReadAll(conn)
				if took := time.Since(begin); len(response) > 0 || err != nil || took > 2*time.Second || !slices.Equal(waits, []bool{true}) {
					t.Fatalf("got %q, %v after %s; waits: %v", response, err, took, waits)
				}
			})
		})
	}
}

func TestTheBodyTimeoutDoesNotEndLongRequests(t *testing.T) {
	wait := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(time.Hour):
			fmt.Fprint(w, "done")
		case <-r.Context().Done():
			fmt.Fprint(w, "cancelled")
		}
	})
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		serveInVirtualTime(t, body.LimitTime(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				_, _ = io.Copy(io.Discard, r.Body)
			}
			wait(w, r)
		}), 0), func(t *testing.T, dial func() net.Conn) {
			conn := dial()
			defer conn.Close()
			go fmt.Fprintf(conn, "%s / HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhello", method)
			res, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			if body, err := io.ReadAll(res.Body); string(body) != "done" || err != nil {
				t.Fatalf("%s: got %q, %v", method, body, err)
			}
		})
	}
}

func TestHTTP2BodiesHaveADeadline(t *testing.T) {
	server := httptest.NewUnstartedServer(body.LimitTime(http.HandlerFunc(countBody), 50*time.Millisecond))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	body, sender := io.Pipe()
	defer sender.Close()
	res, err := server.Client().Post(server.URL, "text/plain", body)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.ProtoMajor != 2 || res.StatusCode != http.StatusRequestTimeout {
		t.Fatalf("got %s %s", res.Proto, res.Status)
	}
	res, err = server.Client().Post(server.URL, "text/plain", strings.NewReader("hello"))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if text, err := io.ReadAll(res.Body); string(text) != "5" || err != nil {
		t.Fatalf("got %q, %v", text, err)
	}
}
