package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"mainstem/cmd/mainstem/cli"
	"mainstem/test/tiers"
)

// ofStreams runs mainstem stream against a server.
func ofStreams(t *testing.T, base, stdin string, args ...string) (out, notes string, code int) {
	t.Helper()
	var o, e strings.Builder
	code = run(t.Context(), cli.Invocation{Args: append([]string{"stream"}, args...),
		Environ: []string{"STREAM_URL=" + base}, Stdin: strings.NewReader(stdin), Stdout: &o, Stderr: &e})
	return o.String(), e.String(), code
}

func must(t *testing.T, base, stdin, want string, args ...string) string {
	t.Helper()
	out, notes, code := ofStreams(t, base, stdin, args...)
	if code != 0 {
		t.Fatalf("%q: exit %d, %s", args, code, notes)
	}
	if !strings.Contains(out+notes, want) {
		t.Fatalf("%q: got %q and %q, want %q", args, out, notes, want)
	}
	return out
}

func TestStreamCommands(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "created chat/1", "create", "chat/1", "--content-type=json", "--ttl=1h")
	must(t, base, "", "already exists", "create", "chat/1", "--content-type=json", "--ttl=1h")
	must(t, base, "", "appended to chat/1", "append", "chat/1", "--content-type=json", `{"n":1}`)
	must(t, base, "", "appended", "append", "chat/1", `[{"n":2}, {"n":3}]`) // the stream has the content type
	must(t, base, "{\"n\":4}\n\n {\"n\": 5} \n{\"n\":12345678901234567890}", "appended", "append", "chat/1", "--lines")
	want := `[{"n":1},{"n":2},{"n":3},{"n":4},{"n": 5},{"n":12345678901234567890}]` + "\n"
	if got := must(t, base, "", "", "read", "chat/1", "--quiet"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := must(t, base, "", "", "read", "chat/1", "--lines",
		"-q"); got != "{\"n\":1}\n{\"n\":2}\n{\"n\":3}\n{\"n\":4}\n{\"n\":5}\n{\"n\":12345678901234567890}\n" {
		t.Errorf("lines: got %s", got)
	}
	must(t, base, "", "3600 s", "show", "chat/1")
	must(t, base, "", "created chat/2", "fork", "chat/1", "chat/2")
	must(t, base, "", `"closed":true`, "close", "chat/1", "--json")
	must(t, base, "", `"closed":true`, "show", "chat/1", "--json")
	if got := must(t, base, "", "", "read", "chat/2", "-q"); got != want {
		t.Errorf("the fork: got %s", got)
	}
	must(t, base, "", "deleted chat/2", "delete", "chat/1", "chat/2")
}

func TestExitCodes(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "a", "--content-type=text/plain", "--closed")
	must(t, base, "", "", "create", "open", "--content-type=text/plain")
	// each chunk must follow the previous one
	must(t, base, "a\nb\nc\n", "appended", "append", "open", "--lines", "--batch-size=2", "--if-match=-1")
	_, tag, _ := strings.Cut(must(t, base, "", "ETag", "show", "open"), "ETag")
	must(t, base, "", "appended", "append", "open", "d", "--if-match", strings.TrimSpace(tag))
	file := filepath.Join(t.TempDir(), "keys.toml")
	reader := addKey(t, file, "--name=r", "--scopes=read")
	_, guarded := dev(t, "--auth-keys="+file)
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { panic(http.ErrAbortHandler) }))
	defer broken.Close()
	for name, c := range map[string]struct {
		base string
		args []string
		want int
		says string
	}{
		"no such stream": {base, []string{"read", "none"}, 3, "404 STREAM_NOT_FOUND"},
		"closed":         {base, []string{"append", "a", "x", "--content-type=text/plain"}, 4, "409 STREAM_CLOSED"},
		"another tail": {base, []string{"append", "open", "x", "--if-match=0000000000000001_0000000000000009"}, 4,
			"412 TAIL_MOVED"},
		"another type":        {base, []string{"create", "a", "--content-type=json"}, 4, "409"},
		"no credentials":      {guarded, []string{"read", "a"}, 5, "401 NO_CREDENTIALS"},
		"missing scope":       {guarded, []string{"create", "a", "--auth=Bearer " + reader}, 5, "403 NOT_ALLOWED"},
		"outcome unknown":     {broken.URL, []string{"append", "a", "x", "--content-type=text/plain"}, 6, "outcome unknown"},
		"no URL":              {"ftp://a/b", []string{"read", "a"}, 1, "STREAM_URL"},
		"bad name":            {base, []string{"read", "a/../b"}, 1, "segment"},
		"words and file":      {base, []string{"append", "a", "x", "--file=y"}, 1, "use one of them"},
		"resume, no producer": {base, []string{"append", "a", "--file=y", "--resume=z"}, 1, "--resume needs"},
		"bad size":            {base, []string{"append", "a", "x", "--batch-size=0"}, 1, "--batch-size"},
		"past time":           {base, []string{"create", "b", "--expires-at=2020-01-31T12:00:00Z"}, 1, "has passed"},
		"TTL below a second":  {base, []string{"create", "b", "--ttl=500ms"}, 1, "whole number of seconds"},
		"bad time":            {base, []string{"create", "b", "--expires-at=soon"}, 1, "--expires-at"},
	} {
		out, notes, code := ofStreams(t, c.base, "", c.args...)
		if code != c.want || !strings.Contains(notes, c.says) {
			t.Errorf("%s: got %d, %q, %q; want %d and %q", name, code, out, notes, c.want, c.says)
		}
	}
}

