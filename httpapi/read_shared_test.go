package httpapi_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

func ticketFrom(t *testing.T, s http.Handler, target string, headers ...string) string {
	t.Helper()
	r := do(s, "GET", target+"&ticket=new", "", headers...)
	r.want(t, 200, "Cache-Control", "no-store")
	return r.header.Get("Stream-Ticket")
}

// streamPart returns a part that reads a stream from its start.
func streamPart(t *testing.T, s http.Handler, name string, headers ...string) part {
	t.Helper()
	return part{"stream": name, "offset": "-1", "ticket": ticketFrom(t, s, base+name+"?offset=-1", headers...)}
}

func folderPart(t *testing.T, s http.Handler, prefix string, headers ...string) part {
	t.Helper()
	return part{"prefix": prefix, "ticket": ticketFrom(t, s, "/v1/streams?prefix="+prefix, headers...)}
}

// sharedRead is a running POST of /v1/reads.
type sharedRead struct {
	*response
	parts int
	leave func()
}

func startSharedRead(t *testing.T, s http.Handler, parts []part, headers ...string) sharedRead {
	body, _ := json.Marshal(parts)
	ctx, cancel := context.WithCancel(t.Context())
	r := sharedRead{newResponse(), len(parts), cancel}
	go func() {
		s.ServeHTTP(r.response, request("POST", "/v1/reads", string(body), headers...).WithContext(ctx))
		r.mu.Lock()
		defer r.mu.Unlock()
		r.done = true
	}()
	return r
}

// results returns for each part its data, the types of its folder events, and its end.
func (r sharedRead) results() []string {
	synctest.Wait()
	words, current := make([][]string, r.parts), -1
	for _, e := range parseEvents(r.text()) {
		var data struct {
			Part, Status     int
			Reason, Encoding string
			Problem          struct{ Reason string }
		}
		json.Unmarshal([]byte(e.data), &data)
		switch e.kind {
		case "control":
		case "part":
			if current = data.Part; len(words[current]) == 0 && data.Encoding != "" {
				words[current] = []string{data.Encoding}
			}
		case "end":
			words[data.Part] = append(words[data.Part], fmt.Sprint(data.Status, ":", cmp.Or(data.Problem.Reason, data.Reason)))
		case "data":
			words[current] = append(words[current], e.data)
		default:
			words[current] = append(words[current], e.kind)
		}
	}
	results := make([]string, r.parts)
	for i := range words {
		results[i] = strings.Join(words[i], " ")
	}
	return results
}

func TestPartsOfASharedReadDoNotDisturbEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAsyncNode(t, 1<<30) // The fan-out must not take the connection for a part.
		s := n.serve(httpapi.Config{})
		for _, name := range []stream.Name{"f/open", "closed", "deleted", "missing"} {
			n.apply(true, create(name, text, "a"))
		}
		n.apply(true, create("bytes", "application/octet-stream", "a"))
		open := streamPart(t, s, "f/open")
		parts := []part{open, partWith(open, "offset", "now"), streamPart(t, s, "closed"), streamPart(t, s, "deleted"),
			streamPart(t, s, "missing"), streamPart(t, s, "bytes"), folderPart(t, s, "f/"),
			partWith(open, "offset", "wrong"), partWith(open, "offset", "tail:1"), partWith(open, "stream", "__ds/access")}
		do(s, "DELETE", base+"missing", "").want(t, 204)
		r := startSharedRead(t, s, parts, "Last-Event-ID", "ignored")
		synctest.Wait()
		do(s, "POST", base+"closed", "z", "Content-Type", "text/plain", "Stream-Closed", "true").want(t, 204)
		do(s, "DELETE", base+"deleted", "").want(t, 204)
		n.apply(true, appendTo("f/open", text, "b\n\nevent: end"))
		time.Sleep(time.Second)
		wantResults(t, r.results(), "a b\n\nevent: end", "b\n\nevent: end", "a z 200:stream_closed", "a 200:stream_gone",
			"404:STREAM_NOT_FOUND", "base64 YQ==", "listing stream", "400:INVALID_OFFSET", "400:MALFORMED", "404:RESERVED")
		r.want(t, 200, "Content-Type", "text/event-stream", "Cache-Control", "no-store, no-transform")
	})
}

