// Package heavy has ordinary programs that send many requests with one login token. test/attack checks that they
// succeed.
package heavy

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/auth"
	"mainstem/test/harness"
)

const (
	// Distance is the round trip between distant nodes.
	Distance = 30 * time.Millisecond

	neighbourInterval = 100 * time.Millisecond
)

// settings tolerate the pauses of a busy machine, because the programs repeat no write.
const settings = `
[auth.jwt]
key_path = %q
algorithms = ["HS256"]

[[auth.jwt.grants]]
streams = ["users/{sub}/**"]
scopes = ["read", "append", "create"]

[cluster]
submit_timeout = "1m"

[raft]
heartbeat_timeout = "2s"
election_timeout = "2s"
leader_lease_timeout = "2s"
`

// App is a cluster of three nodes that accepts login tokens.
type App struct {
	// URL is that of a follower, which all programs use.
	URL    string
	secret []byte
}

// Start starts a program of Mainstem, or harness.Binary for "". roundTrip is added between the nodes.
func Start(t testing.TB, program string, roundTrip time.Duration) *App {
	t.Helper()
	a := &App{secret: pem.EncodeToMemory(&pem.Block{Type: "SECRET", Bytes: []byte(rand.Text() + rand.Text())})}
	dir := t.TempDir()
	keys, config := filepath.Join(dir, "keys.pem"), filepath.Join(dir, "app.toml")
	for path, content := range map[string][]byte{keys: a.secret, config: fmt.Appendf(nil, settings, keys)} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cluster := harness.NewCluster(t, 3, "--config", config, "--join-token-file", harness.JoinTokenIn(t, dir))
	for _, n := range cluster.Nodes {
		n.Program = program
	}
	if roundTrip > 0 {
		cluster.SetDistance(roundTrip)
	}
	cluster.Start()
	cluster.WaitReady()
	for _, n := range cluster.Nodes {
		metrics, err := n.Client().Get("/metrics", a.signIn(t, map[string]any{"server": true}).header())
		if err == nil && strings.Contains(string(metrics.Body), "\nmainstem_raft_is_leader 0") {
			a.URL = n.URL()
		}
	}
	if a.URL == "" {
		t.Fatal("the cluster has no follower")
	}
	return a
}

// Run runs a program once, and returns the time of its work without the preparation. Another user reads all the
// time, because some releases give a user who is alone larger shares.
func (a *App) Run(t testing.TB, p Program) (took time.Duration, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Limit(time.Minute))
	defer cancel()
	c, neighbour := a.signIn(t, p.claims), a.signIn(t, map[string]any{"sub": "neighbour"})
	if err := p.prepare(ctx, c); err != nil {
		return 0, err
	}
	all, ctx := errgroup.WithContext(ctx)
	done := make(chan struct{})
	all.Go(func() error {
		for {
			if _, err := neighbour.do(ctx, "GET", "/v1/stream/users/neighbour/none", nil, http.StatusNotFound); err != nil {
				return err
			}
			select {
			case <-done:
				return nil
			case <-time.After(neighbourInterval):
			}
		}
	})
	all.Go(func() error {
		defer close(done)
		begin := time.Now()
		err := p.work(ctx, c)
		took = time.Since(begin)
		return err
	})
	err = all.Wait()
	return took, err
}

// client sends requests with one token.
type client struct {
	url, token string
	http       *http.Client
}

func (a *App) signIn(t testing.TB, claims map[string]any) *client {
	t.Helper()
	all := map[string]any{"exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(all, claims)
	token, err := auth.SignJWT(a.secret, "", all)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{MaxIdleConnsPerHost: 1000}
	t.Cleanup(transport.CloseIdleConnections)
	return &client{url: a.URL, token: token, http: &http.Client{Transport: transport}}
}

func (c *client) header(pairs ...string) http.Header {
	return harness.Headers(append([]string{"Authorization", "Bearer " + c.token, "Content-Type", "text/plain"}, pairs...)...)
}

// open returns an error unless the response has a status. It repeats only a read for which the leader has answered too
// late, which happens on a busy machine and is no limit.
func (c *client) open(ctx context.Context, method, target string, body io.Reader, status int, headers ...string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, c.url+target, body)
	if err != nil {
		return nil, err
	}
	r.Header = c.header(headers...)
	if sized, ok := body.(*sizedBody); ok {
		r.ContentLength = sized.length
	}
	res, err := c.http.Do(r)
	if err != nil || res.StatusCode == status {
		return res, err
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body) // The status is the error.
	if method == "GET" && strings.Contains(string(text), `"reason":"NO_LEADER"`) {
		return c.open(ctx, method, target, nil, status, headers...)
	}
	return nil, fmt.Errorf("%s %s: got %s %.300s, want %d", method, target, res.Status, text, status)
}

// sizedBody is sent with Content-Length.
type sizedBody struct {
	io.Reader
	length int64
}

// do returns the body of a response.
func (c *client) do(ctx context.Context, method, target string, body io.Reader, status int, headers ...string) (string, error) {
	res, err := c.open(ctx, method, target, body, status, headers...)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return string(text), err
}

func (c *client) create(ctx context.Context, name, text string, headers ...string) error {
	_, err := c.do(ctx, "PUT", harness.StreamPath(name), strings.NewReader(text), http.StatusCreated, headers...)
	return err
}

func (c *client) append(ctx context.Context, name, text string, headers ...string) error {
	_, err := c.do(ctx, "POST", harness.StreamPath(name), strings.NewReader(text), http.StatusNoContent, headers...)
	return err
}

// expect returns an error unless the first chunk of a stream is want.
func (c *client) expect(ctx context.Context, name, want string) error {
	got, err := c.do(ctx, "GET", harness.StreamPath(name)+"?offset=-1", nil, http.StatusOK)
	if err == nil && got != want {
		err = fmt.Errorf("%s has %d bytes %.50q, want %d bytes %.50q", name, len(got), got, len(want), want)
	}
	return err
}

// liveRead is an SSE connection.
type liveRead struct {
	name  string
	lines *bufio.Scanner
}

// follow begins a live read at the tail of a stream. It ends with ctx.
func (c *client) follow(ctx context.Context, name string) (liveRead, error) {
	res, err := c.open(ctx, "GET", harness.StreamPath(name)+"?offset=now&live=sse", nil, http.StatusOK) //nolint:bodyclose // ctx closes it.
	if err != nil {
		return liveRead{}, err
	}
	return liveRead{name, bufio.NewScanner(res.Body)}, nil
}

// expect returns an error unless the next data is want.
func (r liveRead) expect(want string) error {
	for r.lines.Scan() {
		if r.lines.Text() != "event: data" || !r.lines.Scan() {
			continue
		}
		if got := strings.TrimSpace(strings.TrimPrefix(r.lines.Text(), "data:")); got != want {
			return fmt.Errorf("the live read of %s got %q, want %q", r.name, got, want)
		}
		return nil
	}
	return fmt.Errorf("the live read of %s has ended before %q: %v", r.name, want, r.lines.Err())
}

// atOnce runs n steps concurrently, and returns the first error.
func atOnce(n int, step func(i int) error) error {
	var all errgroup.Group
	for i := range n {
		all.Go(func() error { return step(i) })
	}
	return all.Wait()
}
