package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

func TestNamesAreLiteral(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{})
	paths := []string{
		"a", "a/", "a//b", "a/b", "a%2Fb", "gid://app/Room/1/messages", "gid:/app/Room/1/messages",
		"a%20b", "%C3%A4", "...", "a/.b", "%25", "a;b=c", "(x)", "__dsx", "_ds", "A",
	}
	for _, p := range paths {
		a := do(s, http.MethodPut, "/v1/stream/"+p, p, "Content-Type", "text/plain")
		a.want(t, 201, "Location", "http://example.com/v1/stream/"+p)
	}
	for _, p := range paths {
		if a := do(s, http.MethodGet, "/v1/stream/"+p, ""); a.status != 200 || a.text() != p {
			t.Fatalf("%s: got %d %q", p, a.status, a.text())
		}
	}
	for alias, p := range map[string]string{
		"%61": "a", "a%2fb": "a%2Fb", "%c3%a4": "%C3%A4", "gid%3A//app/Room/1/messages": "gid://app/Room/1/messages",
	} {
		if a := do(s, http.MethodGet, "/v1/stream/"+alias, ""); a.status != 200 || a.text() != p {
			t.Fatalf("%s: got %d %q, want the stream %s", alias, a.status, a.text(), p)
		}
	}
	for p, status := range map[string]int{
		"/v1/stream/.": 400, "/v1/stream/a/../b": 400, "/v1/stream/%2e%2E/x": 400, "/v1/stream/": 400,
		"/v1/stream/__ds": 404, "/v1/stream/__ds/subscriptions/x": 404, "/v1/stream/%5F%5Fds/x": 404,
		"/v1/stream": 404, "/v1/streamx/x": 404, "/": 404, "//v1/stream/x": 404, "/v1//stream/x": 404,
		"/v1/stream/" + strings.Repeat("x", 1025): 414,
	} {
		for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete, http.MethodHead} {
			do(s, method, p, "", "Stream-Closed", "true").want(t, status,
				"Content-Type", "application/problem+json", "Cache-Control", "no-store")
		}
	}
}

func TestUnknownMethodsReturn405(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	for _, method := range []string{http.MethodTrace, "PROPFIND", "BREW"} {
		a := do(s, method, "/v1/stream/s", "")
		a.want(t, 405, "Content-Type", "application/problem+json", "X-Content-Type-Options", "nosniff")
		for _, want := range []string{"GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS"} {
			if !strings.Contains(a.header.Get("Allow"), want) {
				t.Fatalf("%s: got Allow %q", method, a.header.Get("Allow"))
			}
		}
	}
	do(s, http.MethodPost, "/v1/streams", "").want(t, 405, "Allow", "OPTIONS, DELETE, GET, HEAD")
}

func TestProblemDetails(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("s", text, "x"), stream.Append{Name: "s", Close: true})
	s := n.serve(httpapi.Config{CORSOrigins: anyOrigin})
	a := do(s, http.MethodPost, "/v1/stream/s?token=secret", "[1]", "Content-Type", "application/json", "Origin",
		"https://app.example")
	a.want(t, 409, "Stream-Closed", "true", "Stream-Next-Offset", "0000000000000001_0000000000000001",
		"X-Content-Type-Options", "nosniff", "Cross-Origin-Resource-Policy", "cross-origin", "Access-Control-Allow-Origin", "*")
	var got map[string]any
	if err := json.Unmarshal([]byte(a.text()), &got); err != nil {
		t.Fatal(err)
	}
	want := map[string]any{
		"type": "about:blank", "title": "Conflict", "status": 409.0, "code": "CONFLICT", "reason": "STREAM_CLOSED",
		"detail": (&stream.Rejection{Code: stream.Closed}).Error(), "instance": "/v1/stream/s",
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("got  %v\nwant %v", got, want)
	}
}

