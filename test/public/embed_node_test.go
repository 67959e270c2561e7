package public

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/embed"
	"mainstem/httpapi"
	"mainstem/internal/pipenet"
)

func open(t *testing.T, cfg embed.Config) *embed.Node {
	t.Helper()
	n, err := embed.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func ask(t *testing.T, n *embed.Node, method, target, body string, want int) string {
	t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	r.Header.Set("Content-Type", "text/plain")
	w := httptest.NewRecorder()
	n.ServeHTTP(w, r)
	if w.Code != want {
		t.Fatalf("%s %s: got %d %s, want %d", method, target, w.Code, w.Body, want)
	}
	return w.Body.String()
}

func TestDataSurvivesARestart(t *testing.T) {
	cfg := embed.Config{Dir: t.TempDir()}
	n := open(t, cfg)
	ask(t, n, http.MethodPut, "/v1/stream/gid://app/Room/1", "", http.StatusCreated)
	ask(t, n, http.MethodPost, "/v1/stream/gid://app/Room/1", "one", http.StatusNoContent)
	if _, err := embed.Open(cfg); err == nil || !strings.Contains(err.Error(), cfg.Dir) {
		t.Fatalf("a second node in the directory: %v", err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	n = open(t, cfg)
	ask(t, n, http.MethodPost, "/v1/stream/gid://app/Room/1", "two", http.StatusNoContent)
	if got := ask(t, n, http.MethodGet, "/v1/stream/gid://app/Room/1?offset=-1", "", http.StatusOK); got != "onetwo" {
		t.Fatalf("got %q", got)
	}
}

// TestDataDirectoryIsPrivate opens a directory that all users of the machine can read.
func TestDataDirectoryIsPrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	old := filepath.Join(dir, "old")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(old, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	open(t, embed.Config{Dir: dir})
	for path, want := range map[string]os.FileMode{dir: 0o700, old: 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: got %v, %v; want %v", path, info.Mode().Perm(), err, want)
		}
	}
}

func TestNodeInMemoryWritesNoFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	for range 2 {
		n := open(t, embed.Config{InMemory: true})
		ask(t, n, http.MethodPut, "/v1/stream/s", "x", http.StatusCreated)
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Fatalf("left %v, %v", left, err)
	}
}

func TestStreamsExpire(t *testing.T) {
	n := open(t, embed.Config{InMemory: true})
	r := httptest.NewRequest(http.MethodPut, "/v1/stream/s", nil)
	r.Header.Set("Content-Type", "text/plain")
	r.Header.Set("Stream-TTL", "1")
	w := httptest.NewRecorder()
	n.ServeHTTP(w, r)
	if w.Code != http.StatusCreated {
		t.Fatal(w.Code)
	}
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		w := httptest.NewRecorder()
		n.ServeHTTP(w, httptest.NewRequest(http.MethodHead, "/v1/stream/s", nil))
		if w.Code == http.StatusNotFound || w.Code == http.StatusGone {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("the stream did not expire: got %d", w.Code)
		}
	}
}

// TestCloseEndsLiveReaders checks that the response of a live reader ends without an error.
func TestCloseEndsLiveReaders(t *testing.T) {
	n := open(t, embed.Config{InMemory: true})
	ask(t, n, http.MethodPut, "/v1/stream/s", "x", http.StatusCreated)
	server := httptest.NewServer(n)
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL+"/v1/stream/s?offset=-1&live=sse", nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	lines := bufio.NewReader(res.Body)
	if first, err := lines.ReadString('\n'); err != nil || first != "retry: 500\n" {
		t.Fatalf("got %q, %v", first, err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, lines); err != nil {
		t.Fatal(err)
	}
}

func TestInvalidConfigIsRejected(t *testing.T) {
	if _, err := embed.Open(embed.Config{InMemory: true, HTTP: httpapi.Config{Damaged: make(chan struct{})}}); err == nil ||
		!strings.Contains(err.Error(), "HTTP.Subscriptions, Webhooks and Damaged") {
		t.Errorf("got %v", err)
	}
	if _, err := embed.Open(embed.Config{InMemory: true, HTTP: httpapi.Config{BasePath: "x"}}); err == nil ||
		!strings.Contains(err.Error(), "BasePath") {
		t.Errorf("got %v", err)
	}
}

func TestAnOriginThatMatchesNothingGetsAWarning(t *testing.T) {
	var log strings.Builder
	n := open(t, embed.Config{InMemory: true, HTTP: httpapi.Config{CORSOrigins: []string{"https://*.com"}},
		Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err := n.Close(); err != nil || !strings.Contains(log.String(), "matches no page") {
		t.Fatalf("got %v and the log %s", err, &log)
	}
}

// In real time, a busy machine could reach the host's timeouts before the request reaches the node.
func TestLiveReadsOutlastTheTimeoutsOfTheHost(t *testing.T) {
	const timeout = 200 * time.Millisecond
	config := embed.Config{InMemory: true, HTTP: httpapi.Config{LongPollTimeout: 3 * timeout, SSEReconnectInterval: 3 * timeout}}
	for name, isHTTP2 := range map[string]bool{"HTTP/1": false, "HTTP/2": true} {
		for live, want := range map[string]int{"long-poll": http.StatusNoContent, "sse": http.StatusOK} {
			t.Run(name+"/"+live, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := open(t, config)
					ask(t, n, http.MethodPut, "/v1/stream/s", "", http.StatusCreated)
					listener := pipenet.Listen()
					server := &httptest.Server{Listener: listener, EnableHTTP2: isHTTP2,
						Config: &http.Server{Handler: n, ReadTimeout: timeout, WriteTimeout: timeout}}
					server.StartTLS()
					defer server.Close()
					server.Client().Transport.(*http.Transport).DialContext = listener.Dial
					res, err := server.Client().Get(server.URL + "/v1/stream/s?offset=now&live=" + live)
					if err != nil {
						t.Fatal(err)
					}
					defer res.Body.Close()
					if _, err := io.ReadAll(res.Body); err != nil || res.StatusCode != want {
						t.Fatalf("got %d and %v, want %d", res.StatusCode, err, want)
					}
				})
			})
		}
	}
}

func TestAnInvalidMaxFeatureLevelIsRefused(t *testing.T) {
	if _, err := embed.Open(embed.Config{InMemory: true, MaxFeatureLevel: 3}); err == nil || !strings.Contains(err.Error(), "MaxFeatureLevel") {
		t.Fatalf("got %v, want an error that names the field", err)
	}
}
