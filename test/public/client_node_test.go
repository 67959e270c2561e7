package public

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/embed"
	"mainstem/httpapi"
	"mainstem/stream"
)

// proxy stands between a client and a real node.
type proxy func(w http.ResponseWriter, r *http.Request, node http.Handler)

// connect starts a node. It returns a client behind a proxy, and one that reaches the node directly.
func connect(t *testing.T, cfg httpapi.Config, via proxy) (proxied, direct *client.Client) {
	t.Helper()
	node, err := embed.Open(embed.Config{InMemory: true, HTTP: cfg})
	must(t, err)
	t.Cleanup(func() { node.Close() })
	open := func(h http.Handler) *client.Client {
		server := httptest.NewServer(h)
		t.Cleanup(server.Close)
		c, err := client.New(client.Config{URL: server.URL + "/v1/stream"})
		must(t, err)
		return c
	}
	if via == nil {
		return open(node), open(node)
	}
	return open(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { via(w, r, node) })), open(node)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func create(t *testing.T, c *client.Client, name, messages string) {
	t.Helper()
	_, _, err := c.Create(t.Context(), name, client.CreateOptions{ContentType: "application/json", Data: []byte(messages)})
	must(t, err)
}

func add(t *testing.T, c *client.Client, name, messages string, closes bool) {
	_, err := c.Append(t.Context(), name, []byte(messages), client.AppendOptions{ContentType: "application/json", Close: closes})
	if err != nil {
		t.Error(err)
	}
}

func wantMessages[T comparable](t *testing.T, chunks iter.Seq2[client.Chunk, error], want ...T) {
	t.Helper()
	var got []T
	for message, err := range client.Messages[T](chunks) {
		must(t, err)
		got = append(got, message)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func lastError[T any](values iter.Seq2[T, error]) (err error) {
	for _, err = range values {
	}
	return err
}

type follower func(*client.Client, context.Context, string, string) iter.Seq2[client.Chunk, error]

var followers = map[string]follower{"long-poll": (*client.Client).Follow, "SSE": (*client.Client).FollowSSE}

func TestFollowFromNowSkipsNothingAfterAFailure(t *testing.T) {
	for mode, follow := range followers {
		for _, exists := range []bool{true, false} {
			t.Run(fmt.Sprint(mode, exists), func(t *testing.T) {
				var c, direct *client.Client
				var failed atomic.Bool
				c, direct = connect(t, httpapi.Config{Rules: []httpapi.StreamRule{{Pattern: "**", WaitForCreation: true}}},
					func(w http.ResponseWriter, r *http.Request, node http.Handler) {
						if !r.URL.Query().Has("live") || failed.Swap(true) {
							node.ServeHTTP(w, r)
							return
						}
						_, _, _ = direct.Create(t.Context(), "s", client.CreateOptions{ContentType: "application/json"})
						add(t, direct, "s", "[1,2]", true)
						w.WriteHeader(http.StatusServiceUnavailable)
					})
				if exists {
					create(t, direct, "s", "0")
				}
				wantMessages(t, follow(c, t.Context(), "s", client.Now), 1, 2)
			})
		}
	}
}

func TestAFailedFollowReturnsTheOffsetOfNow(t *testing.T) {
	c, direct := connect(t, httpapi.Config{}, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.URL.Query().Has("live") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		node.ServeHTTP(w, r)
	})
	create(t, direct, "s", "0")
	resumeAt := client.Now
	for chunk, err := range c.Follow(t.Context(), "s", client.Now) {
		if err == nil {
			resumeAt = chunk.Next
		}
	}
	add(t, direct, "s", "1", false)
	wantMessages(t, direct.Read(t.Context(), "s", resumeAt), 1)
}

// cutTransport ends the first SSE response after a number of bytes.
type cutTransport struct {
	bytes   int64
	prepare func()
	isCut   bool
}

func (c *cutTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	cuts := r.URL.Query().Get("live") == "sse" && !c.isCut
	if cuts {
		c.isCut = true
		c.prepare()
	}
	res, err := http.DefaultTransport.RoundTrip(r)
	if cuts && err == nil {
		res.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(res.Body, c.bytes), res.Body}
	}
	return res, err
}

