package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/auth"
	"mainstem/httpapi"
	"mainstem/internal/namewatch"
	"mainstem/stream"
)

// startMany starts n equal requests, and waits until they have ended or are blocked.
func startMany(t *testing.T, s http.Handler, n int, target string, headers ...string) (all []*response, cancel func()) {
	t.Helper()
	var cancels []func()
	for range n {
		r, cancel := start(s, "GET", target, headers...)
		all, cancels = append(all, r), append(cancels, cancel)
		synctest.Wait()
	}
	cancel = func() {
		for _, cancel := range slices.Backward(cancels) {
			cancel()
		}
		synctest.Wait()
	}
	t.Cleanup(cancel)
	return all, cancel
}

func countUnfinished(all []*response) (n int) {
	for _, r := range all {
		if !r.ended() {
			n++
		}
	}
	return n
}

// pageToken returns the header Authorization of a token without a subject, for loginProvider.
func pageToken(t *testing.T, serial int) string {
	t.Helper()
	token, err := auth.SignJWT(loginSecret(), "", map[string]any{"streams": "users/**", "scope": "read", "exp": 4102444800 + serial})
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + token
}

// All clients have the same address, as they do behind a proxy.
func TestNoClientKeepsTheLiveReadersFromAnother(t *testing.T) {
	for name, c := range map[string]struct {
		target string
		places int
	}{
		"SSE":               {"/v1/stream/users/%s/chat?offset=now&live=sse", 16},
		"long-polls":        {"/v1/stream/users/%s/chat?offset=now&live=long-poll", 16},
		"readers that wait": {"/v1/stream/users/%s/missing?offset=-1", 16},
		"live lists":        {"/v1/streams?prefix=users/%s/&live=sse", 8},
	} {
		t.Run(name, func(t *testing.T) {
			withAllEventWriters(t, func(t *testing.T, newNode newNodeFunc) {
				synctest.Test(t, func(t *testing.T) {
					authenticator, login := loginProvider(t)
					n := newNode(t)
					n.apply(true, create("users/ann/chat", text, ""), create("users/bob/chat", text, ""))
					s := n.serve(httpapi.Config{Authenticator: authenticator, LiveReadersMax: 16, FolderReadersMax: 8,
						Rules: []httpapi.StreamRule{{Pattern: "**", WaitForCreation: true}}})
					for greedy, modest := range map[string]string{
						login("bob"): login("ann"), backendToken(t): login("ann"), pageToken(t, 1): pageToken(t, 2),
					} {
						bob, endBob := startMany(t, s, 20, fmt.Sprintf(c.target, "bob"), "Authorization", greedy)
						if got := countUnfinished(bob); got != c.places {
							t.Fatalf("a client that is alone has %d readers, want %d", got, c.places)
						}
						bob[19].want(t, 429)
						ann, endAnn := startMany(t, s, 2, fmt.Sprintf(c.target, "ann"), "Authorization", modest)
						if countUnfinished(bob) != c.places-2 || countUnfinished(ann) != 2 {
							t.Fatalf("got %d and %d readers, want %d and 2", countUnfinished(bob), countUnfinished(ann), c.places-2)
						}
						do(s, "GET", "/v1/stream/users/bob/chat", "", "Authorization", greedy).want(t, 200)
						endBob()
						endAnn()
					}
				})
			})
		})
	}
}

func TestPartsOfOnePageDoNotKeepTheLiveReadersFromAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, _ := loginProvider(t)
		n := newNode(t)
		n.apply(true, create("users/room", text, "a"))
		s := n.serve(httpapi.Config{Authenticator: authenticator, LiveReadersMax: 50})
		page := []string{"Authorization", pageToken(t, 1)}
		greedy := startSharedRead(t, s, slices.Repeat([]part{streamPart(t, s, "users/room", page...)}, 100), page...)
		synctest.Wait()
		other, _ := startMany(t, s, 3, "/v1/stream/users/room?offset=now&live=sse", "Authorization", pageToken(t, 2))
		if got := strings.Count(greedy.text(), `"reason":"displaced"`); got != 3 || countUnfinished(other) != 3 || greedy.ended() {
			t.Fatalf("%d parts were displaced, and the other page has %d readers", got, countUnfinished(other))
		}
	})
}

func TestTheOperatorCanLimitEachUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, login := loginProvider(t)
		n := newNode(t)
		n.apply(true, create("users/bob/chat", text, ""))
		s := n.serve(httpapi.Config{Authenticator: authenticator, UserRequestsMax: 10})
		for token, want := range map[string]int{login("bob"): 10, backendToken(t): 20} {
			all, _ := startMany(t, s, 20, "/v1/stream/users/bob/chat?offset=now&live=sse", "Authorization", token)
			described := do(s, "GET", "/v1/stream/__ds/access", "", "Authorization", token).text()
			isNamed := strings.Contains(described, `{"name":"live_readers","max":10,"setting":"limits.max_user_requests"}`)
			if countUnfinished(all) != want || isNamed != (want == 10) {
				t.Fatalf("got %d readers, want %d; the limits are %s", countUnfinished(all), want, described)
			}
		}
	})
}

// backendToken returns the header Authorization of a backend that has a subject, for loginProvider.
func backendToken(t *testing.T) string {
	t.Helper()
	token, err := auth.SignJWT(loginSecret(), "", map[string]any{"sub": "backend", "server": true, "exp": 4102444800})
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + token
}

// slowScans is a database whose scans of the folder of bob wait for proceed.
type slowScans struct {
	*testNode
	proceed chan struct{}
	scans   atomic.Int32
}

func (d *slowScans) List(prefix string, after stream.Name, visit func(stream.Name, *stream.State) bool) error {
	if strings.HasPrefix(prefix, "users/bob/") {
		d.scans.Add(1)
		<-d.proceed
	}
	return d.testNode.List(prefix, after, visit)
}

func TestScansOfOneClientDoNotHoldUpAnother(t *testing.T) {
	for name, c := range map[string]struct {
		query     string
		isBackend bool
	}{
		"usage":            {query: "prefix=users/bob/&usage=true"},
		"list":             {query: "prefix=users/bob/"},
		"live list":        {query: "prefix=users/bob/&live=sse"},
		"details":          {query: "name=users/bob/chat"},
		"usage of backend": {query: "prefix=users/bob/&usage=true", isBackend: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				authenticator, login := loginProvider(t)
				n := newNode(t)
				for i := range 20 {
					n.apply(true, create(stream.Name(fmt.Sprint("users/ann/", i, "/chat")), text, "x"))
				}
				d := &slowScans{testNode: n, proceed: make(chan struct{})}
				s, err := httpapi.New(httpapi.Config{Authenticator: authenticator}, n, d, n)
				if err != nil {
					t.Fatal(err)
				}
				greedy := login("bob")
				if c.isBackend {
					greedy = backendToken(t)
				}
				bob, leave := startMany(t, s, 24, "/v1/streams?"+c.query, "Authorization", greedy)
				for _, query := range []string{"", "&delimiter=/", "&usage=true"} {
					ann, _ := startMany(t, s, 1, "/v1/streams?prefix=users/ann/"+query, "Authorization", login("ann"))
					ann[0].want(t, 200)
				}
				leave()
				if scans := d.scans.Load(); scans != 2 || countUnfinished(bob) != 2 {
					t.Fatalf("got %d scans, and %d requests after their client has left; want 2", scans, countUnfinished(bob))
				}
				close(d.proceed)
			})
		})
	}
}

func TestReadsOfOneUserDoNotHoldUpAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, login := loginProvider(t)
		n := newNode(t)
		n.apply(true, create("users/ann/chat", text, "x"), create("users/bob/chat", text, "x"))
		var reads atomic.Int32
		disk, respond := context.WithCancel(t.Context())
		defer respond()
		n.beforeRead = map[stream.Name]func(){"users/bob/chat": func() {
			reads.Add(1)
			<-disk.Done()
		}}
		part := max(8, runtime.GOMAXPROCS(0))
		s := n.serve(httpapi.Config{Authenticator: authenticator})
		bob, leave := startMany(t, s, 3*part, "/v1/stream/users/bob/chat", "Authorization", login("bob"))
		do(s, "GET", "/v1/stream/users/ann/chat", "", "Authorization", login("ann")).want(t, 200)
		time.Sleep(time.Minute)
		if bob[part].want(t, 503, "Retry-After", "1"); !strings.Contains(bob[part].text(), "BUSY") {
			t.Fatalf("got %s", bob[part].text())
		}
		wantMetric(t, s, fmt.Sprintf(`mainstem_limit_wait_seconds_count{limit="reads"} %d`, 2*part))
		leave()
		if int(reads.Load()) != part || countUnfinished(bob) != part {
			t.Fatalf("got %d reads and %d requests, want %d", reads.Load(), countUnfinished(bob), part)
		}
	})
}

