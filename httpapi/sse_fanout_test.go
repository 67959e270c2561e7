package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

// Only HTTP/1.1 connections are taken, and only these have the header Connection: close.
func TestConnectionsTakenFromNetHTTPAreNotReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAsyncNode(t, 1<<30)
		n.apply(true, create("s", text, "x"))
		s := n.serve(httpapi.Config{})
		for proto, want := range map[string]string{"HTTP/1.1": "close", "HTTP/1.0": "", "HTTP/2.0": ""} {
			ctx, leave := context.WithCancel(context.Background())
			r := request(http.MethodGet, "/v1/stream/s?offset=-1&live=sse", "").WithContext(ctx)
			r.ProtoMajor, r.ProtoMinor, _ = http.ParseHTTPVersion(proto)
			a := newResponse()
			a.client = ctx
			go s.ServeHTTP(a, r)
			synctest.Wait()
			a.want(t, 200, "Connection", want)
			if async := a.conn != nil; async != (want == "close") {
				t.Errorf("%s: taken from net/http: %v", proto, async)
			}
			leave()
		}
	})
}

func TestSSEWorksIfTakeOverFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.asyncConns = func(http.ResponseWriter, func()) (httpapi.AsyncConn, error) { return nil, errNoTakeOver }
		n.apply(true, create("s", text, "x"))
		s := n.serve(httpapi.Config{})
		a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		defer leave()
		synctest.Wait()
		n.apply(true, appendTo("s", text, "y"))
		synctest.Wait()
		if data, _ := parseSSE(t, a.text()); strings.Join(data, "") != "xy" {
			t.Fatalf("got %q", data)
		}
		if err := s.Close(context.Background()); err != nil {
			t.Fatalf("close: %v", err)
		}
	})
}

// Connections end regularly when the server drains. Blocked ones are closed when the context ends.
func TestCloseWaitsForAsyncConnections(t *testing.T) {
	for name, blocked := range map[string]bool{"ending": false, "blocked": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newAsyncNode(t, 1<<30)
				n.apply(true, create("s", text, "x"))
				s := n.serve(httpapi.Config{})
				a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
				defer leave()
				synctest.Wait()
				if blocked {
					a.mu.Lock()
					a.conn.space, a.conn.bytesMax = 5, 0 // The client accepts only a part of the next event.
					a.mu.Unlock()
					n.apply(true, appendTo("s", text, "y"))
					synctest.Wait()
				}
				s.Drain(0)
				begin := time.Now()
				ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
				defer cancel()
				err := s.Close(ctx)
				took := time.Since(begin)
				synctest.Wait()
				if !a.ended() {
					t.Fatal("the connection did not end")
				}
				if blocked != (err != nil) || blocked != (took >= 5*time.Second) || blocked == a.conn.complete {
					t.Fatalf("got %v after %v, closed without a reset: %v", err, took, a.conn.complete)
				}
				if err := s.Close(context.Background()); err != nil {
					t.Fatalf("close again: %v", err)
				}
			})
		})
	}
}

// The slow reader is disconnected after SlowReaderTimeout.
func TestASlowReaderDoesNotDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAsyncNode(t, 1<<30)
		n.apply(true, stream.Create{Name: "s", ContentType: text})
		s := n.serve(httpapi.Config{})
		slow, leaveSlow := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		defer leaveSlow()
		quick, leaveQuick := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		defer leaveQuick()
		synctest.Wait()
		slow.mu.Lock()
		slow.blocked = true
		slow.mu.Unlock()
		for i := range 29 {
			n.apply(true, appendTo("s", text, fmt.Sprint(i, ";")))
			synctest.Wait()
			if data, _ := parseSSE(t, quick.text()); len(data) != i+1 {
				t.Fatalf("got %d events, want %d", len(data), i+1)
			}
			time.Sleep(time.Second)
		}
		if slow.ended() {
			t.Fatal("disconnected too early")
		}
		time.Sleep(time.Second + 1)
		synctest.Wait()
		if !slow.ended() || quick.ended() {
			t.Fatalf("slow ended: %v, quick ended: %v", slow.ended(), quick.ended())
		}
		wantMetric(t, s, `mainstem_slow_readers_disconnected_total{reason="deadline"} 1`)
	})
}

// Unsent events that a reader does not share are counted. If there is not enough memory, the
// connection ends.
func TestTheUnsentDataOfSlowReadersIsLimited(t *testing.T) {
	for room, cut := range map[int64]int{1 << 20: 0, 450: 1} {
		synctest.Test(t, func(t *testing.T) {
			n := newAsyncNode(t, 97)
			n.apply(true, stream.Create{Name: "s", ContentType: text})
			s := n.serve(httpapi.Config{OutgoingBytesMax: room})
			a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=now&live=sse")
			defer leave()
			synctest.Wait()
			a.mu.Lock()
			a.blocked = true
			a.mu.Unlock()
			for range 3 {
				n.apply(true, appendTo("s", text, strings.Repeat("x", 200)))
				synctest.Wait() // The first event is shared and not counted.
			}
			a.mu.Lock()
			a.blocked = false
			a.mu.Unlock()
			a.conn.notify()
			synctest.Wait()
			if got := strings.Count(a.text(), strings.Repeat("x", 200)); a.ended() != (cut == 1) || got != 3-2*cut {
				t.Fatalf("with a limit of %d: ended: %v, after %d events", room, a.ended(), got)
			}
			wantMetric(t, s, fmt.Sprintf(`mainstem_slow_readers_disconnected_total{reason="backlog"} %d`, cut))
			wantMetric(t, s, "mainstem_outgoing_bytes 0")
		})
	}
}

