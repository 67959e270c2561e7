package httpapi_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"mainstem/httpapi"
	"mainstem/internal/namewatch"
	"mainstem/stream"
)

// immediateBackend implements Consensus, Database and Cluster and responds immediately, so that
// benchmarks measure only this package.
type immediateBackend struct{ chunk stream.Chunk }

func (immediateBackend) Submit(context.Context, stream.Command) (stream.Result, error) {
	return stream.Result{Outcome: stream.Outcome{Next: stream.Offset{Incarnation: 1, Pos: 256}}}, nil
}
func (i immediateBackend) SubmitTimed(ctx context.Context, c stream.Command, _ func(string, time.Duration)) (stream.Result, error) {
	return i.Submit(ctx, c)
}
func (i immediateBackend) SubmitAll(ctx context.Context, commands []stream.Command, done func(int, stream.Result, error)) {
	for number, c := range commands {
		result, err := i.Submit(ctx, c)
		done(number, result, err)
	}
}
func (immediateBackend) WaitCurrent(context.Context) error { return nil }
func (immediateBackend) WaitDecided(context.Context) error { return nil }
func (immediateBackend) IsCurrent() bool                   { return true }
func (i immediateBackend) Info(stream.Name) (stream.Info, bool, error) {
	return i.chunk.Info, true, nil
}
func (immediateBackend) Producer(stream.Name, string) (stream.ProducerState, bool, error) {
	return stream.ProducerState{}, false, nil
}
func (immediateBackend) RemembersIDs(stream.Name, []stream.MessageID) (bool, error) {
	return false, nil
}
func (immediateBackend) FolderUsage(stream.Name) (stream.Usage, error) { return stream.Usage{}, nil }
func (immediateBackend) EachBlock(*stream.Digest, func(stream.Digest, stream.Block) bool) error {
	return nil
}
func (immediateBackend) RejectLate(stream.Command, func() stream.Time) (*stream.Rejection, bool, error) {
	return nil, false, nil
}
func (immediateBackend) KnownFolderUsage(stream.Name) (stream.Usage, bool) {
	return stream.Usage{}, true
}
func (i immediateBackend) ReadWithTimes(stream.Name, stream.From, int, stream.Memory, stream.TimeVisitor) (stream.Chunk, error) {
	return i.chunk, nil
}

func (i immediateBackend) ReadWithin(stream.Name, stream.From, int, stream.Memory) (stream.Chunk, error) {
	return i.chunk, nil
}

func (i immediateBackend) Watch(stream.Name) (func(stream.From, int) (stream.Chunk, <-chan struct{}, error), func()) {
	return func(stream.From, int) (stream.Chunk, <-chan struct{}, error) { return i.chunk, nil, nil }, func() {}
}
func (immediateBackend) Follow(stream.Name, func()) func() { return func() {} }
func (immediateBackend) EachAppendEnd(stream.Name, *stream.Chunk, func(stream.Offset)) error {
	panic("EachAppendEnd is only needed with StateOffsets")
}
func (immediateBackend) ReadSpan(stream.Span) ([]byte, error)      { return nil, nil }
func (immediateBackend) AppendStart(stream.Offset) (uint64, error) { return 0, nil }
func (immediateBackend) EachProducer(uint64, func(string, stream.ProducerState) bool) error {
	return nil
}
func (immediateBackend) List(string, stream.Name, func(stream.Name, *stream.State) bool) error {
	return nil
}
func (immediateBackend) WatchFolder(string, func(string) string) *namewatch.Watch { return nil }
func (immediateBackend) LeaderContact() (time.Time, bool)                         { return time.Now(), true }
func (immediateBackend) Leader() (string, time.Time, bool) {
	return "leader", time.Time{}, true
}
func (immediateBackend) LatestClock() time.Time { return time.Now() }
func (immediateBackend) LeaderProgress() uint64 { return 0 }

func (immediateBackend) ClusterID() string { return "" }

func (immediateBackend) Supports(byte) bool { return true }

// discardResponse is an http.ResponseWriter that discards the body.
type discardResponse struct{ header http.Header }

func (s *discardResponse) Header() http.Header         { return s.header }
func (s *discardResponse) Write(b []byte) (int, error) { return len(b), nil }
func (s *discardResponse) WriteHeader(int)             {}

func benchmark(b *testing.B, h http.Handler, method, target, body string) {
	r := request(method, target, body, "Content-Type", "application/octet-stream")
	b.ReportAllocs()
	for b.Loop() {
		if body != "" {
			r.Body = io.NopCloser(strings.NewReader(body))
		}
		h.ServeHTTP(&discardResponse{header: http.Header{}}, r)
	}
}

// BenchmarkEchoBaseline measures a handler that only reads the body and responds with 204.
func BenchmarkEchoBaseline(b *testing.B) {
	e := echo.New()
	e.POST("/v1/stream/*", func(c echo.Context) error {
		_, _ = io.Copy(io.Discard, c.Request().Body)
		return c.NoContent(http.StatusNoContent)
	})
	benchmark(b, e, http.MethodPost, "/v1/stream/s", strings.Repeat("x", 256))
}