// distantLeader answers when all requests of a test wait for it.
type distantLeader struct {
	*testNode
	waiting atomic.Int32
	answer  chan struct{}
}

func (l *distantLeader) WaitCurrent(ctx context.Context) error {
	l.waiting.Add(1)
	<-l.answer
	return l.testNode.WaitCurrent(ctx)
}

func TestRequestsThatWaitForTheLeaderDoNotHoldUpTheirUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, login := loginProvider(t)
		n := newNode(t)
		n.apply(true, create("users/bob/chat", text, "x"))
		leader := &distantLeader{testNode: n, answer: make(chan struct{})}
		s, err := httpapi.New(httpapi.Config{Authenticator: authenticator}, leader, n, n)
		if err != nil {
			t.Fatal(err)
		}
		do(s, "PUT", "/v1/stream/users/ann/chat", "", "Authorization", login("ann")).want(t, 201)
		bob, _ := startMany(t, s, 300, "/v1/stream/users/bob/chat?offset=-1", "Authorization", login("bob"))
		waiting := leader.waiting.Load()
		close(leader.answer)
		synctest.Wait()
		if waiting != 300 {
			t.Fatalf("%d of 300 reads have asked the leader", waiting)
		}
		for _, r := range bob {
			r.want(t, 200)
		}
	})
}

// Slow bodies hold up nothing while they fit into the memory. Fast ones that do not fit wait for each other.
func TestUploadsSucceedInEachFraming(t *testing.T) {
	for _, framing := range []string{"length", "chunks", "gzip"} {
		for name, c := range map[string]struct {
			uploads, bytes int
			pause          time.Duration
			mayWait        bool
		}{
			"slow":            {uploads: 10, bytes: 96 << 10, pause: time.Second},
			"many small":      {uploads: 25, bytes: 20 << 10, pause: time.Second},
			"above the limit": {uploads: 12, bytes: 600 << 10, pause: time.Millisecond, mayWait: true},
		} {
			t.Run(framing+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					authenticator, login := loginProvider(t)
					s := newNode(t).serve(httpapi.Config{Authenticator: authenticator, InFlightBytesMax: 5 << 20, BodyBytesMax: 1 << 20})
					data, begin := noise(c.bytes), time.Now()
					var uploads sync.WaitGroup
					for i := range c.uploads {
						r, sent := request("PUT", fmt.Sprint("/v1/stream/users/bob/", i), "", "Authorization", login("bob")), data
						r.ContentLength = -1
						switch framing {
						case "length":
							r.ContentLength = int64(len(sent))
						case "gzip":
							sent = gzipped(data)
							r.Header.Set("Content-Encoding", "gzip")
						}
						r.Body = io.NopCloser(io.MultiReader(strings.NewReader(sent[:len(sent)-100]), pause(c.pause), strings.NewReader(sent[len(sent)-100:])))
						uploads.Go(func() {
							if got := doRequest(s, r); got.status != 201 {
								t.Errorf("upload %d: got %d %s", i, got.status, got.text())
							}
						})
					}
					synctest.Wait()
					do(s, "PUT", "/v1/stream/users/bob/chat", "hello", "Authorization", login("bob")).want(t, 201)
					if !time.Now().Equal(begin) {
						t.Error("a small write has waited for the uploads")
					}
					uploads.Wait()
					if !c.mayWait && time.Since(begin) != c.pause {
						t.Error("the uploads have waited for each other")
					}
				})
			})
		}
	}
}

