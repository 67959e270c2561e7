package httpapi_test

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"mainstem/auth"
	"mainstem/cluster/vitals"
	"mainstem/httpapi"
	"mainstem/httpapi/fastpath"
	"mainstem/stream"
)

// An append can arrive through the fast path, through net/http, or as a part of POST /v1/appends. These tests give each
// way its own node, send the same requests to all nodes, and compare the results.

// world is what the nodes of a test share: the clock and the credentials.
type world struct {
	t       *testing.T
	elapsed atomic.Int64
	clients *auth.Authenticator
	tokens  map[string]string
}

const tokenLifetime = time.Minute

func (w *world) now() time.Time { return time.Unix(1_800_000_000, w.elapsed.Load()) }

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) file(content string) string {
	path := filepath.Join(w.t.TempDir(), "file")
	w.must(os.WriteFile(path, []byte(content), 0o600))
	return path
}

// newWorld returns tokens of all kinds. Only "key" and "foreign key" do not expire after tokenLifetime.
func newWorld(t *testing.T) *world {
	w := &world{t: t, clients: &auth.Authenticator{}, tokens: map[string]string{"none": "", "unknown": "ms_unknown"}}
	expires, entries := w.now().Add(tokenLifetime), ""
	addKey := func(name, pattern string, expires time.Time, scopes ...string) {
		key, entry, err := auth.NewExpiringAPIKey(name, scopes, []string{pattern}, expires)
		w.must(err)
		w.tokens[name], entries = key, entries+entry
	}
	addKey("key", "**", time.Time{}, "read", "append", "create")
	addKey("foreign key", "other/*", time.Time{}, "append")
	addKey("short key", "*", expires, "append")
	var err error
	w.clients.APIKeys, err = auth.OpenAPIKeys(auth.APIKeysConfig{Path: w.file(entries), Now: w.now})
	w.must(err)

	secret := pem.EncodeToMemory(&pem.Block{Type: "SECRET", Bytes: make([]byte, 32)})
	w.tokens["JWT"], err = auth.SignJWT(secret, "", map[string]any{"server": true, "sub": "ann", "exp": expires.Unix()})
	w.must(err)
	w.clients.JWTs, err = auth.OpenJWTs(auth.JWTsConfig{KeyPath: w.file(string(secret)), Algorithms: []string{"HS256"},
		Leeway: -1, Cookie: "session", Now: w.now})
	w.must(err)

	payload := base64.RawURLEncoding.EncodeToString([]byte(
		`{"_rails":{"data":{"stream":"json","permissions":["write"]},"exp":"` + expires.Format(time.RFC3339) + `"}}`))
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(payload))
	w.tokens["signed URL"] = payload + "--" + hex.EncodeToString(mac.Sum(nil))
	w.clients.SignedURLs, err = auth.NewSignedURLs(auth.SignedURLsConfig{Secrets: [][]byte{secret}, Now: w.now})
	w.must(err)
	return w
}

// useService lets an authorisation service decide about requests without a token. It adds a header to some appends,
// and calls the user root an administrator.
func (w *world) useService() {
	service := httptest.NewServer(http.HandlerFunc(func(res http.ResponseWriter, r *http.Request) {
		res.Header().Set("Is-Admin", strconv.FormatBool(r.Header.Get("Cookie") == "user=root"))
		if r.Header.Get("Stream-Closed") != "" || r.Header.Get("X-Forwarded-Method") == http.MethodPut {
			http.Error(res, "refused", http.StatusForbidden)
		} else if r.Header.Get("Producer-Id") != "" {
			res.Header().Set("Stream-Labels", "by=service")
		}
	}))
	w.t.Cleanup(service.Close)
	var err error
	w.clients.ForwardAuth, err = auth.NewForwardAuth(auth.ForwardAuthConfig{URL: service.URL, CopyHeaders: []string{"Stream-Labels"},
		AdminHeader: "Is-Admin"})
	w.must(err)
}