// flaky returns the URL of a proxy that executes every second append and then closes the connection
// without a response.
func flaky(t *testing.T, base string) (string, *atomic.Int64) {
	t.Helper()
	target, err := url.Parse(base)
	if err != nil {
		t.Fatal(err)
	}
	var posts, lost atomic.Int64
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: target.Scheme, Host: target.Host}) },
		ModifyResponse: func(r *http.Response) error {
			if r.Request.Method == http.MethodPost && posts.Add(1)%2 == 1 {
				lost.Add(1)
				panic(http.ErrAbortHandler)
			}
			return nil
		},
	}
	s := httptest.NewServer(proxy)
	t.Cleanup(s.Close)
	return s.URL + target.Path, &lost
}

func TestRetriedTransferIsStoredOnce(t *testing.T) {
	_, base := dev(t)
	through, lost := flaky(t, base)
	var content bytes.Buffer
	for i := range 20_000 {
		fmt.Fprintf(&content, "line %d of a file\n", i)
	}
	file := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(file, content.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, flags := range map[string][]string{"bytes": nil, "lines": {"--lines"}} {
		must(t, base, "", "", "create", name, "--content-type=text/plain")
		must(t, through, "", "appended",
			append([]string{"append", name, "--file=" + file, "--batch-size=16KiB", "--producer=p"}, flags...)...)
		if got := must(t, base, "", "", "read", name, "-q"); got != content.String() {
			t.Errorf("%s: got %d bytes, want %d, or others", name, len(got), content.Len())
		}
	}
	if lost.Load() < 20 {
		t.Errorf("only %d answers were lost", lost.Load())
	}
}

// TestInterruptedTransferIsResumed interrupts the command several times after some appends.
func TestInterruptedTransferIsResumed(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	target, err := url.Parse(base)
	if err != nil {
		t.Fatal(err)
	}
	content := bytes.Repeat([]byte("0123456789abcdef"), 64<<10) // 1 MiB
	dir := t.TempDir()
	file, state, out, kept := filepath.Join(dir, "in"), filepath.Join(dir, "state"), filepath.Join(dir, "out"),
		filepath.Join(dir, "offset")
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, base, "", "", "create", "big")
	stopAfter := func(n int64, args ...string) int {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var seen atomic.Int64
		proxy := &httputil.ReverseProxy{
			Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: target.Scheme, Host: target.Host}) },
			ModifyResponse: func(r *http.Response) error {
				if seen.Add(1) >= n {
					cancel() // the client may not see the response
				}
				return nil
			},
		}
		s := httptest.NewServer(proxy)
		defer s.Close()
		return run(ctx, cli.Invocation{Args: append([]string{"stream"}, args...),
			Environ: []string{"STREAM_URL=" + s.URL + target.Path}, Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard})
	}
	runs := 0
	for code := 1; code != 0; runs++ {
		if runs > 100 {
			t.Fatal("the transfer does not end")
		}
		code = stopAfter(7, "append", "big", "--content-type=application/octet-stream", "--file="+file,
			"--batch-size=16KiB", "--producer=p", "--resume="+state)
	}
	if runs < 5 {
		t.Errorf("it took only %d runs", runs)
	}
	if _, err := os.Stat(state); !os.IsNotExist(err) {
		t.Error("the state is still there")
	}
	must(t, base, "", "", "read", "big", "-q", "--output="+out, "--resume="+kept)
	must(t, base, "", "", "append", "big", "--content-type=application/octet-stream", "the end")
	must(t, base, "", "", "read", "big", "-q", "--output="+out, "--resume="+kept)
	got, err := os.ReadFile(out)
	if err != nil || !bytes.Equal(got, append(content, "the end"...)) {
		t.Fatalf("got %d bytes and %v, want %d", len(got), err, len(content)+7)
	}
}