func TestASharedReadEndsAllPartsWithItsReason(t *testing.T) {
	for want, end := range map[string]func(*httpapi.Server, sharedRead){
		"timeout":       func(*httpapi.Server, sharedRead) { time.Sleep(time.Minute) },
		"draining":      func(s *httpapi.Server, _ sharedRead) { s.Drain(0); time.Sleep(time.Second) },
		"client_left":   func(_ *httpapi.Server, r sharedRead) { r.leave() },
		"stream_closed": func(s *httpapi.Server, _ sharedRead) { do(s, "POST", base+"a", "", "Stream-Closed", "true") },
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			s := n.serve(httpapi.Config{})
			n.apply(true, create("a", text, "a"))
			p := streamPart(t, s, "a")
			r := startSharedRead(t, s, []part{p, p})
			wantResults(t, r.results(), "a", "a")
			end(s, r)
			wantResults(t, r.results(), "a 200:"+want, "a 200:"+want)
			if !r.ended() {
				t.Fatalf("the response continues after %s", want)
			}
		})
	}
}

func TestAFailedWriteEndsASharedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{LiveReadersMax: 3})
		n.apply(true, create("a", text, "a"), create("idle", text, "i"))
		parts := []part{streamPart(t, s, "a"), streamPart(t, s, "idle")}
		r := startSharedRead(t, s, parts)
		wantResults(t, r.results(), "a", "i")
		r.mu.Lock()
		r.blocked = true
		r.mu.Unlock()
		n.apply(true, appendTo("a", text, "b"))
		if synctest.Wait(); !r.ended() {
			t.Fatal("the response continues")
		}
		wantResults(t, startSharedRead(t, s, parts).results(), "ab", "i") // All three places are free again.
	})
}

// pausingResponse accepts no data between the setting of isStalled and the close of resumed.
type pausingResponse struct {
	*response
	isStalled atomic.Bool
	resumed   chan struct{}
}

func (r *pausingResponse) Write(b []byte) (int, error) {
	if r.isStalled.Load() {
		<-r.resumed
	}
	return r.response.Write(b)
}

func TestEndedPartsOfAStalledReadKeepNoGoroutine(t *testing.T) {
	for _, want := range []string{"403:TICKET_INVALID", "a 200:stream_gone"} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			s := n.serve(httpapi.Config{})
			n.apply(true, create("a", text, "a"))
			p, w := streamPart(t, s, "a"), &pausingResponse{response: newResponse(), resumed: make(chan struct{})}
			if strings.HasPrefix(want, "403") {
				p["ticket"] = ""
				w.isStalled.Store(true)
			}
			const count = 1000
			body, _ := json.Marshal(slices.Repeat([]part{p}, count))
			before := runtime.NumGoroutine()
			go s.ServeHTTP(w, request("POST", "/v1/reads", string(body)))
			synctest.Wait()
			w.isStalled.Store(true)
			do(s, "DELETE", base+"a", "").want(t, 204)
			synctest.Wait()
			if kept := runtime.NumGoroutine() - before; kept > count/2 {
				t.Errorf("%s: the response keeps %d goroutines", want, kept)
			}
			close(w.resumed)
			wantResults(t, sharedRead{response: w.response, parts: count}.results(), slices.Repeat([]string{want}, count)...)
		})
	}
}

func TestIdleStreamsOfASharedReadCostNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{})
		defer run(s)()
		parts, want := make([]part, 1000), make([]string, 1000)
		for i := range parts {
			n.apply(true, create(stream.Name(fmt.Sprint(i)), text, "a"))
			parts[i], want[i] = streamPart(t, s, fmt.Sprint(i)), "a"
		}
		r := startSharedRead(t, s, parts)
		wantResults(t, r.results(), want...)
		work := func() int {
			synctest.Wait()
			n.mu.Lock()
			defer n.mu.Unlock()
			return n.reads + n.waits + len(n.submitted)
		}
		before, sent := work(), r.text()
		time.Sleep(50 * time.Second)
		if got, comments := work()-before, strings.TrimPrefix(r.text(), sent); got != 0 || comments != keepAlives(2, 3) {
			t.Fatalf("got %d reads, waits and commands and the text %q, want none and five keep-alives", got, comments)
		}
		n.apply(true, appendTo("500", text, "b"))
		if got := work() - before; got != 1 {
			t.Fatalf("got %d reads after one change, want 1", got)
		}
		want[500] = "a b"
		wantResults(t, r.results(), want...)
	})
}

func TestASharedReadRenewsTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{})
		defer run(s)()
		n.apply(true, withTTL(create("read", text, "a"), 12), withTTL(create("other", text, "a"), 12))
		startSharedRead(t, s, []part{streamPart(t, s, "read")})
		time.Sleep(50 * time.Second)
		do(s, "HEAD", base+"read", "").want(t, 200)
		do(s, "HEAD", base+"other", "").want(t, 404)
	})
}

func TestAPartNeedsTheTicketOfASingleRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, other := newNode(t), newNode(t)
		s := serveSharing(n, httpapi.Config{})
		for _, n := range []*testNode{n, other} {
			n.apply(true, create("a", text, "a"), create("secret", text, "s"))
		}
		expired := streamPart(t, s, "a")
		time.Sleep(time.Minute + time.Second)
		a, folder := streamPart(t, s, "a"), folderPart(t, s, "a")
		shallow := partWith(folder, "ticket", ticketFrom(t, s, "/v1/streams?prefix=a&delimiter=/"))
		const invalid = "403:TICKET_INVALID"
		r := startSharedRead(t, serveSharing(n, httpapi.Config{}), []part{
			a, partWith(a, "stream", "%61"), folder, partWith(shallow, "delimiter", "/"), expired,
			partWith(a, "ticket", ""), partWith(a, "stream", "secret"), partWith(folder, "prefix", ""), shallow,
			partWith(a, "ticket", folder["ticket"]), partWith(folder, "ticket", a["ticket"]),
			streamPart(t, serveSharing(other, httpapi.Config{}), "a"),
		})
		wantResults(t, r.results(), "a", "a", "listing", "listing", "403:TICKET_EXPIRED",
			invalid, invalid, invalid, invalid, invalid, invalid, invalid)
		filtered := partWith(folder, "ticket", ticketFrom(t, s, "/v1/streams?prefix=a&label=state%3Drunning"))
		r = startSharedRead(t, s, []part{filtered, partWith(filtered, "label", []string{"state=running"})})
		if wantResults(t, r.results(), invalid, "listing"); !strings.Contains(r.text(), `"streams":[]`) {
			t.Fatalf("got %s, want an empty listing", r.text())
		}
		appendTicket := nextPart(t, s, "secret")["ticket"]
		wantResults(t, startSharedRead(t, s, []part{{"stream": "secret", "offset": "-1", "ticket": appendTicket}}).results(), invalid)

		for _, target := range []string{
			"GET " + base + "a?offset=-1", "HEAD " + base + "a?ticket=new", "GET " + base + "missing?ticket=new",
			"GET " + base + "a?ticket=new&before=now", "HEAD /v1/streams?ticket=new", "GET /v1/streams?ticket=new&usage=true",
			"GET /v1/streams?ticket=new&name=a", "GET /v1/streams?ticket=new&prefix=&prefix=a",
		} {
			method, path, _ := strings.Cut(target, " ")
			if got := do(s, method, path, "").header.Get("Stream-Ticket"); got != "" {
				t.Errorf("%s has returned a ticket", target)
			}
		}
	})
}

func TestEachPartHasItsOwnAccessCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, login := loginProvider(t)
		ann, bob := []string{"Authorization", login("ann")}, []string{"Authorization", login("bob")}
		n := newNode(t)
		n.apply(true, create("users/ann/1", text, "a"), create("users/bob/1", text, "b"))
		s := n.serve(httpapi.Config{Authenticator: authenticator, UserRequestsMax: 3})
		own := streamPart(t, s, "users/ann/1", ann...)
		r := startSharedRead(t, s, []part{own, streamPart(t, s, "users/bob/1", bob...)}, ann...)
		wantResults(t, r.results(), "a", "403:NOT_ALLOWED")
		// Two responses and the first part fill the share of this user.
		full := startSharedRead(t, s, []part{own}, ann...)
		time.Sleep(time.Second)
		wantResults(t, full.results(), "429:TOO_MANY_LIVE_READERS")
		r.leave()
		synctest.Wait()
		r = startSharedRead(t, s, []part{folderPart(t, s, "users/", bob...)}, ann...)
		if synctest.Wait(); !strings.Contains(r.text(), "users/ann/1") || strings.Contains(r.text(), "users/bob") {
			t.Fatalf("got %s, want only the streams of ann", r.text())
		}
	})
}