// way is a node with one connection.
type way struct {
	*world
	node   *testNode
	server *httpapi.Server
	fast   *fastpath.Server // nil without the fast path
	log    logBuffer
	spans  *tracetest.SpanRecorder
	vitals *vitals.Monitor

	conn         net.Conn
	in           *bufio.Reader
	isWarm       bool // The fast path has the connection.
	fastRequests int  // without those that warm the connection up
}

var wayStreams = []string{"json", "text", "closing", "full/a", "auto/a", "auto/b", "missing", "a/../b"}

func (w *world) newWay(hasFastPath bool) *way {
	y := &way{world: w, node: newNode(w.t), spans: tracetest.NewSpanRecorder(), vitals: runVitals(w.t)}
	y.node.now = w.now
	for _, name := range wayStreams[:4] {
		y.node.apply(false, stream.Create{Name: stream.Name(name), ContentType: stream.ContentType(typeOfWayStream(name))})
	}
	y.server = y.node.serve(httpapi.Config{
		Authenticator: w.clients, CORSOrigins: []string{"https://app.example"}, BodyBytesMax: 1000, ClientRequestsPerSecond: 5,
		Rules:  []httpapi.StreamRule{{Pattern: "auto/*", CreateOnAppend: true, TTL: time.Hour}},
		Quotas: []httpapi.FolderQuota{{Folders: "full/", BytesMax: 1000}},
		Log:    slog.New(slog.NewJSONHandler(&y.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Tracer: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(y.spans)).Tracer("test"),
		Vitals: y.vitals,
	})
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(res http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/warm-up" {
			y.server.ServeHTTP(res, r)
			return
		}
		io.Copy(io.Discard, r.Body)
		res.WriteHeader(http.StatusNoContent)
	}))
	s.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context { return auth.WithConnection(ctx) }
	if hasFastPath {
		y.fast = fastpath.Install(s.Config, fastpath.Config{Handler: s.Config.Handler, Log: slog.Default(),
			AllowsPath: func(string) bool { return true }})
	}
	s.Start()
	w.t.Cleanup(s.Close)
	var err error
	y.conn, err = net.Dial("tcp", s.Listener.Addr().String())
	w.must(err)
	w.t.Cleanup(func() { y.conn.Close() })
	y.in = bufio.NewReader(y.conn)
	return y
}

func typeOfWayStream(name string) string {
	if name == "text" {
		return "text/plain"
	}
	return "application/json"
}

// wayAppend is one append. Its headers are pairs of a name and a value.
type wayAppend struct {
	stream, query, body string
	credential, headers []string
}

func (a *wayAppend) header(name string) string {
	if i := slices.Index(a.headers, name); i >= 0 {
		return a.headers[i+1]
	}
	return ""
}

type wayResponse struct {
	status int
	header http.Header
	body   string
}

func (y *way) exchange(target, body string, headers ...string) wayResponse {
	text := "POST " + target + " HTTP/1.1\r\nHost: node\r\n"
	for pair := range slices.Chunk(headers, 2) {
		text += pair[0] + ": " + pair[1] + "\r\n"
	}
	_, err := fmt.Fprintf(y.conn, "%sContent-Length: %d\r\n\r\n%s", text, len(body), body)
	y.must(err)
	res, err := http.ReadResponse(y.in, nil)
	y.must(err)
	content, err := io.ReadAll(res.Body)
	y.must(err)
	return wayResponse{res.StatusCode, res.Header, string(content)}
}

var durations = regexp.MustCompile(`dur=[0-9.]+`)

// single sends a single append. The response has no values that differ between nodes.
func (y *way) single(a wayAppend) wayResponse {
	var before uint64
	if y.fast != nil {
		for i := 0; i < fastpath.TakeOverAfter && !y.isWarm; i++ {
			y.exchange("/warm-up", "x")
		}
		before = y.fast.Requests()
	}
	r := y.exchange(base+a.stream+a.query, a.body, slices.Concat(a.credential, a.headers)...)
	wasFast := y.fast != nil && y.fast.Requests() > before
	if y.isWarm = wasFast && r.status < http.StatusBadRequest; wasFast {
		y.fastRequests++
	}
	r.header.Del("Date")
	if r.header.Get("Stream-Ticket") == y.server.AppendTicket(a.stream, a.header("Producer-Id")) {
		r.header.Set("Stream-Ticket", "valid")
	}
	for i, value := range r.header["Server-Timing"] {
		r.header["Server-Timing"][i] = durations.ReplaceAllString(value, "")
	}
	return r
}

