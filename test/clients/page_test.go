package clients

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	bearerChecks      = 5 // number of checks in test/conformance/bearer.mjs
	otherOriginChecks = 3 // number of checks in test/conformance/page.mjs
	pageTimeout       = time.Minute
)

// pageResult is the result of the checks in a web page.
type pageResult struct {
	Checks        []string
	Error, Origin string
}

// TestTypeScriptClientWithAPIKey runs the same checks in Node.js and in a page in Chromium that has
// another origin than the server. A page with an origin that the server does not allow must get no
// access.
func TestTypeScriptClientWithAPIKey(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	pages := startPageServer(t)
	c, key := startWithAPIKey(t, 3, "create,append,read,delete,admin",
		append(longElectionTimeouts, "--cors-origins", pages.URL)...)
	follower := c.Followers()[0]

	out := runNode(t, clientTimeout, nil, "bearer.mjs", follower.URL(), key)
	if out.err != nil {
		t.Fatalf("%v\n%s", out.err, out.text)
	}
	lines := bytes.Split(bytes.TrimSpace(out.text), []byte("\n"))
	var got pageResult
	if err := json.Unmarshal(lines[len(lines)-1], &got); err != nil {
		t.Fatalf("%v in %s", err, out.text)
	}
	if len(got.Checks) != bearerChecks {
		t.Fatalf("Node.js: got %d checks, want %d: %q", len(got.Checks), bearerChecks, got.Checks)
	}
	t.Logf("Node.js: %q", got.Checks)

	chromium := harness.NeedChromium(t)
	query := url.Values{"base": {follower.URL()}, "key": {key}}
	got = pages.open(t, chromium, pages.URL+"/?"+query.Encode())
	if got.Error != "" || len(got.Checks) != bearerChecks || got.Origin != pages.URL {
		t.Fatalf("page with an allowed origin: got %+v, want %d checks at %s", got, bearerChecks, pages.URL)
	}
	t.Logf("page with origin %s: %q", got.Origin, got.Checks)

	query.Set("otherOrigin", "1")
	elsewhere := strings.Replace(pages.URL, "127.0.0.1", "localhost", 1)
	got = pages.open(t, chromium, elsewhere+"/?"+query.Encode())
	if got.Error != "" || len(got.Checks) != otherOriginChecks || got.Origin != elsewhere {
		t.Fatalf("page with another origin: got %+v, want %d checks at %s", got, otherOriginChecks, elsewhere)
	}
	if a, err := follower.Client().Get("/v1/stream/other-origin?offset=-1",
		harness.Headers("Authorization", "Bearer "+key)); err != nil || a.Status != 404 {
		t.Fatalf("the page with another origin created a stream: %s, %v", a, err)
	}
	t.Logf("page with origin %s: %q", got.Origin, got.Checks)
}

// pageServer serves a page that runs the checks and receives the result.
type pageServer struct {
	*httptest.Server
	results chan pageResult
}

func startPageServer(t *testing.T) *pageServer {
	t.Helper()
	script := filepath.Join(t.TempDir(), "page.js")
	out := runNode(t, clientTimeout, nil, "node_modules/rolldown/bin/cli.mjs", "page.mjs", "--file", script,
		"--format", "esm", "--platform", "browser")
	content, err := os.ReadFile(script)
	if err != nil {
		t.Fatalf("bundle the client: %v, %v\n%s", err, out.err, out.text)
	}
	p := &pageServer{results: make(chan pageResult, 1)}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = io.WriteString(w, `<!doctype html><title>Mainstem</title><script type="module" src="/page.js"></script>`)
	})
	mux.HandleFunc("GET /page.js", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
		_, _ = w.Write(content)
	})
	mux.HandleFunc("POST /result", func(_ http.ResponseWriter, r *http.Request) {
		var result pageResult
		if err := json.NewDecoder(r.Body).Decode(&result); err != nil {
			result.Error = err.Error()
		}
		p.results <- result
	})
	p.Server = httptest.NewServer(mux)
	t.Cleanup(p.Close)
	return p
}

// open opens a page in a new browser and returns the result that the page sends.
func (p *pageServer) open(t *testing.T, chromium, address string) pageResult {
	t.Helper()
	var text bytes.Buffer
	profile := t.TempDir()
	cmd := exec.Command(chromium, "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
		"--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--user-data-dir="+profile,
		"--remote-debugging-port=0", address)
	cmd.Env = append(os.Environ(), "HOME="+profile)
	cmd.Stdout, cmd.Stderr = &text, &text
	cmd.SysProcAttr = harness.OwnGroup()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	defer func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		<-exited
	}()
	select {
	case result := <-p.results:
		return result
	case err := <-exited:
		exited <- err
		t.Fatalf("chromium exited: %v\n%s", err, text.Bytes())
	case <-time.After(harness.Limit(pageTimeout)):
		t.Fatalf("got no result from the page within %v", pageTimeout)
	}
	return pageResult{}
}