func TestLongMessagesDoNotWaitBehindSlowFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, login := loginProvider(t)
		s := newNode(t).serve(httpapi.Config{Authenticator: authenticator})
		var files sync.WaitGroup
		defer files.Wait()
		for range 7 {
			r := request("PUT", "/v1/stream/users/bob/video", "", "Authorization", login("bob"))
			r.ContentLength, r.Body = 9<<20, io.NopCloser(io.MultiReader(strings.NewReader(noise(20<<10)), pause(time.Minute)))
			files.Go(func() { doRequest(s, r) })
		}
		synctest.Wait()
		begin, sent := time.Now(), 0
		for _, bytes := range []int{4 << 10, 20 << 10, 200 << 10} {
			for encoding, body := range map[string]string{"identity": noise(bytes), "gzip": gzipped(noise(bytes))} {
				for _, length := range []int{len(body), -1} {
					sent++
					r := request("PUT", fmt.Sprint("/v1/stream/users/bob/", sent), body,
						"Authorization", login("bob"), "Content-Encoding", encoding)
					r.ContentLength = int64(length)
					doRequest(s, r).want(t, 201)
					if !time.Now().Equal(begin) {
						t.Fatalf("a message of %d bytes with %s and the length %d has waited", bytes, encoding, length)
					}
				}
			}
		}
	})
}

// The slow uploads announce more than the limit. They send 40 KiB each second, and the rest after ten seconds.
func TestSlowUploadsCountWithWhatHasArrived(t *testing.T) {
	const uploads, size, piece = 8, 900 << 10, 40 << 10
	data := fmt.Sprintf("%x", noise(size/2))
	for _, route := range []string{"PUT /v1/stream/users/bob/%d", "POST /v1/stream/users/bob/chat?%d", "POST /v1/appends?%d"} {
		for _, framing := range []string{"length", "chunks", "gzip"} {
			t.Run(route+"/"+framing, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					authenticator, login := loginProvider(t)
					n := newNode(t)
					n.apply(true, create("users/bob/chat", text, ""))
					s := n.serve(httpapi.Config{Authenticator: authenticator, InFlightBytesMax: 6 << 20, BodyBytesMax: 1 << 20})
					sent, coding := data, "identity"
					if strings.Contains(route, "appends") {
						sent = `[{"stream":"users/bob/chat"}` + strings.Repeat(" ", size) + "]"
					}
					if framing == "gzip" {
						sent, coding = gzipped(sent), "gzip"
					}
					var running sync.WaitGroup
					defer running.Wait()
					for i := range uploads {
						method, target, _ := strings.Cut(fmt.Sprintf(route, i), " ")
						r := request(method, target, sent, "Authorization", login("bob"), "Content-Type", "text/plain", "Content-Encoding", coding)
						var parts []io.Reader
						whole := strings.NewReader(sent)
						for range 10 {
							parts = append(parts, io.LimitReader(whole, int64(piece*len(sent)/size)), pause(time.Second))
						}
						if r.Body = io.NopCloser(io.MultiReader(append(parts, whole)...)); framing == "chunks" {
							r.ContentLength = -1
						}
						running.Go(func() {
							if got := doRequest(s, r); got.status >= 300 {
								t.Errorf("upload %d: got %d %s", i, got.status, got.text())
							}
						})
					}
					time.Sleep(2500 * time.Millisecond)
					if used := metricOf(t, s, "mainstem_in_flight_bytes"); used == 0 || used > uploads*3*piece*2 {
						t.Errorf("%d bytes count after %d have arrived", used, uploads*3*piece)
					}
					begin := time.Now()
					for _, user := range []string{"ann", "bob"} {
						do(s, "PUT", "/v1/stream/users/"+user+"/fast", data, "Authorization", login(user)).want(t, 201)
					}
					if !time.Now().Equal(begin) {
						t.Errorf("the fast uploads have waited for %v", time.Since(begin))
					}
				})
			})
		}
	}
}

func TestABodyOfManyBlocksIsStoredWhole(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{BodyBytesMax: 512 << 10})
	for _, size := range []int{16 << 10, 16<<10 + 1, 32 << 10, 128<<10 - 1, 256 << 10, 400_000, 512 << 10, 512<<10 + 1} {
		for _, length := range []int{size, -1} {
			target, data := fmt.Sprint("/v1/stream/", size, "/", length), noise(size)
			r := request("PUT", target, data)
			r.ContentLength = int64(length)
			if size > 512<<10 {
				doRequest(s, r).want(t, 413)
				continue
			}
			doRequest(s, r).want(t, 201)
			if got := do(s, "GET", target, "").text(); got != data {
				t.Fatalf("got %d other bytes for %d with the length %d", len(got), size, length)
			}
		}
	}
}