// wayResult is what both a single append and a part return.
type wayResult struct {
	status                int
	offset, index, reason string
}

func (r wayResponse) result() wayResult {
	var problem struct{ Reason string }
	json.Unmarshal([]byte(r.body), &problem) // A success has no body.
	return wayResult{r.status, r.header.Get("Stream-Next-Offset"), r.header.Get("Stream-Next-Index"), problem.Reason}
}

// part sends an append as the only part of a batched request.
func (y *way) part(a wayAppend) wayResult {
	body, err := json.Marshal([]part{{
		"stream": a.stream, "ticket": y.server.AppendTicket(a.stream, a.header("Producer-Id")), "body": a.body,
		"producer_id": a.header("Producer-Id"), "producer_epoch": json.Number(a.header("Producer-Epoch")),
		"producer_seq": json.Number(a.header("Producer-Seq")), "content_type": a.header("Content-Type"),
		"incarnation": a.header("Stream-Incarnation"), "labels": a.header("Stream-Labels"),
	}})
	y.must(err)
	r := y.exchange("/v1/appends"+a.query, string(body), a.credential...)
	if r.status != http.StatusOK {
		return r.result()
	}
	var shared struct {
		Results [1]struct {
			Status  int
			Offset  string      `json:"next_offset"`
			Index   json.Number `json:"next_index"`
			Problem struct{ Reason string }
		}
	}
	y.must(json.Unmarshal([]byte(r.body), &shared))
	p := shared.Results[0]
	return wayResult{p.Status, p.Offset, string(p.Index), p.Problem.Reason}
}

// stored describes all streams with their data.
func (y *way) stored() (lines []string) {
	for _, name := range wayStreams {
		chunk, err := y.node.log.Read(stream.Name(name), stream.From{}, 1<<20)
		info, infoErr := json.Marshal(chunk.Info)
		y.must(infoErr)
		lines = append(lines, fmt.Sprintf("%s %v %s %q", name, err, info, bytes.Join(chunk.Body, nil)))
	}
	return lines
}

// observed returns the request log, the spans and the counters.
func (y *way) observed() (lines []string) {
	for _, entry := range y.log.requests(y.t) {
		maps.DeleteFunc(entry, func(key string, _ any) bool {
			return slices.Contains([]string{"time", "event.duration", "trace_id", "span_id"}, key)
		})
		lines = append(lines, fmt.Sprint(entry))
	}
	for _, span := range y.spans.Ended() {
		attributes, err := json.Marshal(span.Attributes())
		y.must(err)
		lines = append(lines, fmt.Sprint(span.Name(), span.Parent().TraceID(), span.Status(), string(attributes)))
	}
	return append(lines, regexp.MustCompile(`(?m)^mainstem_\w+(_total|_count|_bytes)\b.*`).FindAllString(y.server.MetricsText(), -1)...)
}

func wantSameLines(t *testing.T, what string, got, want []string) {
	t.Helper()
	for i := range max(len(got), len(want)) {
		if g, w := got[min(i, len(got)):min(i+1, len(got))], want[min(i, len(want)):min(i+1, len(want))]; !slices.Equal(g, w) {
			t.Fatalf("%s: got\n%s\nwant\n%s", what, g, w)
		}
	}
}

// appendMaker makes good and bad appends.
type appendMaker struct {
	*rand.Rand
	*world
	forParts bool              // It uses only what a part can have.
	seqs     map[string]int    // the next one of the producer, by stream
	tails    map[string]string // by stream
}

// usually returns the first value in most cases, and otherwise one of the others.
func (m *appendMaker) usually(first string, others ...string) string {
	if m.IntN(6) > 0 {
		return first
	}
	return others[m.IntN(len(others))]
}

