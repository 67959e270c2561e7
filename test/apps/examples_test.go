package apps

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// The programs of these tests check their own results. Each test runs its programs at the same time,
// because they mostly wait for the fake model.

func TestExamplesRun(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	s := startBehindHAProxy(t, "--stream-aliases=/streams,/chat")
	for _, p := range []program{
		startScript(t, s.origin, "examples/ai-sdk/chat.mjs"),
		startScript(t, s.origin, "examples/ai-sdk/chat.mjs --stop"),
		startScript(t, s.origin, "test/apps/aisdk-transport.mjs"),
		startScript(t, s.origin, "examples/tanstack-ai/chat.mjs"),
		startScript(t, s.origin, "examples/tanstack-transport.mjs"),
		startScript(t, s.origin, "examples/resumable.mjs"),
		startScript(t, s.origin, "examples/streamdb.mjs"),
		startScript(t, s.origin, "examples/yjs.mjs", portVariable(harness.FreeAddr(t))),
		startScript(t, s.origin, "examples/writer.py"),
	} {
		outputAfterSuccess(t, p)
	}

	a, err := s.Leader().Client().Get("/v1/streams", nil)
	if err != nil {
		t.Fatal(err)
	}
	var list struct{ Streams []map[string]any }
	if err := json.Unmarshal(a.Body, &list); err != nil || len(list.Streams) == 0 {
		t.Fatalf("got %s, want the streams of the examples", a)
	}
	for _, entry := range list.Streams {
		if entry["ttl_seconds"] == nil {
			t.Errorf("%s has no TTL", entry["name"])
		}
	}
}

func TestRecordedFrameworksWork(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	agents := harness.FreeAddr(t)
	s := startBehindHAProxy(t, "--webhooks-allow="+agents)
	for _, p := range []program{
		startScript(t, s.origin, "test/apps/replay-durable-stream.mjs chat"),
		startScript(t, s.origin, "test/apps/replay-durable-stream.mjs takeover"),
		startScript(t, s.origin, "test/apps/replay-electric-agents.mjs", portVariable(agents)),
	} {
		outputAfterSuccess(t, p)
	}
}

func TestReadersGetTheWillOfAKilledWriter(t *testing.T) {
	tiers.Require(t, tiers.Release)
	const lease = 5 * time.Second // of the examples
	harness.Parallel(t, harness.Busy)
	s := startBehindHAProxy(t)
	for name, p := range map[string]program{
		"AI SDK":        startScript(t, s.origin, "examples/ai-sdk/chat.mjs --kill"),
		"TanStack AI":   startScript(t, s.origin, "examples/tanstack-ai/chat.mjs --kill"),
		"durableStream": startScript(t, s.origin, "test/apps/replay-durable-stream.mjs kill"),
	} {
		took, err := time.ParseDuration(submatch(t, outputAfterSuccess(t, p), `ended (\d+) ms after`) + "ms")
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: the stream ended %v after the kill", name, took)
		harness.CheckRatio(t, "the will with "+name, took, lease, 1.2)
	}
}

func TestLostResponsesDuplicateNoTokens(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	node := harness.StartCluster(t, 3).Followers()[0]
	writer := startScript(t, startLossyProxy(t, node.Addr), "examples/writer.py")
	for _, p := range []program{
		startScript(t, startLossyProxy(t, node.Addr), "examples/ai-sdk/chat.mjs"),
		startScript(t, startLossyProxy(t, node.Addr), "examples/tanstack-transport.mjs"),
		startScript(t, startLossyProxy(t, node.Addr), "examples/resumable.mjs"),
		startScript(t, startLossyProxy(t, node.Addr), "test/apps/resumable-stream.mjs"),
	} {
		outputAfterSuccess(t, p)
	}

	a, err := node.Client().Read(submatch(t, outputAfterSuccess(t, writer), `/v1/stream/([^?]+)`), "-1", nil)
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for i := range 50 {
		want = append(want, fmt.Sprintf("w%d ", i+1))
	}
	if err := json.Unmarshal(a.Body, &got); err != nil || !slices.Equal(got, want) || !a.Closed() {
		t.Fatalf("writer.py: got %s, want a closed stream with %q", a, want)
	}
}

// startLossyProxy returns the URL of a proxy that ends some connections after the node has responded.
// It loses the first response and then every fifth, separately for PUT, append, heartbeat and close.
// The test fails unless the node recognises a repeated append.
func startLossyProxy(t *testing.T, addr string) string {
	t.Helper()
	var (
		mu       sync.Mutex // guards writes
		writes   = map[string]int{}
		repeated atomic.Bool
	)
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", addr },
		ErrorLog:     log.New(io.Discard, "", 0),
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ModifyResponse: func(response *http.Response) error {
			r := response.Request
			if r.Method != http.MethodPut && r.Method != http.MethodPost {
				return nil
			}
			if r.ContentLength > 0 && r.Header.Get("Producer-Id") != "" && response.StatusCode == http.StatusNoContent {
				repeated.Store(true)
			}
			kind := fmt.Sprint(r.Method, r.ContentLength > 0, r.Header.Get("Stream-Closed"), response.StatusCode)
			mu.Lock()
			defer mu.Unlock()
			writes[kind]++
			if writes[kind]%5 == 1 {
				return net.ErrClosed
			}
			return nil
		},
	})
	t.Cleanup(func() {
		server.Close()
		if !repeated.Load() {
			t.Error("a writer repeated no append with producer headers")
		}
	})
	return server.URL
}

// python is the interpreter that has the Python package.
const python = "sdk/python/.venv/bin/python"

// startScript starts a Node.js or Python program. command has its path in the repository and its arguments.
func startScript(t *testing.T, origin, command string, env ...string) program {
	t.Helper()
	args, interpreter := strings.Fields(command), "node"
	if filepath.Ext(args[0]) == ".py" {
		interpreter = python
	}
	args[0] = filepath.Join(harness.Root(t), args[0])
	return startProgram(t, append(env, "DS_URL="+origin), interpreter, args...)
}

// outputAfterSuccess waits until the program ends with exit code 0, and returns its output.
func outputAfterSuccess(t *testing.T, p program) string {
	t.Helper()
	code, err := p.Wait(stepTimeout)
	output := fileText(t, p.logPath)
	if code != 0 || err != nil {
		t.Fatalf("got exit code %d, %v, want 0; output:\n%s", code, err, output)
	}
	return output
}

func portVariable(addr string) string { return "PORT=" + addr[strings.LastIndex(addr, ":")+1:] }

func fileText(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func submatch(t *testing.T, text, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("got %q, want a match of %s", text, pattern)
	}
	return match[1]
}