func TestAnAuthorisationServiceDecidesAboutEachPart(t *testing.T) {
	for name, want := range map[string]string{"alice/1": "a", "bob/1": "401:"} {
		synctest.Test(t, func(t *testing.T) {
			n, service := newNode(t), &fakeAuthService{}
			n.apply(true, create(stream.Name(name), text, "a"))
			p := streamPart(t, serveSharing(n, httpapi.Config{}), name)
			s := serveSharing(n, httpapi.Config{Authenticator: service.authenticator(t, "")})
			wantResults(t, startSharedRead(t, s, []part{p}, "Cookie", "session=alice").results(), want)
			wantResults(t, service.requests, "POST /v1/reads", "GET "+base+name+"?live=sse&offset=-1")
		})
	}
}

func TestPartsNeedALeaderUnlessTheyAreLocal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{})
		n.apply(true, create("a", text, "a"))
		parts := []part{streamPart(t, s, "a")}
		n.loseLeader(time.Minute)
		current, local := startSharedRead(t, s, parts), startSharedRead(t, s, parts, "Stream-Read-Consistency", "local")
		time.Sleep(10 * time.Second)
		wantResults(t, local.results(), "a")
		current.want(t, 503)
		local.want(t, 200, "Stream-Staleness", "60000")
	})
}

func TestInvalidSharedReads(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	const valid = `{"stream":"a","offset":"-1"}`
	for _, body := range []string{"", "[]", valid, "[{}]", "[null]", `[{"stream":"a","prefix":"a"}]`, `[{"prefix":"a","offset":"-1"}]`,
		`[{"stream":"a","delimiter":"/"}]`, `[{"stream":"a","other":1}]`, "[" + strings.Repeat(valid+",", 1000) + valid + "]"} {
		do(s, "POST", "/v1/reads", body).want(t, 400)
	}
	do(s, "POST", "/v1/reads", "["+valid+"]", "If-Match", "*").want(t, 400)
	do(s, "POST", "/v1/reads", "["+valid+"]", "Stream-Read-Consistency", "wrong").want(t, 400)
	do(s, "POST", "/v1/reads", "["+valid+strings.Repeat(" ", 1<<20)+"]").want(t, 413)
}

func TestAnAuthorisationServiceGetsTheCredentialInTheQueryForEachPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, service := newNode(t), &fakeAuthService{}
		n.apply(true, create("alice/1", text, "a"))
		body, _ := json.Marshal([]part{streamPart(t, serveSharing(n, httpapi.Config{}), "alice/1")})
		s := serveSharing(n, httpapi.Config{Authenticator: service.authenticator(t, "")})
		// The cookie of a page from another origin counts as it does for a GET.
		got := do(s, "POST", "/v1/reads?live=sse&token=secret&offset=now&limit=1", string(body),
			"Cookie", "session=alice", "Origin", "https://blog.example", "Sec-Fetch-Site", "cross-site")
		got.want(t, 200)
		wantResults(t, service.requests[1:], "GET "+base+"alice/1?live=sse&offset=-1&token=secret")
	})
}

func TestASharedReadCountsAsOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, create("a", text, "a"))
		s := n.serve(httpapi.Config{ClientRequestsPerSecond: 2})
		parts := slices.Repeat([]part{streamPart(t, s, "a")}, 100)
		wantResults(t, startSharedRead(t, s, parts).results(), slices.Repeat([]string{"a"}, 100)...)
		refused := startSharedRead(t, s, parts)
		synctest.Wait()
		refused.want(t, 429)
	})
}
