package httpapi_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/httpapi/body"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/stall"
	"mainstem/stream"
)

// 190 clients announce 1 MiB each and send nothing. Writes of other clients must succeed.
func TestAnnouncedBodiesUseLittleMemory(t *testing.T) {
	w := immediateBackend{}
	s, err := httpapi.New(httpapi.Config{}, w, w, w)
	if err != nil {
		t.Fatal(err)
	}
	serveInVirtualTime(t, body.LimitTime(s, 0), func(t *testing.T, dial func() net.Conn) {
		for range 190 {
			conn := dial()
			defer conn.Close()
			fmt.Fprint(conn, "POST /v1/stream/s HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nContent-Length: 1048576\r\n\r\n")
		}
		synctest.Wait()
		if used := metricOf(t, s, "mainstem_in_flight_bytes"); used == 0 || used > 190*32<<10 {
			t.Fatalf("%d bytes are in use", used)
		}
		do(s, "POST", "/v1/stream/s", "x", "Content-Type", "text/plain").want(t, 204)
		do(s, "POST", "/v1/stream/s", strings.Repeat("x", 8<<20), "Content-Type", "text/plain").want(t, 204)
	})
}

func metricOf(t *testing.T, s *httpapi.Server, name string) (value int) {
	t.Helper()
	_, rest, _ := strings.Cut(s.MetricsText(), "\n"+name+" ")
	var f float64
	if _, err := fmt.Sscan(rest, &f); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return int(f)
}

// If memory is short, the request without progress for longest ends with 503, and a new one is
// served.
func TestTheSlowestSenderIsEndedToFreeMemory(t *testing.T) {
	w := immediateBackend{}
	s, err := httpapi.New(httpapi.Config{InFlightBytesMax: 1 << 20}, w, w, w)
	if err != nil {
		t.Fatal(err)
	}
	serveInVirtualTime(t, body.LimitTime(s, 0), func(t *testing.T, dial func() net.Conn) {
		begin := func() (net.Conn, *bufio.Reader) { // uses 130 kB
			conn := dial()
			fmt.Fprint(conn, "POST /v1/stream/s HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nContent-Length: 122000\r\n\r\n")
			if _, err := conn.Write(make([]byte, 70_000)); err != nil {
				t.Fatal(err)
			}
			return conn, bufio.NewReader(conn)
		}
		first, firstAnswer := begin()
		defer first.Close()
		time.Sleep(2 * time.Second)
		second, secondAnswer := begin()
		defer second.Close()
		time.Sleep(100 * time.Millisecond)
		for range 4 {
			conn, _ := begin()
			defer conn.Close()
		}
		time.Sleep(time.Second / 2)
		if _, err := first.Write(make([]byte, 20_000)); err != nil { // Now the second request is the slowest.
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		do(s, "POST", "/v1/stream/s", strings.Repeat("x", 300_000), "Content-Type", "text/plain").want(t, 204)
		res, err := http.ReadResponse(secondAnswer, nil)
		if err != nil || res.StatusCode != 503 || res.Header.Get("Retry-After") == "" || !res.Close {
			t.Fatalf("got %v, %v", res, err)
		}
		go first.Write(make([]byte, 32_000)) //nolint:errcheck // The response shows whether the bytes arrived.
		if res, err := http.ReadResponse(firstAnswer, nil); err != nil || res.StatusCode != 204 {
			t.Fatalf("got %v, %v", res, err)
		}
	})
}

// This is also true if none of its requests can be ended.
func TestOneClientCannotUseAllMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := blockedConsensus{came: make(chan struct{}, 100), free: make(chan struct{})}
		s, err := httpapi.New(httpapi.Config{InFlightBytesMax: 1 << 20}, log, log, log)
		if err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		post := func(addr string) {
			r := request("POST", "/v1/stream/s", strings.Repeat("x", 92<<10), "Content-Type", "text/plain")
			r.RemoteAddr = addr
			all.Go(func() { doRequest(s, r).want(t, 204) })
			synctest.Wait()
		}
		for port := range 40 {
			post(fmt.Sprintf("192.0.2.1:%d", port+1))
		}
		if len(log.came) != 7 { // There is memory for 10.
			t.Errorf("one client has %d requests in flight", len(log.came))
		}
		if post("192.0.2.2:1"); len(log.came) != 8 {
			t.Error("another client waits")
		}
		close(log.free)
		all.Wait()
		wantMetric(t, s, "mainstem_in_flight_bytes 0")
	})
}

// leftSocket is the connection of a client that has given up.
type leftSocket struct{}

func (leftSocket) Acked() uint64 { return 0 }
func (leftSocket) HasLeft() bool { return true }