func TestASlowReaderThatRecoversGetsAllData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAsyncNode(t, 1<<30)
		n.apply(true, stream.Create{Name: "s", ContentType: text})
		s := n.serve(httpapi.Config{ChunkBytes: 50})
		a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		defer leave()
		synctest.Wait()
		var want strings.Builder
		for range 10 {
			a.mu.Lock()
			a.blocked = true
			a.mu.Unlock()
			for i := range 30 {
				fmt.Fprint(&want, i, ",")
				n.apply(true, appendTo("s", text, fmt.Sprint(i, ",")))
			}
			synctest.Wait()
			a.mu.Lock()
			a.blocked = false
			a.mu.Unlock()
			a.conn.notify()
			synctest.Wait()
			data, _ := parseSSE(t, a.text())
			if got := strings.Join(data, ""); got != want.String() {
				t.Fatalf("got %q, want %q", got, want.String())
			}
		}
	})
}

// Readers connect and disconnect while all streams grow. Each reader must receive each append
// exactly once.
func TestManyReadersOfManyStreams(t *testing.T) {
	const streams, readers, rounds = 7, 140, 60
	synctest.Test(t, func(t *testing.T) {
		n := newAsyncNode(t, 301)
		for i := range streams {
			n.apply(true, stream.Create{Name: stream.Name(fmt.Sprint(i)), ContentType: text})
		}
		s := n.serve(httpapi.Config{})
		type reader struct {
			*response
			leave  func()
			stream int
			begin  int // round of the connection
		}
		var all []reader
		for round := range rounds {
			for i := range streams {
				n.apply(true, appendTo(stream.Name(fmt.Sprint(i)), text, fmt.Sprint(round, ";")))
			}
			if round%20 == 0 {
				for i := range readers {
					a, leave := start(s, http.MethodGet, fmt.Sprintf("/v1/stream/%d?offset=now&live=sse", i%streams))
					all = append(all, reader{a, leave, i % streams, round})
				}
				synctest.Wait()
			}
			if round%3 == 0 {
				all[round].leave()
			}
			time.Sleep(10 * time.Millisecond)
		}
		synctest.Wait()
		for i, r := range all {
			data, _ := parseSSE(t, r.text())
			got := strings.Join(data, "")
			var want strings.Builder
			for round := r.begin + 1; round < rounds; round++ {
				fmt.Fprint(&want, round, ";")
			}
			left := i%3 == 0 && i < rounds
			if left != r.ended() {
				t.Fatalf("reader %d ended: %v", i, r.ended())
			}
			if !left && got != want.String() || !strings.HasPrefix(want.String(), got) {
				t.Fatalf("reader %d: got %q, want %q", i, got, want.String())
			}
			r.leave()
		}
		synctest.Wait()
		m := s.MetricsText()
		for _, line := range []string{
			`mainstem_live_readers{mode="sse"} 0`,
			fmt.Sprintf(`mainstem_http_requests_total{code="200",operation="sse"} %d`, len(all)),
		} {
			if !strings.Contains(m, line) {
				t.Errorf("the metrics do not contain %s", line)
			}
		}
		if err := s.Close(context.Background()); err != nil {
			t.Fatal(err)
		}
	})
}

// beforeReadsOf calls f before each read of a stream.
func (n *testNode) beforeReadsOf(name stream.Name, f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.beforeRead = map[stream.Name]func(){name: f}
}

func TestASlowReadDoesNotDelayOtherStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAsyncNode(t, 1<<30)
		n.apply(true, stream.Create{Name: "slow", ContentType: text}, stream.Create{Name: "s", ContentType: text})
		s := n.serve(httpapi.Config{})
		var all []*response
		for _, name := range []string{"slow", "slow", "s", "s"} {
			a, leave := start(s, http.MethodGet, "/v1/stream/"+name+"?offset=-1&live=sse")
			defer leave()
			all = append(all, a)
		}
		synctest.Wait()
		disk := make(chan struct{})
		n.beforeReadsOf("slow", func() { <-disk })
		n.apply(true, appendTo("slow", text, "late"))
		synctest.Wait()
		n.apply(true, appendTo("s", text, "now"))
		synctest.Wait()
		for i, a := range all {
			if data, _ := parseSSE(t, a.text()); len(data) != i/2 {
				t.Errorf("reader %d has %q", i, data)
			}
		}
		close(disk)
		synctest.Wait()
		if data, _ := parseSSE(t, all[0].text()); len(data) != 1 {
			t.Errorf("the reader of the slow stream has %q", data)
		}
	})
}

func TestAPanicEndsOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAsyncNode(t, 1<<30)
		n.apply(true, stream.Create{Name: "bad", ContentType: text}, stream.Create{Name: "s", ContentType: text})
		s := n.serve(httpapi.Config{})
		bad, leaveBad := start(s, http.MethodGet, "/v1/stream/bad?offset=-1&live=sse")
		defer leaveBad()
		good, leaveGood := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		defer leaveGood()
		synctest.Wait()
		n.beforeReadsOf("bad", func() { panic("a bug") })
		n.apply(true, appendTo("bad", text, "x"), appendTo("s", text, "y"))
		synctest.Wait()
		if data, _ := parseSSE(t, good.text()); len(data) != 1 || good.ended() {
			t.Fatalf("the other connection has %q", data)
		}
		if !bad.ended() || !bad.conn.complete || strings.Contains(bad.text(), "streamClosed") {
			t.Fatal("the connection with the panic did not end between events, or reported the end of the stream")
		}
	})
}