func TestWritesToAFullDiskReturn507(t *testing.T) {
	n := newNode(t)
	n.submitErr = fmt.Errorf("submit: %w", stream.ErrNoSpace)
	s := n.serve(httpapi.Config{})
	for _, method := range []string{http.MethodPut, http.MethodPost} {
		a := do(s, method, "/v1/stream/s", "x", "Content-Type", "text/plain")
		a.want(t, 507, "Retry-After", "5", "Content-Type", "application/problem+json")
		for _, part := range []string{`"reason":"INSUFFICIENT_STORAGE"`, `"code":"UNAVAILABLE"`, `"status":507`,
			"nothing was written"} {
			if !strings.Contains(a.text(), part) {
				t.Fatalf("got %s, want it to contain %s", a.text(), part)
			}
		}
	}
	n.submitErr = errors.Join(n.submitErr, stream.ErrOutcomeUnknown) // An unknown outcome has priority over the other kinds of errors.
	do(s, http.MethodPost, "/v1/stream/s", "x", "Content-Type", "text/plain").want(t, 503)
}

func TestWritesDuringAnUpgradeReturn503(t *testing.T) {
	n := newNode(t)
	n.submitErr = fmt.Errorf("submit: %w", stream.ErrUpgradeUnfinished)
	s := n.serve(httpapi.Config{})
	a := do(s, http.MethodPost, "/v1/stream/s", "x", "Content-Type", "text/plain")
	a.want(t, 503, "Retry-After", "1", "Content-Type", "application/problem+json")
	for _, part := range []string{`"reason":"UPGRADE_UNFINISHED"`, "nothing was written", "/v1/cluster/status"} {
		if !strings.Contains(a.text(), part) {
			t.Fatalf("got %s, want it to contain %s", a.text(), part)
		}
	}
}

func TestFailedWritesReportWhetherTheyMayHaveHappened(t *testing.T) {
	for name, r := range map[string]struct {
		err    error
		reason string
		says   string
	}{
		"unknown":         {stream.ErrOutcomeUnknown, "OUTCOME_UNKNOWN", "outcome unknown"},
		"unknown, deeper": {fmt.Errorf("submit: %w", stream.ErrOutcomeUnknown), "OUTCOME_UNKNOWN", "outcome unknown"},
		"not written":     {errors.New("no leader"), "NOT_WRITTEN", "nothing was written"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.submitErr = r.err
			s := n.serve(httpapi.Config{})
			for _, method := range []string{http.MethodPut, http.MethodPost, http.MethodDelete} {
				a := do(s, method, "/v1/stream/s", "x", "Content-Type", "text/plain")
				a.want(t, 503, "Retry-After", "1", "Content-Type", "application/problem+json")
				if !strings.Contains(a.text(), `"reason":"`+r.reason+`"`) || !strings.Contains(a.text(), r.says) {
					t.Fatalf("got %s", a.text())
				}
			}
		})
	}
}

// net/http sends 200 if a handler writes nothing.
func TestCancelledRequestsAreNotAcknowledged(t *testing.T) {
	n := newNode(t)
	n.submitErr = context.Canceled
	s := n.serve(httpapi.Config{})
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	doRequest(s, request(http.MethodPost, "/v1/stream/s", "x", "Content-Type", "text/plain").WithContext(ctx)).want(t, 503)
	n.waitErr = context.Canceled
	doRequest(s, request(http.MethodGet, "/v1/stream/s", "").WithContext(ctx)).want(t, 503)
}

// brokenDatabase is a Database that fails after a number of successful reads.
type brokenDatabase struct {
	*testNode
	err    error
	panics bool
	good   *atomic.Int64 // number of successful reads; nil for none
}

func (b brokenDatabase) ReadWithin(name stream.Name, from stream.From, limit int, memory stream.Memory) (stream.Chunk, error) {
	switch {
	case b.good != nil && b.good.Add(-1) >= 0:
		return b.testNode.ReadWithin(name, from, limit, memory)
	case b.panics:
		panic("a bug")
	}
	return stream.Chunk{}, b.err
}