func TestABodyWhoseClientHasLeftDuringItsWaitIsNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := blockedConsensus{came: make(chan struct{}, 3), free: make(chan struct{})}
		s, err := httpapi.New(httpapi.Config{InFlightBytesMax: 1 << 20}, log, log, log)
		if err != nil {
			t.Fatal(err)
		}
		post := func() *http.Request {
			return request("POST", "/v1/stream/s", strings.Repeat("x", 600<<10), "Content-Type", "text/plain")
		}
		var all sync.WaitGroup
		all.Go(func() { doRequest(s, post()).want(t, 204) })
		synctest.Wait()
		all.Go(func() {
			doRequest(s, post().WithContext(stall.WithSocket(t.Context(), leftSocket{}))).want(t, problem.Cancelled.Status)
		})
		time.Sleep(time.Second)
		close(log.free)
		all.Wait()
		if len(log.came) != 1 {
			t.Fatalf("got %d appends, want 1", len(log.came))
		}
	})
}

// copyingBackend returns a copy of its chunk to each reader.
type copyingBackend struct{ immediateBackend }

func (b copyingBackend) ReadWithin(stream.Name, stream.From, int, stream.Memory) (stream.Chunk, error) {
	b.chunk.Body = [][]byte{bytes.Join(b.chunk.Body, nil)}
	return b.chunk, nil
}

func TestTheSlowestReaderIsEndedToFreeMemory(t *testing.T) {
	for name, query := range map[string]string{"read": "offset=-1", "SSE": "offset=-1&live=sse"} {
		t.Run(name, func(t *testing.T) {
			const size = 1 << 20
			data := []byte(strings.Repeat("x", size))
			r := copyingBackend{immediateBackend{stream.Chunk{Info: stream.Info{ContentType: "text/plain", Closed: true},
				Body: [][]byte{data}}}}
			s, err := httpapi.New(httpapi.Config{OutgoingBytesMax: 3*size + size/2}, r, r, r)
			if err != nil {
				t.Fatal(err)
			}
			serveInVirtualTime(t, s, func(t *testing.T, dial func() net.Conn) {
				send := func() *bufio.Reader {
					conn := dial()
					t.Cleanup(func() { conn.Close() })
					fmt.Fprintf(conn, "GET /v1/stream/s?%s HTTP/1.1\r\nHost: x\r\n\r\n", query)
					return bufio.NewReader(conn)
				}
				readsAll := func(from *bufio.Reader) bool {
					res, err := http.ReadResponse(from, nil)
					if err != nil {
						return false
					}
					text, _ := io.ReadAll(res.Body)
					return res.StatusCode == 200 && strings.Count(string(text), "x") >= size
				}
				var slow []*bufio.Reader
				for range 3 {
					slow = append(slow, send())
					time.Sleep(2 * time.Second)
				}
				if !readsAll(send()) {
					t.Fatal("a new reader did not get all data")
				}
				for i, reader := range slow {
					if got := readsAll(reader); got != (i > 0) {
						t.Errorf("slow reader %d got all data: %v", i, got)
					}
				}
				synctest.Wait() // A handler releases its memory after the client has the last byte.
				wantMetric(t, s, `mainstem_slow_readers_disconnected_total{reason="backlog"} 1`)
				wantMetric(t, s, "mainstem_outgoing_bytes 0")
			})
		})
	}
}

// fullConn is a connection that accepts nothing before open is set. Then it accepts one event and
// the beginning of the next one.
type fullConn struct {
	open, closed atomic.Bool
	notify       func()
	events       int
}

func (l *fullConn) Write(b []byte) (int, error) {
	if !l.open.Load() {
		return 0, nil
	}
	switch l.events++; l.events {
	case 1:
		return len(b), nil
	case 2:
		return 10, nil
	}
	return 0, nil
}
func (l *fullConn) Closed() bool  { return false }
func (c *fullConn) ResetOnClose() {}

func (l *fullConn) Close() error { l.closed.Store(true); return nil }

func TestTheSlowestAsyncConnIsEndedToFreeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		var conns []*fullConn
		n.asyncConns = func(_ http.ResponseWriter, notify func()) (httpapi.AsyncConn, error) {
			conns = append(conns, &fullConn{notify: notify})
			return conns[len(conns)-1], nil
		}
		n.apply(true, stream.Create{Name: "s", ContentType: text})
		s := n.serve(httpapi.Config{OutgoingBytesMax: 1000})
		for range 2 {
			_, leave := start(s, http.MethodGet, "/v1/stream/s?offset=now&live=sse")
			defer leave()
			synctest.Wait()
		}
		for range 3 { // The first event is shared. The others form one separate event for each reader.
			n.apply(true, appendTo("s", text, strings.Repeat("x", 200)))
			synctest.Wait()
		}
		for _, l := range conns {
			l.open.Store(true)
			l.notify()
			synctest.Wait()
			time.Sleep(2 * time.Second)
		}
		if !conns[0].closed.Load() || conns[1].closed.Load() {
			t.Fatalf("closed: %v, %v", conns[0].closed.Load(), conns[1].closed.Load())
		}
		wantMetric(t, s, `mainstem_slow_readers_disconnected_total{reason="backlog"} 1`)
		s.Drain(0)
		_ = s.Close(t.Context())
	})
}

