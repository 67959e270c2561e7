package httpapi_test

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// With HTTP/2, only the stream of the slow reader ends. The connection stays open for other
// requests.
func TestSlowReadersAreDisconnectedOverTLS(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for proto, http2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		t.Run(proto, func(t *testing.T) {
			n := newNode(t)
			n.apply(true, create("s", text, strings.Repeat("x", 32<<20))) // more than the buffers of the network
			s := n.serve(httpapi.Config{SlowReaderTimeout: 100 * time.Millisecond, ChunkBytes: 64 << 20})
			server := httptest.NewUnstartedServer(s)
			server.EnableHTTP2 = http2
			server.StartTLS()
			defer server.Close()
			client := server.Client()
			slow, err := client.Get(server.URL + "/v1/stream/s?offset=-1&live=sse")
			if err != nil {
				t.Fatal(err)
			}
			defer slow.Body.Close()
			if slow.Proto != proto {
				t.Fatalf("got %s, want %s", slow.Proto, proto)
			}
			const cut = `mainstem_slow_readers_disconnected_total{reason="deadline"} 1`
			for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
				if strings.Contains(s.MetricsText(), cut) {
					break
				}
				if time.Now().After(end) {
					t.Fatal("a reader that receives nothing is not disconnected")
				}
			}
			reused := false
			trace := httptrace.WithClientTrace(t.Context(),
				&httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { reused = i.Reused }})
			r, err := http.NewRequestWithContext(trace, http.MethodHead, server.URL+"/v1/stream/s", nil)
			if err != nil {
				t.Fatal(err)
			}
			quick, err := client.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer quick.Body.Close()
			if reused != http2 {
				t.Errorf("the connection was reused: %v, want %v", reused, http2)
			}
			if quick.StatusCode != http.StatusOK {
				t.Fatalf("got %s after another reader was disconnected", quick.Status)
			}
		})
	}
}

// A reader gets 1 MiB at 2 KiB per second, and a reader that stops is disconnected.
func TestOnlyReadersWithoutProgressAreDisconnected(t *testing.T) {
	const size = 1 << 20
	for _, query := range []string{"offset=-1", "offset=-1&live=long-poll", "offset=-1&live=sse"} {
		t.Run(query, func(t *testing.T) {
			b := copyingBackend{immediateBackend{stream.Chunk{Info: stream.Info{ContentType: "text/plain", Closed: true},
				Body: [][]byte{bytes.Repeat([]byte("#"), size)}}}}
			s, err := httpapi.New(httpapi.Config{}, b, b, b)
			if err != nil {
				t.Fatal(err)
			}
			serveInVirtualTime(t, s, func(t *testing.T, dial func() net.Conn) {
				slow, stopped := dial(), dial()
				for _, conn := range []net.Conn{slow, stopped} {
					defer conn.Close()
					fmt.Fprintf(conn, "GET /v1/stream/s?%s HTTP/1.1\r\nHost: x\r\n\r\n", query)
				}
				buffer := make([]byte, 2<<10)
				for got := 0; got < size; time.Sleep(time.Second) {
					n, err := slow.Read(buffer)
					if got += bytes.Count(buffer[:n], []byte("#")); err != nil {
						t.Fatalf("got %v after %d bytes", err, got)
					}
				}
				wantMetric(t, s, `mainstem_slow_readers_disconnected_total{reason="deadline"} 1`)
			})
		})
	}
}

// tricklingConn accepts 2 KiB in each second.
type tricklingConn struct {
	fullConn
	nextAt   time.Time
	received atomic.Int64
}

func (c *tricklingConn) Write(b []byte) (int, error) {
	if time.Now().Before(c.nextAt) {
		return 0, nil
	}
	c.nextAt = time.Now().Add(time.Second)
	n := min(len(b), 2<<10)
	c.received.Add(int64(n))
	return n, nil
}

func TestTheFanOutKeepsAReaderThatMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		n, conn := newNode(t), new(tricklingConn)
		n.asyncConns = func(http.ResponseWriter, func()) (httpapi.AsyncConn, error) { return conn, nil }
		n.apply(true, stream.Create{Name: "s", ContentType: text})
		s := n.serve(httpapi.Config{})
		_, leave := start(s, http.MethodGet, "/v1/stream/s?offset=now&live=sse")
		defer leave()
		synctest.Wait()
		n.apply(true, appendTo("s", text, strings.Repeat("x", size)))
		time.Sleep(time.Hour)
		if got := conn.received.Load(); got < size {
			t.Fatalf("got %d bytes, want an event with %d", got, size)
		}
	})
}
