package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/cmd/mainstem/cli"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// intercepted returns the base URL of a proxy for a server. handle can pass a request to the server.
func intercepted(t *testing.T, base string, handle func(http.ResponseWriter, *http.Request, http.Handler)) string {
	u, _ := url.Parse(base)
	server := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: u.Scheme, Host: u.Host})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, server) }))
	t.Cleanup(proxy.Close)
	return proxy.URL + u.Path
}

func importFails(t *testing.T, base string, wantCode int, says string, args ...string) {
	t.Helper()
	_, notes, code := tool(t, base, "", append([]string{"import"}, args...)...)
	if code != wantCode || !strings.Contains(notes, says) {
		t.Fatalf("%q: exit %d, %s; want %d, %s", args, code, notes, wantCode, says)
	}
}

func wantStreamData(t *testing.T, base, name, want string) {
	t.Helper()
	if got := must(t, base, "", "", "read", name, "-q"); got != want {
		t.Fatalf("%s: got %q, want %q", name, got, want)
	}
}

func TestImportFromSeparatesTokensAndLimitsConnections(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	_, to := dev(t)
	for i := range 40 {
		must(t, from, "", "created", "create", fmt.Sprint("s/", i), "data")
	}
	var mu sync.Mutex
	connections := map[string]bool{}
	withToken := func(base, want string) string {
		return intercepted(t, base, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if got := r.Header.Get("Authorization"); got != want {
				t.Errorf("%s %s: got %q, want %q", r.Method, r.URL, got, want)
			}
			if want == "Bearer old" {
				mu.Lock()
				connections[r.RemoteAddr] = true
				mu.Unlock()
			}
			r.Header.Del("Authorization")
			server.ServeHTTP(w, r)
		})
	}
	target := withToken(to, "Bearer new")
	works(t, target, "", "40 of 40", "import", "--token=new", "--from", withToken(from, "Bearer old"),
		"--from-token=old", "--parallel=3")
	if len(connections) > 4 { // The client may close the connection of the listing.
		t.Fatalf("the source had %d connections", len(connections))
	}
	works(t, target, "", "11 of 11", "import", "--token=new", "--from", withToken(from, ""), "--prefix=s/1")
	redirect := intercepted(t, from, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		http.Redirect(w, r, target+"/s/1", http.StatusTemporaryRedirect)
	})
	importFails(t, withToken(to, ""), 1, "307", "--from", redirect, "--from-token=old", "s/1")
}

func TestImportFromStoresUncertainAppendsOnce(t *testing.T) {
	_, from := dev(t)
	_, to := dev(t)
	for _, fault := range []string{"lost-request", "lost-response", "late-request"} {
		must(t, from, "", "created", "create", fault, "aaaa")
		var failed atomic.Bool
		target := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if r.Method != http.MethodPost || failed.Swap(true) {
				server.ServeHTTP(w, r)
				return
			}
			switch fault {
			case "late-request": // of a process that was killed
				tool(t, to, "aaa", "stream", "append", fault)
				server.ServeHTTP(w, r)
				return
			case "lost-response":
				server.ServeHTTP(httptest.NewRecorder(), r)
			}
			panic(http.ErrAbortHandler)
		})
		works(t, target, "", "1 of 1", "import", "--from", from, fault)
		wantStreamData(t, to, fault, "aaaa")
	}
}

func TestImportFromKeepsDifferentStreams(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	_, to := dev(t)
	for name, existing := range map[string][]string{"other": {"abX"}, "longer": {"abcXe"},
		"closed": {"abcd", "--closed"}, "closed-early": {"ab", "--closed"}, "type": {"ab", "--content-type=a/b"}} {
		must(t, from, "", "created", "create", name, "abcd")
		must(t, to, "", "created", append([]string{"create", name}, existing...)...)
		importFails(t, to, 4, "a different stream", "--from", from, name)
		works(t, to, "", "1 skipped", "import", "--from", from, name, "--on-conflict=skip")
		wantStreamData(t, to, name, existing[0])
		works(t, to, "", "deleted a different stream", "import", "--from", from, name, "--on-conflict=replace")
		wantStreamData(t, to, name, "abcd")
	}
	alias := intercepted(t, from, func(w http.ResponseWriter, r *http.Request, s http.Handler) { s.ServeHTTP(w, r) })
	works(t, from, "", "0 failed; copied 0 B", "import", "--from", alias, "--on-conflict=replace")
	must(t, from, "", "", "delete", "other")
	importFails(t, to, 3, "other: the stream does not exist", "--from", from, "other", "--on-conflict=replace")
	wantStreamData(t, to, "other", "abcd")
}