func (m *appendMaker) next() (a wayAppend) {
	m.elapsed.Add(int64(m.IntN(300)) * int64(time.Millisecond))
	a.stream = m.usually(wayStreams[m.IntN(5)], wayStreams[5:]...)
	a.body = m.usually(fmt.Sprintf(`{"n":%d}`, m.IntN(1000)), "[1, 2]", "[]", "{", "")
	token := m.tokens[m.usually(m.usually("key", "JWT"), slices.Sorted(maps.Keys(m.tokens))...)]
	switch place := m.usually("header", "header", "query", "cookie"); {
	case token == "":
	case place == "query":
		a.query = "?token=" + url.QueryEscape(token)
	case place == "cookie":
		a.credential = []string{"Cookie", "session=" + token}
	default:
		a.credential = []string{"authorization", "Bearer " + token}
	}
	a.headers = []string{"Content-Type", m.usually(typeOfWayStream(a.stream), "text/html", "application/json; charset=utf-8", "bad")}
	if m.forParts || m.IntN(2) == 0 {
		seq := m.seqs[a.stream]
		a.headers = append(a.headers, "Producer-Id", "p", "Producer-Epoch", m.usually("1", "1", "1", "0", "-1"),
			"Producer-Seq", m.usually(strconv.Itoa(seq), "0", strconv.Itoa(seq+100)))
	}
	m.add(&a, "Stream-Incarnation", "1", "2", "99", "x")
	m.add(&a, "Stream-Labels", "a=b", "a=", "=%")
	if m.forParts {
		a.headers = append(a.headers, "Stream-Rules", "none")
	} else {
		m.addSingle(&a)
	}
	return a
}

// add gives some appends a header with one of the values. A few single appends get it twice.
func (m *appendMaker) add(a *wayAppend, name string, values ...string) {
	for more := m.IntN(16) == 0; more; more = !m.forParts && m.IntN(10) == 0 {
		a.headers = append(a.headers, name, values[m.IntN(len(values))])
	}
}

func (m *appendMaker) addSingle(a *wayAppend) {
	tail := cmp.Or(m.tails[a.stream], "-1")
	m.add(a, "If-Match", `"`+tail+`"`, `"-1", "`+tail+`"`, `"-1"`, "*", "bad")
	m.add(a, "If-None-Match", `"-1"`, "*")
	m.add(a, "Stream-Expected-Offset", tail, "-1")
	m.add(a, "Stream-Seq", fmt.Sprintf("%020d", m.elapsed.Load()), "0", "")
	m.add(a, "stream-checkpoint", "c", "bad name")
	m.add(a, "Stream-Lease", "3600", "0", "x")
	m.add(a, "Stream-Will", `"gone"`)
	m.add(a, "Stream-Rules", "none", "bad")
	m.add(a, "Stream-Ticket", "new")
	m.add(a, "Stream-Timing", "true")
	m.add(a, "Origin", "https://app.example", "https://other.example")
	m.add(a, "Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
	if a.stream == "closing" {
		m.add(a, "Stream-Closed", "true", "false")
		m.add(a, "Stream-Close-Reason", "lease_expired", "bad")
	}
	switch m.IntN(25) {
	case 0:
		a.body = `"` + strings.Repeat("x", 1000) + `"`
	case 1:
		var packed bytes.Buffer
		z := gzip.NewWriter(&packed)
		z.Write([]byte(a.body))
		z.Close()
		a.body, a.headers = packed.String(), append(a.headers, "Content-Encoding", m.usually("gzip", "br"))
	}
}

func (m *appendMaker) note(a wayAppend, r wayResult) {
	if r.status == http.StatusOK {
		m.seqs[a.stream]++
	}
	m.tails[a.stream] = cmp.Or(r.offset, m.tails[a.stream])
}

func TestAllWaysOfAnAppendHaveTheSameResults(t *testing.T) {
	const appends = 600 // They last longer than tokenLifetime.
	seen := map[int]bool{}
	for seed := range uint64(4) {
		w := newWorld(t)
		m := appendMaker{rand.New(rand.NewPCG(seed, 0)), w, seed%2 == 0, map[string]int{}, map[string]string{}}
		if seed == 3 {
			w.useService()
		}
		standard, fast, shared := w.newWay(false), w.newWay(true), w.newWay(false)
		for i := range appends {
			a := m.next()
			want := standard.single(a)
			if got := fast.single(a); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("seed %d, append %d, %q: the fast path returns\n%v\nwant\n%v", seed, i, a, got, want)
			}
			if m.forParts {
				if got := shared.part(a); got != want.result() {
					t.Fatalf("seed %d, append %d, %q: the part returns\n%v\nwant\n%v", seed, i, a, got, want)
				}
			}
			m.note(a, want.result())
			seen[want.status] = true
		}
		if fast.fastRequests < appends*3/4 {
			t.Fatalf("seed %d: the fast path has served only %d requests", seed, fast.fastRequests)
		}
		if stored := standard.stored()[0]; !strings.Contains(stored, `{\"n\":`) {
			t.Fatalf("seed %d: the first stream has no data: %s", seed, stored)
		}
		wantSameLines(t, "data of the fast path", fast.stored(), standard.stored())
		wantSameLines(t, "log, traces and metrics of the fast path", fast.observed(), standard.observed())
		if m.forParts {
			wantSameLines(t, "data of the parts", shared.stored(), standard.stored())
		}
	}
	for _, status := range []int{200, 204, 400, 401, 403, 404, 409, 412, 413, 429} {
		if !seen[status] {
			t.Errorf("no append has got the status %d", status)
		}
	}
}