func (b brokenDatabase) Watch(name stream.Name) (func(stream.From, int) (stream.Chunk, <-chan struct{}, error), func()) {
	return func(from stream.From, limit int) (stream.Chunk, <-chan struct{}, error) {
		chunk, err := b.ReadWithin(name, from, limit, nil)
		return chunk, nil, err
	}, func() {}
}

func (b brokenDatabase) Info(stream.Name) (stream.Info, bool, error) {
	return stream.Info{}, false, b.err
}

func TestDatabaseErrorsAndPanicsReturn500(t *testing.T) {
	n := newNode(t)
	for name, reader := range map[string]brokenDatabase{
		"error": {testNode: n, err: errors.New("checksum of /var/lib/x differs")},
		"panic": {testNode: n, err: errors.New("x"), panics: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := httpapi.New(httpapi.Config{}, n, reader, n)
			if err != nil {
				t.Fatal(err)
			}
			a := do(s, http.MethodGet, "/v1/stream/s", "")
			a.want(t, 500, "Content-Type", "application/problem+json")
			if strings.Contains(a.text(), "/var/lib") || strings.Contains(a.text(), "a bug") {
				t.Fatalf("the response contains internal details: %s", a.text())
			}
			do(s, http.MethodHead, "/v1/stream/s", "").want(t, 500)
			do(s, http.MethodGet, "/v1/stream/s?live=sse&offset=-1", "").want(t, 500)
		})
	}
}

// The client must not mistake an incomplete response for a complete one.
func TestAPanicDuringTheResponseClosesTheConnection(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("s", text, "abc"), appendTo("s", text, "def"))
	good := &atomic.Int64{}
	good.Store(1)
	s, err := httpapi.New(httpapi.Config{ChunkBytes: 3}, n, brokenDatabase{testNode: n, panics: true, good: good}, n)
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewUnstartedServer(s)
	web.Config.ErrorLog = log.New(io.Discard, "", 0)
	web.EnableHTTP2 = true // With HTTP/1.1, the response ends between two events, and the client reconnects.
	web.StartTLS()
	defer web.Close()
	res, err := web.Client().Get(web.URL + "/v1/stream/s?live=sse&offset=-1")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil || !strings.Contains(string(body), "abc") {
		t.Fatalf("got %q and %v, want the first chunk and an error", body, err)
	}
}

type failingReader struct{ err error }

func (f failingReader) Read([]byte) (int, error) { return 0, f.err }

func TestIncompleteBodiesChangeNothing(t *testing.T) {
	n := newNode(t)
	n.apply(true, stream.Create{Name: "s", ContentType: text})
	s := n.serve(httpapi.Config{})
	for status, err := range map[int]error{400: io.ErrUnexpectedEOF, 408: os.ErrDeadlineExceeded} {
		req := httptest.NewRequest(http.MethodPost, "/v1/stream/s", failingReader{err})
		req.ContentLength = 5
		req.Header.Set("Content-Type", "text/plain")
		doRequest(s, req).want(t, status)
	}
	if n.submitted != nil {
		t.Fatalf("submitted %v", n.submitted)
	}
}

func TestTheSizeOfBodiesIsLimited(t *testing.T) {
	n := newNode(t)
	n.apply(true, stream.Create{Name: "s", ContentType: text})
	const limit = 1000
	s := n.serve(httpapi.Config{BodyBytesMax: limit})
	for name, r := range map[string]struct {
		length  int64 // of the body
		header  int64 // Content-Length, -1 for chunked
		status  int
		readMax int64
	}{
		"fits":                {limit, limit, 204, limit},
		"fits, chunked":       {limit, -1, 204, limit},
		"too long":            {limit + 1, limit + 1, 413, 0},
		"too long, chunked":   {limit + 1, -1, 413, limit + 1},
		"10 GB chunked":       {10 << 30, -1, 413, 64 << 10},
		"10 GB announced":     {10 << 30, 10 << 30, 413, 0},
		"shorter than header": {10, 20, 400, 10},
		"empty, chunked":      {0, -1, 400, 0},
	} {
		t.Run(name, func(t *testing.T) {
			body := &largeBody{left: r.length}
			req := httptest.NewRequest(http.MethodPost, "/v1/stream/s", body)
			req.ContentLength = r.header
			req.Header.Set("Content-Type", "text/plain")
			doRequest(s, req).want(t, r.status)
			if body.read > r.readMax {
				t.Fatalf("read %d bytes, want at most %d", body.read, r.readMax)
			}
		})
	}
	req := request(http.MethodPost, "/v1/stream/s", "x", "Content-Type", "text/plain", "Content-Encoding", "br")
	doRequest(s, req).want(t, 415, "Accept-Encoding", "gzip")
}