func TestImportFromResumesATrimmedStream(t *testing.T) {
	_, from := dev(t)
	_, to := dev(t)
	resume := "--resume=" + filepath.Join(t.TempDir(), "positions")
	must(t, from, "", "created", "create", "s", "aa")
	trimAndAppend := func() {
		_, tail, _ := strings.Cut(must(t, from, "", "", "show", "s", "--json"), `"next_offset":"`)
		tail, _, _ = strings.Cut(tail, `"`)
		must(t, from, "", "", "trim", "s", tail)
		must(t, from, "aa", "appended", "append", "s")
	}
	trimAndAppend()
	works(t, to, "", "1 of 1", "import", "--from", from, resume)
	trimAndAppend()
	importFails(t, to, 1, "trimmed", "--from", from) // The data is equal, but at another position.
	works(t, to, "", "1 of 1", "import", "--from", from, resume)
	wantStreamData(t, to, "s", "aaaa")
	importFails(t, to, 1, "does not belong", "--from", from+"/other", resume)
}

func TestImportFromFollowsNewStreams(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	_, to := dev(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, cli.Invocation{Args: []string{"import", "--url", to, "--from", from, "--follow"},
			Stdout: io.Discard, Stderr: io.Discard})
	}()
	for _, step := range [][]string{{`"ttl_seconds":3600`, "create", "a", "--ttl=1h"}, {`"closed":true`, "close", "a"},
		{`"retention_age_seconds":3600`, "create", "b", "--retain-age=1h"},
		{`"labels":{"x":"1"}`, "update", "a", "--label=x=1"}, {`"labels":{"y":"2"}`, "update", "a", "--label=x=", "--label=y=2"},
		{`"next_index":0,"close_reason"`, "update", "a", "--label=y="}} {
		must(t, from, "", "", step[1:]...)
		harness.Eventually(t, time.Minute, step[0], func() error {
			if out, notes, _ := tool(t, to, "", "stream", "show", step[2], "--json"); !strings.Contains(out, step[0]) {
				return fmt.Errorf("got %s%s", out, notes)
			}
			return nil
		})
	}
	stop()
	if got := <-code; got != 0 {
		t.Fatalf("exit %d", got)
	}
}

func TestImportFromRejectsInvalidInput(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, to := dev(t)
	from := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		h := w.Header()
		h.Set("Stream-Next-Offset", map[string]string{"HEAD": "9", "GET": "1"}[r.Method])
		switch filepath.Base(r.URL.Path) {
		case "cached":
			h.Set("Stream-Up-To-Date", "true")
		case "expired":
			h.Set("Stream-Expires-At", "2020-01-01T00:00:00Z")
		case "streams":
			http.NotFound(w, r)
		}
	})
	many := filepath.Join(t.TempDir(), "names")
	os.WriteFile(many, []byte(strings.Repeat("a\n", 1_000_001)), 0o600)
	importFails(t, to, 1, "do not increase", "--from", from, "endless")
	importFails(t, to, 1, "ends before its tail", "--from", from, "cached")
	importFails(t, to, 3, "has expired", "--from", from, "expired")
	importFails(t, to, 3, "--names", "--from", from)
	importFails(t, to, 1, "1 to 1000000 names", "--from", from, "--names", many)
	importFails(t, to, 1, "1 to 1000000 names", "--from", from, "--names", os.DevNull)
	importFails(t, to, 1, "does not belong", "--from", from, "--resume", many)
	importFails(t, to, 1, `stream "../admin"`, "--from", from, "../admin")
	importFails(t, to, 1, "use 1 to 64", "--from", from, "--parallel=65")
	importFails(t, to, 1, "use --from-token", "--from", "http://user:secret@127.0.0.1:1")
	importFails(t, to, 1, "add --from", "--follow")
}

