package attack

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// In a userRequest, {user} stands for the name of the user, and {n} for a number.
const (
	ownStream = "/v1/stream/users/{user}/"
	ownList   = "/v1/streams?prefix=users/{user}/"
)

var acceptsCompression = []string{"Accept-Encoding", "gzip, zstd"}

// userRequest is a kind of request. status is that of its first response on an idle node.
type userRequest struct {
	method, target, body string
	headers              []string // pairs of name and value
	status               int
}

// messages returns a JSON array of about n bytes that compression halves.
func messages(n int) string {
	var b strings.Builder
	for b.WriteString("[0"); b.Len() < n; {
		fmt.Fprintf(&b, `,"%x"`, rand.Uint64())
	}
	return b.String() + "]"
}

func greedyRequests() map[string]userRequest {
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	_, _ = io.WriteString(w, "["+strings.Repeat("1,", 2<<20)+"1]") // A buffer returns no error.
	_ = w.Close()
	get := func(target string, headers ...string) userRequest {
		return userRequest{"GET", target, "", headers, 200}
	}
	return map[string]userRequest{
		"reads":             get(ownStream + "large?offset=-1"),
		"compressed reads":  get(ownStream+"large?before=now&limit=4{n}", acceptsCompression...),
		"positions":         {"GET", ownStream + "large?offset=index:{n}", "", nil, 200},
		"heads":             {"HEAD", ownStream + "many/{n}", "", nil, 200},
		"long-polls":        get(ownStream + "large?offset=-1&live=long-poll"),
		"SSE":               get(ownStream + "large?offset=-1&live=sse"),
		"SSE at the tail":   get(ownStream + "short?offset=now&live=sse"),
		"lists":             get(ownList + "&limit=1000"),
		"live lists":        get(ownList + "&live=sse"),
		"usage":             get(ownList + "&usage=true"),
		"forbidden reads":   {"GET", "/v1/stream/users/ann/s/0", "", nil, 403},
		"appends":           {"POST", ownStream + "many/{n}", "1", []string{"Stream-Lease", "600"}, 204},
		"large appends":     {"POST", ownStream + "short", messages(8 << 20), nil, 204},
		"gzip appends":      {"POST", ownStream + "short", zipped.String(), []string{"Content-Encoding", "gzip"}, 204},
		"creates":           {"PUT", ownStream + "new/{n}", messages(16 << 10), nil, 201},
		"forks":             {"PUT", ownStream + "new/fork{n}", "", []string{"Stream-Forked-From", ownStream + "large"}, 201},
		"patches":           {"PATCH", ownStream + "many/{n}", "", []string{"Stream-TTL", "9999{n}"}, 204},
		"missing deletes":   {"DELETE", ownStream + "new/gone{n}", "", nil, 404},
		"erases of nothing": {"DELETE", ownList + "erased/&erase=true", "", nil, 200},
		"subscriptions": {"PUT", "/v1/stream/__ds/subscriptions/bob",
			`{"type":"pull-wake","pattern":"users/bob/many/*","wake_stream":"users/bob/short"}`, nil, 201},
	}
}

// user is a signed-in user.
type user struct {
	name, token, base string
	http              *http.Client
	streams           int // the limit of {n}
}

func newUser(t *testing.T, base, name, token string) *user {
	t.Helper()
	transport := &http.Transport{MaxIdleConnsPerHost: greedyConnections, DisableCompression: true,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if tcp, ok := conn.(*net.TCPConn); ok {
				err = tcp.SetLinger(0) // Abandoned connections would use up the ports of this machine.
			}
			return conn, err
		}}
	t.Cleanup(transport.CloseIdleConnections)
	return &user{name: name, token: token, base: base, http: &http.Client{Transport: transport, Timeout: patience,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
}

func (u *user) open(ctx context.Context, r userRequest, n int) (*http.Response, error) {
	fill := func(text string) string {
		return strings.ReplaceAll(strings.ReplaceAll(text, "{user}", u.name), "{n}", strconv.Itoa(n))
	}
	request, err := http.NewRequestWithContext(ctx, r.method, u.base+fill(r.target), strings.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	request.Header = harness.Headers("Authorization", "Bearer "+u.token, "Content-Type", "application/json")
	for i := 0; i < len(r.headers); i += 2 {
		request.Header.Set(r.headers[i], fill(r.headers[i+1]))
	}
	return u.http.Do(request)
}

// expect returns an error unless a request has its status. It does not wait for the end of a live read.
func (u *user) expect(ctx context.Context, r userRequest, n int) error {
	res, err := u.open(ctx, r, n)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	var body []byte
	if res.Header.Get("Content-Type") != "text/event-stream" {
		body, err = io.ReadAll(res.Body)
	}
	if err == nil && res.StatusCode != r.status {
		err = fmt.Errorf("%s %s: got %s %.300s, want %d", r.method, r.target, res.Status, body, r.status)
	}
	return err
}

func (u *user) createStreams(t *testing.T, folder string, n int) {
	t.Helper()
	var running sync.WaitGroup
	for first := range loadConnections {
		running.Go(func() {
			for i := first; i < n && !t.Failed(); i += loadConnections {
				if err := u.expect(t.Context(), userRequest{"PUT", ownStream + folder + "/{n}", "1", nil, 201}, i); err != nil {
					t.Error(err)
				}
			}
		})
	}
	running.Wait()
	u.streams = n
}

// prepareGreed creates the streams for the requests, and checks that the node accepts each kind.
func (u *user) prepareGreed(t *testing.T, kinds map[string]userRequest) {
	t.Helper()
	streams := 1000
	if tiers.Includes(tiers.Soak) {
		streams = 10_000 // the most that one request scans
	}
	u.createStreams(t, "many", streams)
	requests := []userRequest{
		{"PUT", ownStream + "large", "", nil, 201},
		{"PUT", ownStream + "short", "", []string{"Stream-Retention-Bytes", "1000000"}, 201},
	}
	for range 64 {
		requests = append(requests, userRequest{"POST", ownStream + "large", messages(128 << 10), nil, 204})
	}
	for _, r := range kinds {
		requests = append(requests, r)
	}
	for _, r := range requests {
		if err := u.expect(t.Context(), r, 1); err != nil {
			t.Fatal(err)
		}
	}
}

// repeat sends requests without a pause until ctx ends. Each fourth connection abandons its requests early.
// It calls served for each response with the usual status.
func (u *user) repeat(ctx context.Context, t *testing.T, kinds []userRequest, connection int, served func()) {
	t.Helper()
	for ctx.Err() == nil {
		limit := patience
		if connection%4 == 0 {
			limit = rand.N(100 * time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		r := kinds[rand.IntN(len(kinds))]
		if res, err := u.open(ctx, r, rand.IntN(u.streams)); err == nil { // The node may refuse or end any of them.
			if res.StatusCode == http.StatusInternalServerError {
				t.Errorf("%s %s: %s", r.method, r.target, res.Status)
			}
			if res.StatusCode == r.status || res.StatusCode == http.StatusOK { // A repeated PUT gets 200.
				served()
			}
			_, _ = io.Copy(io.Discard, res.Body)
			res.Body.Close()
		}
		cancel()
	}
}