// pause is an empty part of a body that takes some time.
type pause time.Duration

func (p pause) Read([]byte) (int, error) {
	time.Sleep(time.Duration(p))
	return 0, io.EOF
}

func TestChangesOfOtherUsersCauseNoEventOfALiveList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, login := loginProvider(t)
		n := newNode(t)
		v := followFolder(t, n.serve(httpapi.Config{Authenticator: authenticator}), "prefix=", "Authorization", login("ann"))
		for i := range namewatch.NamesMax + 1 {
			n.apply(true, create(stream.Name(fmt.Sprint("users/bob/", i)), text, ""))
		}
		n.apply(true, create("users/ann/chat", text, ""))
		time.Sleep(time.Second)
		v.update()
		if strings.Count(v.response.text(), "event: listing") != 1 || len(v.entries) != 1 {
			t.Fatalf("got %s", v.response.text())
		}
	})
}

func TestReadersOfOneChunkShareItsCompression(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, create("s", text, ""))
		s, data := n.serve(httpapi.Config{}), strings.Repeat("the same bytes for all readers ", 2000)
		const target = "/v1/stream/s?offset=now&live=long-poll"
		zstd, _ := startMany(t, s, 20, target, "Accept-Encoding", "zstd")
		gzip, _ := startMany(t, s, 20, target, "Accept-Encoding", "gzip")
		n.apply(true, appendTo("s", text, data))
		synctest.Wait()
		for i := range zstd {
			zstd[i].want(t, 200, "Content-Encoding", "zstd")
			gzip[i].want(t, 200, "Content-Encoding", "gzip")
			wantDecoded(t, zstd[i], data)
			wantDecoded(t, gzip[i], data)
		}
		restore := s.TakeCompressors()
		late, _ := startMany(t, s, 1, "/v1/stream/s?offset=-1", "Accept-Encoding", "zstd")
		late[0].want(t, 200, "Content-Encoding", "zstd")
		restore()
		time.Sleep(time.Minute)
		restore = s.TakeCompressors()
		late, _ = startMany(t, s, 1, "/v1/stream/s?offset=-1", "Accept-Encoding", "zstd")
		isKept := late[0].ended()
		restore()
		if isKept {
			t.Fatal("the compressed data is still in memory after a minute")
		}
	})
}

// slowWrites is a connection whose writes of large events wait for proceed.
type slowWrites struct {
	*fakeAsyncConn
	proceed <-chan struct{}
}

func (c slowWrites) Write(b []byte) (int, error) {
	if len(b) > 64<<10 {
		<-c.proceed
	}
	return c.fakeAsyncConn.Write(b)
}

func TestLargeEventsOfOneUserDoNotHoldUpThoseOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authenticator, login := loginProvider(t)
		n, proceed := newNode(t), make(chan struct{})
		n.asyncConns = func(w http.ResponseWriter, notify func()) (httpapi.AsyncConn, error) {
			return slowWrites{newFakeAsyncConn(w.(*response), 50<<10, notify), proceed}, nil
		}
		n.apply(true, create("users/ann/chat", text, ""), create("users/bob/chat", text, ""))
		s := n.serve(httpapi.Config{Authenticator: authenticator})
		follow := func(user string, readers int) []*response {
			all, _ := startMany(t, s, readers, "/v1/stream/users/"+user+"/chat?offset=now&live=sse", "Authorization", login(user))
			return all
		}
		want := func(readers []*response, want string) {
			t.Helper()
			synctest.Wait()
			for i, r := range readers {
				if data, _ := parseSSE(t, r.text()); strings.Join(data, "") != want {
					t.Errorf("reader %d got %d bytes, want %d", i, len(strings.Join(data, "")), len(want))
				}
			}
		}
		bob, ann := follow("bob", 4*runtime.GOMAXPROCS(0)+4), follow("ann", 2)
		large := strings.Repeat("x", 200<<10)
		n.apply(true, appendTo("users/bob/chat", text, large))
		synctest.Wait()
		n.apply(true, appendTo("users/ann/chat", text, "hello"), appendTo("users/bob/chat", text, "!"))
		want(ann, "hello")
		close(proceed)
		want(bob, large+"!")
		n.apply(true, appendTo("users/bob/chat", text, "?"))
		want(bob, large+"!?")
	})
}