func TestImportFromKeepsWritesAfterTheSwitchOver(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	_, to := dev(t)
	resume := "--resume=" + filepath.Join(t.TempDir(), "positions")
	must(t, from, "", "created", "create", "s", "old")
	works(t, to, "", "copying from "+from+" to "+to, "import", "--from", from, resume)
	must(t, to, "NEW", "appended", "append", "s")
	importFails(t, to, 4, "may already use", "--from", from, "--on-conflict=replace")
	importFails(t, to, 4, "may already use", "--from", from, "--on-conflict=replace", resume)
	must(t, from, "late", "appended", "append", "s")
	importFails(t, to, 4, "may already use", "--from", from, "--on-conflict=replace", resume)
	works(t, to, "", "1 skipped", "import", "--from", from, "--on-conflict=skip", resume)
	wantStreamData(t, to, "s", "oldNEW")
	must(t, to, "", "", "delete", "s")
	works(t, to, "", "1 of 1", "import", "--from", from, resume)
	wantStreamData(t, to, "s", "oldlate")
}

func TestImportFromVerifiesStoredPositions(t *testing.T) {
	_, to := dev(t)
	_, other := dev(t)
	var data atomic.Value
	var sent atomic.Int64
	from := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, _ http.Handler) { // Offsets count bytes.
		all := data.Load().(string)
		w.Header().Set("Content-Type", "text/plain")
		w.Header().Set("Stream-Next-Offset", strconv.Itoa(len(all)))
		w.Header().Set("Stream-Up-To-Date", "true")
		if offset, err := strconv.Atoi(r.URL.Query().Get("offset")); err == nil {
			rest := all[max(offset, 0):]
			sent.Store(int64(len(rest)))
			io.WriteString(w, rest)
		}
	})
	resume := "--resume=" + filepath.Join(t.TempDir(), "positions")
	for _, content := range []string{"AA", "AAAA", "AAAA"} {
		data.Store(content)
		works(t, to, "", "1 of 1", "import", "--from", from, "s", resume)
	}
	if got := sent.Load(); got != 2 {
		t.Fatalf("the last run has read %d bytes, want 2", got)
	}
	for _, createdAgain := range []string{"BBBB", "BBBBCC"} {
		data.Store(createdAgain)
		importFails(t, to, 4, "1 failed", "--from", from, "s", resume)
	}
	wantStreamData(t, to, "s", "AAAA")
	data.Store("AAAA")
	must(t, other, "", "created", "create", "s", "XXXX", "--content-type=text/plain")
	importFails(t, other, 4, "1 failed", "--from", from, "s", resume)
}

func TestImportFromExplainsMistakes(t *testing.T) {
	_, from := dev(t)
	_, to := dev(t)
	must(t, from, "", "created", "create", "notes", "a")
	importFails(t, to, 3, "must be a base URL", "--from", from+"/notes")
	importFails(t, from, 1, "the same server", "--from", strings.Replace(from, "127.0.0.1", "localhost", 1)+"/")
	file := filepath.Join(t.TempDir(), "names")
	os.WriteFile(file, []byte("\uFEFFnotes\r\n"), 0o600)
	importFails(t, to, 1, "use --input", file)
	importFails(t, to, 1, "use --input", "--from", file)
	importFails(t, to, 3, "use --names", "--from", from, file)
	works(t, to, "", "1 of 1", "import", "--from", from, "--names", file)
}

func TestImportFromBehindACacheCopiesAllOrFails(t *testing.T) {
	_, from := dev(t, "--chunk-bytes=1KiB")
	_, to := dev(t)
	data := strings.Repeat("x", 5000)
	must(t, from, "", "created", "create", "s", "--ttl=1h")
	must(t, from, data, "appended", "append", "s", "--batch-size=1000", "--close")
	cache := func(hasListing bool) string {
		return intercepted(t, from, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if r.URL.Path == "/v1/streams" && !hasListing {
				http.NotFound(w, r)
				return
			}
			get := r.Clone(r.Context())
			get.Method = http.MethodGet
			server.ServeHTTP(w, get)
		})
	}
	importFails(t, to, 1, "the lifetime of the stream is unknown", "--from", cache(false), "s")
	works(t, to, "", "0 failed", "import", "--from", cache(true))
	wantStreamData(t, to, "s", data)
	must(t, to, "", "3600 s", "show", "s")
	if _, notes, code := ofStreams(t, to, "", "append", "s", "x"); code != 4 {
		t.Fatalf("the copy is not closed: exit %d, %s", code, notes)
	}
}