// The test sends bodies with and without Content-Length through a real connection and reads them
// back.
func TestBodiesOfAllLengthsAreStored(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n := newNode(t)
	web := httptest.NewServer(n.serve(httpapi.Config{}))
	defer web.Close()
	web.Client().Transport.(*http.Transport).DisableCompression = true
	for i, length := range []int{1, 511, 8 << 10, 8<<10 + 1, 1 << 20, 1<<20 + 1, 3<<20 + 7} {
		want := strings.Repeat("0123456789abcdef", length/16+1)[:length]
		for _, method := range []string{http.MethodPut, http.MethodPost} {
			for kind, reader := range map[string]io.Reader{"known": strings.NewReader(want),
				"chunked": struct{ io.Reader }{strings.NewReader(want)}} {
				name := fmt.Sprint(web.URL, "/v1/stream/", method, kind, i)
				if method == http.MethodPost {
					send(t, http.MethodPut, name, nil)
				}
				send(t, method, name, reader)
				res, err := web.Client().Get(name)
				if err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(res.Body)
				_ = res.Body.Close()
				if err != nil || string(got) != want || res.ContentLength != int64(length) {
					t.Fatalf("%s: got %d bytes with Content-Length %d, want %d: %v", name, len(got), res.ContentLength, length, err)
				}
			}
		}
	}
}

func send(t *testing.T, method, url string, body io.Reader) {
	t.Helper()
	req, err := http.NewRequest(method, url, body)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "text/plain")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = res.Body.Close()
	if res.StatusCode >= 300 {
		t.Fatalf("%s %s: %s", method, url, res.Status)
	}
}

func TestProducerGapExposesHeadersWithoutOrigin(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("s", text, "x"))
	s := n.serve(httpapi.Config{CORSOrigins: []string{"https://a.example"}})
	a := do(s, http.MethodPost, "/v1/stream/s", "y", "Content-Type", "text/plain",
		"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "1")
	a.want(t, 409, "Producer-Expected-Seq", "0", "Access-Control-Allow-Origin", "")
	if got := a.header.Get("Access-Control-Expose-Headers"); !strings.Contains(got, "Producer-Expected-Seq") {
		t.Fatalf("got the exposed headers %q, want Producer-Expected-Seq", got)
	}
}

func TestCORSHeaders(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("s", text, "x"))
	s := n.serve(httpapi.Config{CORSOrigins: anyOrigin})
	a := do(s, http.MethodOptions, "/v1/stream/s", "", "Origin", "https://a.example", "Access-Control-Request-Method", "POST")
	a.want(t, 204, "Access-Control-Allow-Origin", "*", "X-Content-Type-Options", "nosniff")
	for _, name := range []string{
		"Stream-TTL", "Stream-Seq", "Stream-Closed", "Stream-Forked-From", "Producer-Id", "If-None-Match", "Content-Type",
		"Authorization", "Last-Event-ID",
	} {
		if !strings.Contains(a.header.Get("Access-Control-Allow-Headers"), name) {
			t.Fatalf("%s is not allowed", name)
		}
	}
	exposed := do(s, http.MethodGet, "/v1/stream/s", "").header.Get("Access-Control-Expose-Headers")
	for _, name := range []string{
		"Stream-Next-Offset", "Stream-Up-To-Date", "Stream-Cursor", "ETag", "Location", "Producer-Expected-Seq",
		"Stream-Staleness",
	} {
		if !strings.Contains(exposed, name) {
			t.Fatalf("%s is not exposed", name)
		}
	}
	some := n.serve(httpapi.Config{CORSOrigins: []string{"https://a.example"}})
	do(some, http.MethodGet, "/v1/stream/s", "", "Origin", "https://a.example").want(t, 200,
		"Access-Control-Allow-Origin", "https://a.example", "Vary", "Origin")
	do(some, http.MethodGet, "/v1/stream/s", "", "Origin", "https://b.example").want(t, 403,
		"Access-Control-Allow-Origin", "", "Vary", "Origin")
	do(some, http.MethodGet, "/v1/stream/s", "").want(t, 200, "Access-Control-Allow-Origin", "", "Vary", "Origin")
	do(some, http.MethodOptions, "/v1/stream/s", "", "Origin", "https://b.example").want(t, 204,
		"Access-Control-Allow-Origin", "")
}