// slowResponse is a client that needs some time for each large write.
type slowResponse struct{ *response }

func (r slowResponse) Write(b []byte) (int, error) {
	if len(b) > 1000 {
		time.Sleep(100 * time.Millisecond)
	}
	return r.response.Write(b)
}

// The readers need ten times the limit together.
func TestLargeReadsOfOneClientWaitForEachOther(t *testing.T) {
	const readers, size = 20, 1 << 20
	for name, c := range map[string]struct {
		query, coding string
		isLive        bool // The data arrives after the request.
	}{
		"catch-up":           {"offset=-1", "identity", false},
		"compressed":         {"offset=-1", "gzip", false},
		"page":               {"before=now", "identity", false},
		"SSE":                {"offset=-1&live=sse", "identity", false},
		"SSE at the tail":    {"offset=now&live=sse", "identity", true},
		"long-poll from now": {"offset=now&live=long-poll", "identity", true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				s := n.serve(httpapi.Config{OutgoingBytesMax: 4 * size})
				var all []*response
				var running sync.WaitGroup
				data := fmt.Sprintf("%x", noise(size/2))
				fill := func(i int) {
					last := appendTo(stream.Name(fmt.Sprint(i)), text, fmt.Sprint(i, data))
					last.Close = true
					n.apply(true, last)
				}
				for i := range readers {
					if n.apply(true, create(stream.Name(fmt.Sprint(i)), text, "")); !c.isLive {
						fill(i)
					}
					w, r := newResponse(), request("GET", fmt.Sprint("/v1/stream/", i, "?", c.query), "", "Accept-Encoding", c.coding)
					all = append(all, w)
					running.Go(func() { s.ServeHTTP(slowResponse{w}, r) })
					synctest.Wait()
				}
				for i := 0; c.isLive && i < readers; i++ {
					fill(i)
				}
				running.Wait()
				for i, r := range all {
					if r.want(t, 200); r.header.Get("Content-Encoding") != "" {
						wantDecoded(t, r, fmt.Sprint(i, data))
					} else if strings.Count(r.text(), fmt.Sprint(i, data)) != 1 {
						t.Fatalf("reader %d got %d bytes: %.200s", i, len(r.text()), r.text())
					}
				}
				if metricOf(t, s, `mainstem_limit_wait_seconds_count{limit="response_memory"}`) == 0 {
					t.Error("no read has waited")
				}
				wantMetric(t, s, "mainstem_outgoing_bytes 0")
			})
		})
	}
}

// In the fan-out, the connections accept little data at a time.
func TestLargeEventsOfOneClientWaitForEachOther(t *testing.T) {
	withAllEventWriters(t, func(t *testing.T, newNode newNodeFunc) {
		synctest.Test(t, func(t *testing.T) {
			const readers = 12
			n, data := newNode(t), strings.Repeat("x", 100<<10)
			s := n.serve(httpapi.Config{OutgoingBytesMax: 400 << 10})
			var all []*response
			var appends []stream.Command
			var parts []part
			for i := range readers {
				name := fmt.Sprint(i)
				n.apply(true, create(stream.Name(name), text, ""))
				started, _ := startMany(t, s, 1, "/v1/stream/"+name+"?offset=now&live=sse")
				all, appends = append(all, started...), append(appends, appendTo(stream.Name(name), text, data))
				parts = append(parts, streamPart(t, s, name))
			}
			shared := startSharedRead(t, s, parts)
			synctest.Wait()
			n.apply(true, appends...)
			time.Sleep(10 * time.Second)
			for i, r := range all {
				if got, _ := parseSSE(t, r.text()); strings.Join(got, "") != data || r.ended() {
					t.Fatalf("reader %d got %d bytes; ended: %v", i, len(r.text()), r.ended())
				}
			}
			if !slices.Equal(shared.results(), slices.Repeat([]string{data}, readers)) {
				t.Fatalf("the shared read got %d bytes", len(shared.text()))
			}
		})
	})
}