func TestAnOpenConnectionRefusesACredentialAsSoonAsItEnds(t *testing.T) {
	expire := func(w *world) { w.elapsed.Add(int64(tokenLifetime + 1)) }
	revoke := func(w *world) { w.must(w.clients.SignedURLs.Replace([][]byte{make([]byte, 16)})) }
	for _, test := range []struct {
		token string
		end   func(*world)
	}{{"short key", expire}, {"JWT", expire}, {"signed URL", expire}, {"signed URL", revoke}} {
		w := newWorld(t)
		standard, fast, shared := w.newWay(false), w.newWay(true), w.newWay(false)
		for seq, want := range []int{http.StatusOK, http.StatusOK, http.StatusUnauthorized} {
			if want != http.StatusOK {
				test.end(w)
			}
			a := wayAppend{stream: "json", body: "1", credential: []string{"Authorization", "Bearer " + w.tokens[test.token]},
				headers: []string{"Content-Type", "application/json", "Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", strconv.Itoa(seq)}}
			got := [3]int{standard.single(a).status, fast.single(a).status, shared.part(a).status}
			if got != [3]int{want, want, want} || fast.fastRequests != seq+1 {
				t.Fatalf("%s, append %d: got %v and %d requests of the fast path, want %d", test.token, seq, got, fast.fastRequests, want)
			}
		}
	}
}

func TestTheServiceDecidesAboutItsHeadersOnEachWay(t *testing.T) {
	w := newWorld(t)
	w.useService()
	for _, user := range []string{"ann", "root"} {
		for _, hasFastPath := range []bool{false, true} {
			y := w.newWay(hasFastPath)
			for _, step := range []struct {
				headers []string
				want    stream.Labels
			}{
				{nil, ""},
				{[]string{"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0"}, "by=service"},
			} {
				r := y.single(wayAppend{stream: "json", body: "1", credential: []string{"Cookie", "user=" + user},
					headers: append(step.headers, "Content-Type", "application/json", "Stream-Labels", "by=client")})
				chunk, err := y.node.log.Read("json", stream.From{}, 1<<20)
				w.must(err)
				if r.status >= http.StatusBadRequest || y.isWarm != hasFastPath || chunk.Info.Labels != step.want {
					t.Errorf("%s, fast path %v: got %v and the labels %q, want %q", user, y.isWarm, r, chunk.Info.Labels, step.want)
				}
			}
		}
	}
}