func TestSSEReturnsAllDataOnceWhereverAResponseEnds(t *testing.T) {
	node, err := embed.Open(embed.Config{InMemory: true})
	must(t, err)
	defer node.Close()
	server := httptest.NewServer(node)
	defer server.Close()
	var readers sync.WaitGroup
	for contentType, data := range map[string]string{
		"application/json": "[{\"a\":\n\"é\"},[2]]", "text/plain": " a\n\ndata: b\n", "image/png": "\x00\xff\r\n",
	} {
		for cut := int64(0); cut < 280; cut += 7 {
			name, transport := fmt.Sprint(contentType, cut), &cutTransport{bytes: cut}
			c, err := client.New(client.Config{URL: server.URL + "/v1/stream", HTTPClient: &http.Client{Transport: transport}})
			must(t, err)
			_, _, err = c.Create(t.Context(), name, client.CreateOptions{ContentType: contentType})
			must(t, err)
			transport.prepare = func() {
				_, _ = c.Append(t.Context(), name, []byte(data), client.AppendOptions{ContentType: contentType, Close: true})
			}
			readers.Go(func() {
				var last client.Chunk
				count := 0
				for chunk, err := range c.FollowSSE(t.Context(), name, client.Now) {
					if last, count = chunk, count+1; err != nil {
						t.Error(err)
					}
				}
				if count != 1 || string(last.Data) != data || last.ContentType != contentType || !last.Closed || *last.Index != 0 {
					t.Errorf("%s: got %d chunks, the last one %+v; want one with %q", name, count, last, data)
				}
			})
		}
	}
	readers.Wait()
}

func TestAPersistentReadFollowsEachNewStream(t *testing.T) {
	var direct *client.Client
	var missing atomic.Int64
	c, direct := connect(t, httpapi.Config{}, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if missing.Add(1) == 3 {
			create(t, direct, "s", "[0,1]")
		}
		node.ServeHTTP(w, r)
	})
	var got []int
	for n, err := range client.Messages[int](c.FollowPersistent(t.Context(), "s", client.Last(1))) {
		must(t, err)
		if got = append(got, n); n == 1 {
			must(t, direct.Delete(t.Context(), "s"))
			create(t, direct, "s", "[2]")
			add(t, direct, "s", "[3]", true)
		}
	}
	if want := []int{0, 1, 2, 3}; !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestMessagesDecodesFromAnExactIndex(t *testing.T) {
	c, _ := connect(t, httpapi.Config{ChunkBytes: 1}, nil)
	ctx := t.Context()
	create(t, c, "s", "[0, 1, 2]")
	add(t, c, "s", "[3,4]", false)
	wantMessages(t, c.Read(ctx, "s", client.AtIndex(2)), 2, 3, 4)
	for range client.Messages[int](c.Follow(ctx, "s", client.Start)) {
		break
	}
	if err := lastError(client.Messages[string](c.Read(ctx, "s", client.Start))); err == nil {
		t.Fatal("a number was decoded as a string")
	}
	_, _, err := c.Create(ctx, "text", client.CreateOptions{ContentType: "text/plain", Data: []byte("1")})
	must(t, err)
	if err := lastError(client.Messages[int](c.Read(ctx, "text", client.Start))); err == nil {
		t.Fatal("text was decoded as JSON")
	}
}

func TestHeadDescribesTheStreamIfACacheSendsAGet(t *testing.T) {
	for _, hasListing := range []bool{true, false} {
		c, direct := connect(t, httpapi.Config{ChunkBytes: 1}, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			if r.URL.Path == "/v1/streams" && !hasListing {
				http.NotFound(w, r)
				return
			}
			get := r.Clone(r.Context())
			get.Method = http.MethodGet
			node.ServeHTTP(w, get)
		})
		_, _, err := direct.Create(t.Context(), "s", client.CreateOptions{ContentType: "application/json", Data: []byte("1"),
			TTL: time.Hour, RetentionAge: time.Minute, RetentionBytes: 1000})
		must(t, err)
		add(t, direct, "s", "2", true)
		want, err := direct.Head(t.Context(), "s")
		must(t, err)
		got, err := c.Head(t.Context(), "s")
		must(t, err)
		if got.Next != want.Next || !got.Closed || *got.NextIndex != 2 || got.Incomplete == hasListing || want.Incomplete {
			t.Fatalf("got %+v, want the end of %+v", got, want)
		}
		if hasListing && (*got.TTLSeconds != 3600 || got.RetentionAgeSeconds != 60 || got.RetentionBytes != 1000) {
			t.Fatalf("got %+v, want the policy of %+v", got, want)
		}
	}
}