func TestRequestsAreCounted(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{})
	do(s, http.MethodPut, "/v1/stream/s", "abc", "Content-Type", "text/plain")
	for range 3 {
		do(s, http.MethodGet, "/v1/stream/s", "")
	}
	do(s, http.MethodGet, "/v1/stream/none", "")
	do(s, http.MethodGet, "/elsewhere", "")
	metrics := s.MetricsText()
	for _, want := range []string{
		`mainstem_http_requests_total{code="201",operation="create"} 1`,
		`mainstem_http_requests_total{code="200",operation="read"} 3`,
		`mainstem_http_requests_total{code="404",operation="read"} 1`,
		`mainstem_http_requests_total{code="404",operation="other"} 1`,
		`mainstem_http_request_seconds_count{operation="read"} 4`,
		`mainstem_http_request_bytes_total 3`,
		`mainstem_live_readers{mode="sse"} 0`,
	} {
		if !strings.Contains(metrics, want+"\n") {
			t.Errorf("%s is missing", want)
		}
	}
}

func TestServerBehindStripPrefix(t *testing.T) {
	n := newNode(t)
	mux := http.NewServeMux()
	mux.Handle("/outer/", http.StripPrefix("/outer", n.serve(httpapi.Config{BasePath: "/streams"})))
	web := httptest.NewServer(mux)
	defer web.Close()
	req, err := http.NewRequest(http.MethodPut, web.URL+"/outer/streams/a%2Fb", nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = res.Body.Close()
	location := res.Header.Get("Location")
	if res.StatusCode != 201 || location != web.URL+"/outer/streams/a%2Fb" {
		t.Fatalf("got %s and %q", res.Status, location)
	}
	for _, source := range []string{"/outer/streams/a%2Fb", "/streams/a%2fb"} {
		req, err := http.NewRequest(http.MethodPut, web.URL+"/outer/streams/fork", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Stream-Forked-From", source)
		if res, err = http.DefaultClient.Do(req); err != nil {
			t.Fatal(err)
		}
		_ = res.Body.Close()
		if res.StatusCode >= 300 {
			t.Fatalf("fork from %s: %s", source, res.Status)
		}
	}
}

func TestInvalidConfigsAreRejected(t *testing.T) {
	n := newNode(t)
	for name, cfg := range map[string]httpapi.Config{
		"LongPollTimeout": {LongPollTimeout: -1},
		"BodyBytesMax":    {BodyBytesMax: 33 << 20},
		"ChunkBytes":      {ChunkBytes: -1},
		"BasePath":        {BasePath: "/"},
		"begin":           {BasePath: "v1"},
		"plain path":      {BasePath: "/a/../b"},
		"hides":           {BasePath: "/v1"},
		"CORSOrigins":     {CORSOrigins: []string{"example.com"}},
		"LiveReadersMax":  {LiveReadersMax: -1},
	} {
		if _, err := httpapi.New(cfg, n, n, n); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if _, err := httpapi.New(httpapi.Config{}, nil, n, n); err == nil {
		t.Error("New accepted a nil Consensus")
	}
	if _, err := httpapi.New(httpapi.Config{}, n, n, n); err != nil {
		t.Error(err)
	}
}