func benchmarkServer(b *testing.B, i immediateBackend) *httpapi.Server {
	s, err := httpapi.New(httpapi.Config{}, i, i, i)
	if err != nil {
		b.Fatal(err)
	}
	return s
}

func BenchmarkAppend(b *testing.B) {
	benchmark(b, benchmarkServer(b, immediateBackend{}), http.MethodPost, "/v1/stream/s", strings.Repeat("x", 256))
}

// BenchmarkAppendWithTopLists differs from BenchmarkAppend by the counts for `mainstem top`.
func BenchmarkAppendWithTopLists(b *testing.B) {
	var i immediateBackend
	s, err := httpapi.New(httpapi.Config{Vitals: runVitals(b)}, i, i, i)
	if err != nil {
		b.Fatal(err)
	}
	benchmark(b, s, http.MethodPost, "/v1/stream/s", strings.Repeat("x", 256))
}

// BenchmarkAppendWithQuota differs from BenchmarkAppend by the check of a quota.
func BenchmarkAppendWithQuota(b *testing.B) {
	var i immediateBackend
	s, err := httpapi.New(httpapi.Config{Quotas: []httpapi.FolderQuota{{Folders: "*/", BytesMax: 1 << 50}}}, i, i, i)
	if err != nil {
		b.Fatal(err)
	}
	benchmark(b, s, http.MethodPost, "/v1/stream/s", strings.Repeat("x", 256))
}

func BenchmarkRead(b *testing.B) {
	end := stream.Offset{Incarnation: 1, Pos: 256}
	i := immediateBackend{chunk: stream.Chunk{
		Info: stream.Info{Incarnation: 1, ContentType: "text/plain", Tail: end}, Next: end, Body: [][]byte{make([]byte, 256)},
	}}
	benchmark(b, benchmarkServer(b, i), http.MethodGet, "/v1/stream/s?offset=0000000000000001_0000000000000000", "")
}

// changingBackend has a stream that changes during the first long-poll.
type changingBackend struct {
	immediateBackend
	memo  *atomic.Value
	reads *atomic.Int64
}

// ReadWithin returns data for the third read of each long-poll, which follows its first wait.
func (p changingBackend) ReadWithin(_ stream.Name, from stream.From, _ int, _ stream.Memory) (stream.Chunk, error) {
	if p.reads.Add(1)%3 == 0 {
		p.chunk.Memo = p.memo
		return p.chunk, nil
	}
	at, _ := from.Offset()
	return stream.Chunk{Info: stream.Info{Incarnation: 1, ContentType: "application/json", Tail: at}, From: at, Next: at}, nil
}

func (p changingBackend) Watch(stream.Name) (func(stream.From, int) (stream.Chunk, <-chan struct{}, error), func()) {
	return func(stream.From, int) (stream.Chunk, <-chan struct{}, error) {
		bell := make(chan struct{})
		close(bell)
		return stream.Chunk{}, bell, nil
	}, func() {}
}

// newChangingBackend returns a stream with one message for waiting readers.
func newChangingBackend() changingBackend {
	end := stream.Offset{Incarnation: 1, Pos: 256}
	return changingBackend{immediateBackend{stream.Chunk{
		Info: stream.Info{Incarnation: 1, ContentType: "application/json", Tail: end},
		From: stream.Offset{Incarnation: 1}, Next: end, Body: [][]byte{make([]byte, 256)},
	}}, new(atomic.Value), new(atomic.Int64)}
}

const pollTarget = "/v1/stream/s?offset=0000000000000001_0000000000000000&live=long-poll&cursor=12"

func BenchmarkLongPoll(b *testing.B) {
	p := newChangingBackend()
	s, err := httpapi.New(httpapi.Config{}, p, p, p)
	if err != nil {
		b.Fatal(err)
	}
	benchmark(b, s, http.MethodGet, pollTarget, "")
}

func (immediateBackend) Resolve(stream.Name, stream.Position) (stream.Offset, error) {
	return stream.Offset{}, nil
}

func (immediateBackend) ReadPage(stream.Name, stream.Page, stream.Memory) (stream.Chunk, error) {
	return stream.Chunk{}, nil
}

func (immediateBackend) PageAppends(stream.Name, stream.Page) ([]stream.AppendInfo, error) {
	return nil, nil
}

// BenchmarkSharedAppend measures a request with 64 parts.
func BenchmarkSharedAppend(b *testing.B) {
	now := time.Now() // The ticket must not expire.
	var i immediateBackend
	s, err := httpapi.New(httpapi.Config{Now: func() time.Time { return now }}, i, i, i)
	if err != nil {
		b.Fatal(err)
	}
	ticket := do(s, http.MethodPost, "/v1/stream/s", `"a"`, "Content-Type", "application/json", "Stream-Ticket", "new",
		"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0").header.Get("Stream-Ticket")
	part := `{"stream":"s","ticket":"` + ticket + `","producer_id":"p","producer_epoch":0,"producer_seq":1,"body":"\"token\""}`
	body := "[" + strings.Repeat(part+",", 63) + part + "]"
	if got := do(s, http.MethodPost, "/v1/appends", body).text(); strings.Count(got, "next_offset") != 64 {
		b.Fatalf("got %s", got)
	}
	benchmark(b, s, http.MethodPost, "/v1/appends", body)
}