func TestErrorsOfANodeHaveOneMeaning(t *testing.T) {
	c, _ := connect(t, httpapi.Config{}, nil)
	ctx, asJSON := t.Context(), client.AppendOptions{ContentType: "application/json"}
	create(t, c, "replaced", "1")
	old, err := c.Head(ctx, "replaced")
	must(t, err)
	must(t, c.Delete(ctx, "replaced"))
	create(t, c, "replaced", "1")
	create(t, c, "closed", "1")
	add(t, c, "closed", "", true)
	errorOf := func(_ any, err error) error { return err }
	unreachable, err := client.New(client.Config{URL: closedURL(), RetryTimeout: -1})
	must(t, err)
	all := map[error]error{
		client.ErrNotFound:    errorOf(c.Head(ctx, "missing")),
		client.ErrGone:        lastError(c.Read(ctx, "replaced", old.Next)),
		client.ErrClosed:      errorOf(c.Append(ctx, "closed", []byte("1"), asJSON)),
		client.ErrConflict:    errorOf(c.Append(ctx, "replaced", nil, client.AppendOptions{Close: true, IfMatch: client.Start})),
		client.ErrInvalid:     errorOf(c.Append(ctx, "replaced", []byte("{"), asJSON)),
		client.ErrUnavailable: errorOf(unreachable.Head(ctx, "s")),
	}
	for meaning, err := range all {
		for target := range all {
			if errors.Is(err, target) != (target == meaning) {
				t.Errorf("%v: the match with %q is wrong", err, target)
			}
		}
	}
}

func closedURL() string {
	server := httptest.NewServer(nil)
	server.Close()
	return server.URL
}

func TestAWriterStoresEachMessageOnceDespiteLostResponses(t *testing.T) {
	var mu sync.Mutex
	seen := map[string]bool{}
	c, direct := connect(t, httpapi.Config{}, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.ContentLength > 2000 {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			return
		}
		mu.Lock()
		request := r.Method + r.Header.Get("Producer-Seq")
		isRepetition := seen[request]
		seen[request] = true
		mu.Unlock()
		if !isRepetition {
			node.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		node.ServeHTTP(w, r)
	})
	w, err := c.NewWriter(t.Context(), "s", client.WriterOptions{Lease: time.Hour, Will: -1})
	must(t, err)
	var want []int
	for i := range 1000 {
		want = append(want, i)
		must(t, w.Write(i))
	}
	if tail, err := w.Flush(); err != nil || *tail.NextIndex != 1000 {
		t.Fatalf("got %+v, %v; want 1000 messages", tail, err)
	}
	must(t, w.Close())
	must(t, w.Fail())
	wantError(t, w.Write(0), client.ErrClosed)
	wantMessages(t, direct.Follow(t.Context(), "s", client.Start), want...)
}

func TestEachEndOfAWriter(t *testing.T) {
	const will = "lost <é😀\x7f>"
	c, _ := connect(t, httpapi.Config{BodyBytesMax: 1000}, nil)
	for name, end := range map[string]struct {
		do    func(name string, w *client.Writer, cancel func()) error
		cause error
		want  []string
	}{
		"fail": {func(_ string, w *client.Writer, _ func()) error { return w.Fail() }, client.ErrClosed, []string{"a", will}},
		"cancel": {func(_ string, _ *client.Writer, cancel func()) error { cancel(); return nil },
			context.Canceled, []string{"a", will}},
		"rejection": {func(_ string, w *client.Writer, _ func()) error { return w.Write(strings.Repeat("x", 2000)) },
			client.ErrInvalid, []string{"a", will}},
		"stop": {func(name string, _ *client.Writer, _ func()) error { add(t, c, name, `"stop"`, true); return nil },
			client.ErrClosed, []string{"a", "stop"}},
		"release": {func(name string, w *client.Writer, _ func()) error {
			must(t, w.Release())
			next, err := c.NewWriter(t.Context(), name, client.WriterOptions{Lease: time.Hour, Will: "next"})
			must(t, err)
			return next.Fail()
		}, client.ErrClosed, []string{"a", "next"}},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		w, err := c.NewWriter(ctx, name, client.WriterOptions{Lease: time.Hour, Will: will})
		must(t, err)
		must(t, w.Write("a"))
		_, err = w.Flush()
		must(t, err)
		must(t, end.do(name, w, cancel))
		<-w.Context().Done()
		if cause := context.Cause(w.Context()); !errors.Is(cause, end.cause) || errors.Is(cause, client.ErrLeaseExpired) {
			t.Fatalf("%s: got %v, want %v", name, cause, end.cause)
		}
		wantMessages(t, c.FollowSSE(t.Context(), name, client.Start), end.want...)
		info, err := c.Head(t.Context(), name)
		if want := map[bool]string{true: client.ClosedByRequest, false: client.ClosedByLease}[name == "stop"]; info.CloseReason != want {
			t.Fatalf("%s: got the reason %q and %v, want %s", name, info.CloseReason, err, want)
		}
		cancel()
	}
}