func TestTailEndsWhenTheStreamIsClosed(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "log", "--content-type=json")
	must(t, base, "", "", "append", "log", `"before"`)
	var out buffer
	done := make(chan int, 1)
	go func() {
		done <- run(t.Context(), cli.Invocation{Args: []string{"stream", "tail", "log", "-q", "--url=" + base},
			Stdout: &out, Stderr: io.Discard})
	}()
	eventually(t, "the tail to print an append", func() bool {
		must(t, base, "", "", "append", "log", `"live"`)
		return strings.Contains(out.String(), "\"live\"\n")
	})
	must(t, base, "", "", "close", "log")
	if code := <-done; code != 0 {
		t.Errorf("exit %d", code)
	}
	if strings.Contains(out.String(), "before") {
		t.Error("the tail has older data")
	}
}

func TestTailSavesItsStartBeforeTheFirstData(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "log", "before")
	resume := filepath.Join(t.TempDir(), "offset")
	refusing := intercepted(t, base, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.URL.Query().Has("live") {
			if _, err := os.Stat(resume); err != nil {
				t.Error(err)
			}
			w.WriteHeader(http.StatusForbidden)
			return
		}
		server.ServeHTTP(w, r)
	})
	ofStreams(t, refusing, "", "tail", "log", "--resume", resume)
	must(t, base, "", "", "append", "log", "between", "--close")
	if got := must(t, base, "", "", "tail", "log", "--resume", resume); got != "between" {
		t.Fatalf("got %q, want the data between the runs", got)
	}
}

// TestLinesFromAPipeAreSentAtOnce checks that a line does not wait for the next one.
func TestLinesFromAPipeAreSentAtOnce(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "log", "--content-type=text/plain")
	r, w := io.Pipe()
	done := make(chan int, 1)
	go func() {
		done <- run(t.Context(), cli.Invocation{Args: []string{"stream", "append", "log", "--lines", "-q",
			"--url=" + base}, Stdin: r, Stdout: io.Discard, Stderr: io.Discard})
	}()
	for i := range 3 {
		line := fmt.Sprintf("line %d\n", i)
		if _, err := io.WriteString(w, line); err != nil {
			t.Fatal(err)
		}
		eventually(t, line, func() bool { return strings.HasSuffix(must(t, base, "", "", "read", "log", "-q"), line) })
	}
	w.Close()
	if code := <-done; code != 0 {
		t.Errorf("exit %d", code)
	}
}

func TestAppendCreatesAMissingStream(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "created new", "append", "new", "1", "--create", "--content-type=json")
	must(t, base, "", "appended", "append", "new", "2", "--create")
	must(t, base, "", "[1,2]", "read", "new")
	must(t, base, "", "", "create", "old", "--ttl=1d", "--retain-bytes=1G")
	must(t, base, "", "appended", "append", "old", "x", "--create")
	must(t, base, "", `"ttl_seconds":86400`, "ls", "old", "--json")
	must(t, base, "", "open   1 B   2", "ls", "old", "-l")
}

func TestAppendWithoutTheRightToReadAsksForTheContentType(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys.toml")
	key := addKey(t, keys, "--name", "device", "--scopes", "create,append")
	_, base := dev(t, "--storage-mode=memory", "--auth-keys", keys)
	must(t, base, "", "created", "create", "a", "--token", key, "--content-type=json")
	if _, notes, code := ofStreams(t, base, "", "append", "a", "1", "--token", key); code != 5 || !strings.Contains(notes, "pass --content-type") {
		t.Errorf("got exit %d, %s; want exit 5 and a remedy", code, notes)
	}
	must(t, base, "", "appended", "append", "a", "1", "--token", key, "--content-type=json")
}