// allocatedBy returns the bytes that the process allocates during f.
func allocatedBy(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// A read that exceeds the limit ends before it copies or encodes the data.
func TestAReadClaimsMemoryBeforeItAllocates(t *testing.T) {
	const limit = 200_000
	large := strings.Repeat("x", 4*limit)
	const event = `{"headers":{"control":""}}`
	for name, test := range map[string]struct {
		contentType stream.ContentType
		data, query string
		archived    bool
		status      int
	}{
		"catch-up":      {text, large, "", false, 503},
		"long-poll":     {text, large, "&live=long-poll", false, 503},
		"SSE":           {text, large, "&live=sse", false, 200},
		"lines of SSE":  {text, strings.Repeat("\n", limit/2), "&live=sse", false, 200},
		"archived":      {text, large, "", true, 503},
		"archived SSE":  {text, large, "&live=sse", true, 200},
		"state offsets": {jsonType, "[" + strings.Repeat(event+",", limit*3/4/len(event)) + event + "]", "", false, 503},
	} {
		t.Run(name, func(t *testing.T) {
			n, store := newNode(t), &textTier{data: test.data}
			if tail := n.apply(true, create("s", test.contentType, test.data)); test.archived {
				store.archive(n, tail)
			}
			s := n.serve(httpapi.Config{OutgoingBytesMax: limit, ChunkBytes: 1000, StateOffsets: true, Tier: store})
			var a *response
			read := func() { a = do(s, http.MethodGet, "/v1/stream/s?offset=-1"+test.query, "") }
			// The database can flush meanwhile. With the race detector, some of its iterators copy each value.
			got := allocatedBy(read)
			for range 9 {
				got = min(got, allocatedBy(read))
			}
			if a.want(t, test.status); got > 3*limit/2 || len(a.text()) > 1000 {
				t.Fatalf("the read allocated %d bytes and sent %d", got, len(a.text()))
			}
			wantMetric(t, s, "mainstem_outgoing_bytes 0")
		})
	}
}

// This includes the data that a live reader receives after it has waited.
func TestLiveReadersClaimMemoryForNewData(t *testing.T) {
	withAllEventWriters(t, func(t *testing.T, newNode newNodeFunc) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			n.apply(true, create("s", text, ""))
			s := n.serve(httpapi.Config{OutgoingBytesMax: 100_000})
			poll, leavePoll := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=long-poll")
			defer leavePoll()
			events, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
			defer leave()
			synctest.Wait()
			n.apply(true, appendTo("s", text, largeText))
			synctest.Wait()
			poll.want(t, 503)
			if !events.ended() || len(events.text()) > 1000 {
				t.Fatalf("the SSE reader has %d bytes; ended: %v", len(events.text()), events.ended())
			}
			wantMetric(t, s, "mainstem_outgoing_bytes 0")
		})
	})
}

// Data from a cache counts once, however many stalled readers hold it. Their time is limited.
func TestStalledReadersCountForTheLimit(t *testing.T) {
	const size = 300_000
	for name, test := range map[string]struct {
		target string
		copies int // that 10 readers hold
	}{
		"cached chunk":  {"/v1/stream/s?offset=-1", 1},
		"shared events": {"/v1/stream/s?offset=-1&live=sse", 1},
		"listing":       {"/v1/streams?limit=1000", 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				last := create("s", text, strings.Repeat("x", size))
				last.Closed = true
				n.apply(true, last)
				for i := range size / 1000 {
					n.apply(true, create(stream.Name(fmt.Sprintf("%0900d", i)), text, ""))
				}
				s := n.serve(httpapi.Config{})
				for range 2 { // fills the cache
					do(s, http.MethodGet, test.target, "").want(t, 200)
				}
				for range 10 {
					go s.ServeHTTP(newStalledResponse(), request(http.MethodGet, test.target, ""))
				}
				synctest.Wait()
				if got, want := metricOf(t, s, "mainstem_outgoing_bytes"), test.copies*size; got < want || got >= 2*want {
					t.Errorf("%d bytes count, want about %d", got, want)
				}
				time.Sleep(time.Minute)
				wantMetric(t, s, `mainstem_slow_readers_disconnected_total{reason="deadline"} 10`)
				wantMetric(t, s, "mainstem_outgoing_bytes 0")
			})
		})
	}
}

// stalledResponse is a client that receives nothing. A long write fails when the deadline is in the past.
type stalledResponse struct {
	*response
	expired chan struct{}
}

func newStalledResponse() *stalledResponse {
	return &stalledResponse{newResponse(), make(chan struct{})}
}

func (s *stalledResponse) SetWriteDeadline(at time.Time) error {
	if !at.IsZero() && at.Before(time.Now()) {
		close(s.expired)
	}
	return nil
}

func (s *stalledResponse) Write(b []byte) (int, error) {
	if len(b) < 1000 {
		return len(b), nil
	}
	<-s.expired
	return 0, os.ErrDeadlineExceeded
}