func TestTheWillEndsTheStreamOfAWriterThatIsCutOff(t *testing.T) {
	var isCutOff atomic.Bool
	c, direct := connect(t, httpapi.Config{}, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if isCutOff.Load() {
			panic(http.ErrAbortHandler)
		}
		node.ServeHTTP(w, r)
	})
	create(t, direct, "s", `"before"`) // The PUT of the writer therefore starts no lease.
	w, err := c.NewWriter(t.Context(), "s", client.WriterOptions{Lease: time.Second, Will: "é"})
	must(t, err)
	isCutOff.Store(true)
	wantMessages(t, direct.Follow(t.Context(), "s", client.Start), "before", "é")
	isCutOff.Store(false)
	<-w.Context().Done()
	wantError(t, w.Close(), client.ErrLeaseExpired)
	wantError(t, w.Write(1), client.ErrClosed)
}

func TestAWriterLeavesAReplacedStreamAlone(t *testing.T) {
	c, _ := connect(t, httpapi.Config{}, nil)
	w, err := c.NewWriter(t.Context(), "s", client.WriterOptions{Lease: client.NoLease, Will: 0})
	must(t, err)
	must(t, c.Delete(t.Context(), "s"))
	create(t, c, "s", "1")
	must(t, w.Write(2))
	wantError(t, w.Fail(), client.ErrConflict)
	add(t, c, "s", "3", true)
	wantMessages(t, c.Read(t.Context(), "s", client.Start), 1, 3)
}

func TestCloseEndsWritersReadersAndLaterCalls(t *testing.T) {
	c, other := connect(t, httpapi.Config{}, nil)
	w, err := c.NewWriter(t.Context(), "answer", client.WriterOptions{Lease: time.Hour, Will: "lost"})
	must(t, err)
	create(t, c, "s", "1")
	for _, err = range c.FollowSSE(t.Context(), "s", client.Start) {
		if err == nil {
			go c.Close()
		}
	}
	wantError(t, err, client.ErrClientClosed)
	wantError(t, w.Write(1), client.ErrClientClosed)
	wantMessages(t, other.Read(t.Context(), "answer", client.Start), "lost")
	must(t, c.Close())
	_, err = c.Append(t.Context(), "s", []byte("2"), client.AppendOptions{ContentType: "application/json"})
	if !errors.Is(err, client.ErrClientClosed) || errors.Is(err, client.ErrOutcomeUnknown) {
		t.Fatalf("got %v", err)
	}
	_, err = c.NewWriter(t.Context(), "late", client.WriterOptions{})
	wantError(t, err, client.ErrClientClosed)
}

func TestDeleteByKeySparesLaterMessagesAndARecreatedStream(t *testing.T) {
	c, _ := connect(t, httpapi.Config{}, nil)
	ctx := t.Context()
	create(t, c, "a:b", "[1]")
	info, err := c.Head(ctx, "a:b")
	must(t, err)
	offset, err := stream.ParseOffset(info.Next)
	must(t, err)
	key := fmt.Sprintf("a:b:%d:0", offset.Incarnation)
	wantMessages(t, c.Read(ctx, "a:b", client.AtKey(key)), 1)
	_, err = c.Append(ctx, "a:b", []byte("3"), client.AppendOptions{ContentType: "application/json"})
	must(t, err)
	must(t, c.DeleteByKey(ctx, key))
	wantMessages(t, c.Read(ctx, "a:b", client.Start), 3)
	key = fmt.Sprintf("a:b:%d:1", offset.Incarnation)
	must(t, c.DeleteByKey(ctx, key))
	must(t, c.DeleteByKey(ctx, key))
	_, err = c.Head(ctx, "a:b")
	wantError(t, err, client.ErrNotFound)
	create(t, c, "a:b", "[2,4]")
	must(t, c.DeleteByKey(ctx, key))
	wantMessages(t, c.Read(ctx, "a:b", client.Start), 2, 4)
	if err := c.DeleteByKey(ctx, "a:b"); !errors.Is(err, client.ErrInvalid) {
		t.Errorf("got %v, want ErrInvalid for a name", err)
	}
}
