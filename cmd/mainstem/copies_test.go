package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/cmd/mainstem/cli"
	"mainstem/cmd/mainstem/migrate"
	"mainstem/test/tiers"
)

const copyJSON = "application/json"

// copyCommands returns the three commands that copy all streams of a server. Each needs --url.
func copyCommands(t *testing.T, from string) map[string][]string {
	t.Helper()
	file, backups := filepath.Join(t.TempDir(), "export.json"), t.TempDir()
	works(t, from, "", "exported", "export", "-o", file)
	works(t, from, "", "", "backup", "create", backups, "--url", from)
	return map[string][]string{
		"import":  {"import", "-i", file},
		"migrate": {"import", "--from", from},
		"restore": {"backup", "restore", backups, "--streams", "**"},
	}
}

// streamRequest sends a request that must succeed, and returns the offset in the response.
func streamRequest(t *testing.T, method, url, body string, headers ...string) string {
	t.Helper()
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if text, _ := io.ReadAll(res.Body); res.StatusCode >= 300 {
		t.Fatalf("%s %.80s: got %d %s", method, url, res.StatusCode, text)
	}
	return res.Header.Get("Stream-Next-Offset")
}

// describeAll returns the properties and the data of each stream, without offsets.
func describeAll(t *testing.T, base string) map[string]string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c, err := client.New(client.Config{URL: base})
	check(err)
	all := map[string]string{}
	for listed, err := range c.List(t.Context(), "", 2) {
		check(err)
		s, err := c.Head(t.Context(), listed.Name)
		check(err)
		var b strings.Builder
		expires, _ := time.Parse(time.RFC3339, s.ExpiresAt)
		fmt.Fprintln(&b, s.ContentType, s.Closed, expires.UnixMilli(), s.Compact, s.RetentionBytes, s.RetentionAgeSeconds, s.Labels,
			s.CloseReason, s.CloseCause, s.CloseWill, s.TTLAfterCloseSeconds)
		if s.TTLSeconds != nil {
			fmt.Fprintln(&b, *s.TTLSeconds)
		}
		for chunk, err := range c.Read(t.Context(), s.Name, client.Start) {
			check(err)
			check(migrate.EachMessage(s.ContentType, chunk.Data, func(message []byte) error {
				if b.Write(message); strings.HasPrefix(strings.ToLower(s.ContentType), copyJSON) {
					b.WriteByte('\n')
				}
				return nil
			}))
		}
		all[s.Name] = b.String()
	}
	return all
}

func wantStreams(t *testing.T, base string, want map[string]string) {
	t.Helper()
	got := describeAll(t, base)
	for name := range want {
		if got[name] != want[name] {
			t.Errorf("%.40s: got %d bytes %.100q, want %d bytes %.100q", name, len(got[name]), got[name], len(want[name]),
				want[name])
		}
	}
	if len(got) != len(want) {
		t.Errorf("got %d streams, want %d", len(got), len(want))
	}
}

// createStreamsAtLimits creates streams with the extreme values that a server accepts.
func createStreamsAtLimits(t *testing.T, base string, bodyMax int) {
	nested := func(open, end string, n int) string { return strings.Repeat(open, n) + "1" + strings.Repeat(end, n) }
	text := func(n int) string { return `"` + strings.Repeat("x", n-2) + `"` }
	row := func(key, operation string) string {
		return fmt.Sprintf(`{"type":"t","key":%q,"value":1,"headers":{"operation":%q}}`, key, operation)
	}
	for name, s := range map[string]struct {
		contentType string
		appends     []string
		headers     []string
	}{
		"largest-append":  {"a/b", []string{"a", text(bodyMax), text(bodyMax), "b"}, nil},
		"largest-message": {copyJSON, []string{"1", text(bodyMax), "[[" + text(bodyMax-4) + "]]", "2"}, nil},
		"many-messages":   {copyJSON, []string{"[" + strings.Repeat("1,", bodyMax/2-2) + "1]", "[[]]", "null"}, nil},
		"deepest":         {copyJSON, []string{"1", nested(`{"":`, "}", 10_000), nested("[", "]", 10_000), "2"}, nil},
		"odd-json-type":   {"Application/JSON ; ;=", []string{"[1, [2]]", "3"}, nil},
		"longest-type":    {"a/b;c=" + strings.Repeat("\xff", 249), []string{"x"}, nil},
		"longest-ttl":     {"a/b", nil, []string{"Stream-TTL", "9007199254"}},
		"last-expiry":     {"a/b", nil, []string{"Stream-Expires-At", "9999-12-31T23:59:59.999-23:59"}},
		"closed":          {copyJSON, nil, []string{"Stream-Closed", "true"}},
		"failed":          {copyJSON, nil, []string{"Stream-Closed", "true", "Stream-Close-Reason", "lease_expired"}},
		"expired": {copyJSON, nil,
			[]string{"Stream-Closed", "true", "Stream-Close-Reason", "lease_expired", "Stream-Close-Cause", "expiry"}},
		"after-close": {copyJSON, nil, []string{"Stream-TTL-After-Close", "600", "Stream-Labels", "state=running"}},
		"retention": {"a/b", []string{"x"},
			[]string{"Stream-Retention-Bytes", "9007199254740991", "Stream-Retention-Age", "9007199254"}},
		"retained-append": {"a/b", []string{text(bodyMax)}, []string{"Stream-Retention-Bytes", "1"}},
		"will":            {copyJSON, nil, []string{"Stream-Lease", "1", "Stream-Will", text(1024)}},
		"compacted": {copyJSON, []string{row("a", "insert"), row("b", "insert"), row("a", "delete")},
			[]string{"Stream-Compact", "state"}},
	} {
		streamRequest(t, "PUT", base+"/"+name, "", append(s.headers, "Content-Type", s.contentType)...)
		for _, body := range s.appends {
			streamRequest(t, "POST", base+"/"+name, body, "Content-Type", s.contentType)
		}
	}
	for _, name := range []string{strings.Repeat("n", 1024), strings.Repeat("%FF", 341), strings.Repeat("/", 1024), "/",
		"/a//b/", "a%2Fb", "%00%0A%20%22%23%25%3F%5C", "%252F", "*", "**/!$&'()+,;=:@~", "...", "-", "%C3%A9%EF%BF%BD"} {
		streamRequest(t, "PUT", base+"/"+name, name)
	}
	fork := func(name, source string, headers ...string) {
		streamRequest(t, "PUT", base+"/"+name, "own", append(headers, "Stream-Forked-From", "/v1/stream/"+source)...)
	}
	for _, source := range []string{"trimmed", "deleted", "erased"} {
		first := streamRequest(t, "PUT", base+"/"+source, "first")
		streamRequest(t, "POST", base+"/"+source, "second", "Content-Type", "application/octet-stream")
		fork(source+"-fork", source)
		fork(source+"-part", source, "Stream-Fork-Offset", first, "Stream-Fork-Sub-Offset", "3")
		fork(source+"-fork-fork", source+"-fork")
		if source == "trimmed" {
			streamRequest(t, "PATCH", base+"/"+source, "", "Stream-Earliest-Offset", first)
		} else {
			streamRequest(t, "DELETE", base+"/"+source, "")
		}
	}
	streamRequest(t, "PATCH", base+"/erased", "", "Stream-Erase", "true")
	eventually(t, "the will and the compaction", func() bool {
		return strings.Contains(must(t, base, "", "", "show", "will", "--json"), `"closed":true`) &&
			!strings.Contains(must(t, base, "", "", "read", "compacted", "-q"), "delete")
	})
	streamRequest(t, "PUT", base+"/compacted-fork", "", "Stream-Forked-From", "/v1/stream/compacted")
}

func TestAllCommandsCopyStreamsAtTheLimits(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const bodyMax = 64 << 10 // less than a batch
	limits := []string{"--max-body-bytes", fmt.Sprint(bodyMax), "--compaction-min-age=0"}
	_, from := dev(t, limits...)
	createStreamsAtLimits(t, from, bodyMax)
	want := describeAll(t, from)
	for name, args := range copyCommands(t, from) {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t, limits...)
			works(t, to, "", "", append(args, "--url", to)...)
			wantStreams(t, to, want)
			if name != "migrate" { // It leaves equal streams alone.
				works(t, to, "", "", append(args, "--url", to, "--on-conflict=replace")...)
				wantStreams(t, to, want)
			}
		})
	}
}

func TestAllCommandsSayWhatACopyLacks(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/failed", "", "Stream-Closed", "true", "Stream-Close-Reason", "lease_expired")
	streamRequest(t, "PUT", from+"/running", "", "Stream-Lease", "3600")
	first := streamRequest(t, "PUT", from+"/trimmed", "a")
	streamRequest(t, "POST", from+"/trimmed", "b", "Content-Type", "application/octet-stream", "Stream-Checkpoint", "b")
	streamRequest(t, "PATCH", from+"/trimmed", "", "Stream-Earliest-Offset", first)
	streamRequest(t, "PUT", from+"/fork", "", "Stream-Forked-From", "/v1/stream/running")
	ofOriginals, ofTarget := []string{"running has a writer", "trimmed was trimmed", "fork is a fork"}, "failed was closed because"
	wanted := map[string][]string{"export": ofOriginals, "import": {ofTarget}, "migrate": append(ofOriginals, ofTarget),
		"restore": append(ofOriginals, ofTarget, "trimmed has checkpoints")}
	commands := copyCommands(t, from)
	commands["export"] = []string{"export"}
	_, to := dev(t)
	older := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		r.Header.Del("Stream-Close-Reason")
		r.Header.Del("Stream-Close-Cause")
		server.ServeHTTP(w, r)
	})
	for name, args := range commands {
		url := map[bool]string{true: from, false: older}[name == "export"]
		_, notes, code := tool(t, url, "", append(args, "--url", url)...)
		isMissing := func(text string) bool { return !strings.Contains(notes, text) }
		if code != 0 || slices.ContainsFunc(wanted[name], isMissing) || strings.Count(notes, "warning:") != len(wanted[name]) {
			t.Errorf("%s: got exit %d, %s; want the warnings %q", name, code, notes, wanted[name])
		}
		for copied := range describeAll(t, to) {
			streamRequest(t, "DELETE", to+"/"+copied, "")
		}
	}
}

func TestTheCopyOfALeasedStreamFromABackupStaysOpen(t *testing.T) {
	_, from := dev(t)
	_, to := dev(t)
	_, open := dev(t)
	streamRequest(t, "PUT", from+"/s", "[1]", "Content-Type", copyJSON, "Stream-Lease", "3600", "Stream-Will", `"lost"`)
	streamRequest(t, "PUT", open+"/s", "[1]", "Content-Type", copyJSON)
	var out strings.Builder
	args := append(copyCommands(t, from)["restore"], "--url", to)
	code := run(t.Context(), cli.Invocation{Args: args, Stdout: &out, Stderr: &out})
	if code != 0 || !strings.Contains(out.String(), "s has a writer") {
		t.Fatalf("got exit code %d and %q, want a warning", code, &out)
	}
	wantStreams(t, to, describeAll(t, open))
}

func TestTheAdviceForACopyWithoutItsLeaseWorks(t *testing.T) {
	_, from := dev(t)
	_, to := dev(t)
	streamRequest(t, "PUT", from+"/s", "a", "Stream-Lease", "3600", "Stream-Will", "lost", "Stream-Labels", "state=running&draft=1")
	early, notes, _ := tool(t, from, "", "export")
	if !strings.Contains(notes, "copy it again") {
		t.Fatalf("got the advice %q", notes)
	}
	works(t, to, early, "", "import")
	streamRequest(t, "POST", from+"/s", "lost", "Content-Type", "application/octet-stream", "Stream-Closed", "true",
		"Stream-Close-Reason", "lease_expired", "Stream-Labels", "state=failed&draft=")
	works(t, to, works(t, from, "", "", "export"), "", "import")
	wantStreams(t, to, describeAll(t, from))
}

func TestACopyHasTheEndOfAStreamThatFailsWhileItIsRead(t *testing.T) {
	_, from := dev(t)
	_, to := dev(t)
	failing := intercepted(t, from, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/s") {
			streamRequest(t, "POST", from+"/s", "", "Stream-Closed", "true", "Stream-Close-Reason", "lease_expired",
				"Stream-Labels", "state=failed&draft=")
		}
		server.ServeHTTP(w, r)
	})
	for _, copyAll := range []func(){
		func() { works(t, to, works(t, failing, "", "", "export"), "", "import") },
		func() { works(t, to, "", "", "import", "--from", failing) },
	} {
		streamRequest(t, "PUT", from+"/s", "a", "Stream-Labels", "state=running&draft=1")
		copyAll()
		wantStreams(t, to, describeAll(t, from))
		streamRequest(t, "DELETE", from+"/s", "")
		streamRequest(t, "DELETE", to+"/s", "")
	}
}

func TestACopyFollowsTheLifetimeAndTheRetention(t *testing.T) {
	_, from := dev(t)
	_, to := dev(t)
	streamRequest(t, "PUT", from+"/s", "a", "Stream-TTL", "600", "Stream-Retention-Age", "600")
	works(t, to, "", "", "import", "--from", from)
	for _, change := range [][]string{
		{"Stream-TTL", "none", "Stream-Retention-Age", "none", "Stream-Retention-Bytes", "1000"},
		{"Stream-Expires-At", "2999-01-01T00:00:00+02:00"}, {"Stream-TTL-After-Close", "900"},
		{"Stream-TTL", "none", "Stream-TTL-After-Close", "800"}, {"Stream-TTL", "700"},
	} {
		streamRequest(t, "PATCH", from+"/s", "", change...)
		works(t, to, "", "", "import", "--from", from)
		wantStreams(t, to, describeAll(t, from))
	}
}

func TestImportRejectsAnUnknownCloseReason(t *testing.T) {
	_, to := dev(t)
	file := `{"format_version":1,"streams":[{"name":"a","config":{},"messages":[],"closed":true,"close_reason":"tired"}]}`
	if _, notes, code := tool(t, to, file, "import"); code == 0 || !strings.Contains(notes, `the close_reason is "tired"`) {
		t.Fatalf("got exit %d, %s", code, notes)
	}
	wantStreams(t, to, nil)
}

func TestImportInventsNoCloseCause(t *testing.T) {
	_, to := dev(t)
	const file = `{"format_version":1,"streams":[{"name":"a","config":{},"messages":[],"closed":true,"close_reason":"lease_expired"%s}]}`
	if _, notes, code := tool(t, to, fmt.Sprintf(file, `,"close_cause":"x"`), "import"); code == 0 || !strings.Contains(notes, `close_cause is "x"`) {
		t.Fatalf("got exit %d, %s", code, notes)
	}
	works(t, to, fmt.Sprintf(file, ""), "", "import")
	if got := works(t, to, "", "", "stream", "show", "a"); !regexp.MustCompile(`close cause +unknown`).MatchString(got) {
		t.Fatalf("got %s", got)
	}
}

func TestACopyKeepsAnAppendThatExceedsTheRetentionWhole(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", strings.Repeat("x", 1<<20+1), "Stream-Retention-Bytes", "1")
	_, to := dev(t)
	var appends atomic.Int64
	target := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodPost {
			appends.Add(1)
		}
		server.ServeHTTP(w, r)
	})
	for name, args := range copyCommands(t, from) {
		works(t, target, "", "", append(args, "--url", target)...)
		if got := appends.Swap(0); got != 1 {
			t.Errorf("%s: got %d appends, want 1", name, got)
		}
		streamRequest(t, "DELETE", to+"/s", "")
	}
}

func TestAFailedCopyLeavesTheTargetAsItWas(t *testing.T) {
	tiers.Require(t, tiers.CI)
	temporary := t.TempDir()
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", `[1,"`+strings.Repeat("x", 900)+`","`+strings.Repeat("y", 1500)+`"]`,
		"Content-Type", copyJSON)
	commands := copyCommands(t, from)
	_, plain := dev(t)
	_, smallBodies := dev(t, "--max-body-bytes=1000")
	_, smallStreams := dev(t, "--max-body-bytes=2000", "--max-stream-bytes=2000")
	forbidding := func(method string) string {
		return intercepted(t, plain, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if r.Method == method {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			server.ServeHTTP(w, r)
		})
	}
	t.Setenv("TMPDIR", temporary)
	for name, tt := range map[string]struct {
		server, via, says string
		fork, newOffsets  bool
	}{
		"fork":           {server: plain, via: plain, says: "has forks", fork: true},
		"no creation":    {server: plain, via: forbidding("PUT"), says: "403"},
		"no append":      {server: plain, via: forbidding("POST"), says: "403"},
		"long message":   {server: smallBodies, via: smallBodies, says: "BODY_TOO_LARGE"},
		"limit of bytes": {server: smallStreams, via: smallStreams, says: "STREAM_FULL", newOffsets: true},
	} {
		for command, args := range commands {
			t.Run(name+"/"+command, func(t *testing.T) {
				fails := func() {
					t.Helper()
					want := describeAll(t, tt.server)
					_, notes, code := tool(t, tt.via, "", append(args, "--url", tt.via, "--on-conflict=replace")...)
					if code == 0 || !strings.Contains(notes, tt.says) {
						t.Errorf("got exit %d, %s; want %s", code, notes, tt.says)
					}
					wantStreams(t, tt.server, want)
				}
				if !tt.fork {
					fails()
				}
				tail := streamRequest(t, "PUT", tt.server+"/s", "old", "Stream-TTL", "3600", "Stream-Closed", "true")
				defer streamRequest(t, "DELETE", tt.server+"/s", "")
				if tt.fork {
					streamRequest(t, "PUT", tt.server+"/fork", "", "Stream-Forked-From", "/v1/stream/s")
					defer streamRequest(t, "DELETE", tt.server+"/fork", "")
				}
				fails()
				if got := streamRequest(t, "HEAD", tt.server+"/s", ""); (got != tail) != tt.newOffsets {
					t.Errorf("got the tail %s, and %s before", got, tail)
				}
				if left, _ := filepath.Glob(filepath.Join(temporary, "mainstem-*.json")); len(left) > 0 {
					t.Errorf("got temporary files %q", left)
				}
			})
		}
	}
}

func TestReplaceKeepsTheStreamIfTheSourceFails(t *testing.T) {
	_, from := dev(t, "--chunk-bytes=1KiB")
	_, to := dev(t)
	streamRequest(t, "PUT", from+"/s", strings.Repeat("a", 1000))
	streamRequest(t, "POST", from+"/s", strings.Repeat("b", 1000), "Content-Type", "application/octet-stream")
	broken := intercepted(t, from, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if strings.Contains(r.URL.Query().Get("offset"), "_") {
			w.WriteHeader(http.StatusNotImplemented)
			return
		}
		server.ServeHTTP(w, r)
	})
	importFails(t, to, 1, "1 failed", "--from", broken)
	wantStreams(t, to, nil)
	tail := streamRequest(t, "PUT", to+"/s", "old")
	importFails(t, to, 1, "was not replaced", "--from", broken, "--on-conflict=replace")
	file := works(t, from, "", "", "export")
	for _, before := range []string{`"data_base64":"Ym`, `"closed":false,"total`} {
		if _, notes, code := tool(t, to, file[:strings.Index(file, before)], "import", "--on-conflict=replace"); code == 0 {
			t.Fatalf("a truncated file was imported: %s", notes)
		}
	}
	if got := streamRequest(t, "HEAD", to+"/s", ""); got != tail {
		t.Fatalf("got the tail %s, want %s", got, tail)
	}
}

func TestReplaceContinuesWithoutAFileIfTheStreamIsDamaged(t *testing.T) {
	_, from := dev(t)
	_, to := dev(t)
	streamRequest(t, "PUT", from+"/s", "new")
	commands, temporary := copyCommands(t, from), t.TempDir()
	t.Setenv("TMPDIR", temporary)
	for command, args := range commands {
		for name, tt := range map[string]struct {
			reason, says, remains string
			fullAfterDelete       bool
		}{
			"damaged":          {"TIER_DAMAGED", "without a file to undo this", "new", false},
			"unavailable":      {"TIER_UNAVAILABLE", "was not replaced", "old", false},
			"damaged and full": {"TIER_DAMAGED", "there is no copy of the damaged stream", "", true},
		} {
			t.Run(command+"/"+name, func(t *testing.T) {
				streamRequest(t, "PUT", to+"/s", "old", "Content-Type", "text/plain")
				var deleted atomic.Bool
				via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
					switch {
					case deleted.Load() && tt.fullAfterDelete:
						w.WriteHeader(http.StatusInsufficientStorage)
					case !deleted.Load() && r.Method == "GET" && strings.HasSuffix(r.URL.Path, "/s"):
						w.Header().Set("Content-Type", "application/problem+json")
						w.Header().Set("Retry-After", "60") // longer than the client repeats a request
						w.WriteHeader(http.StatusServiceUnavailable)
						fmt.Fprintf(w, `{"status":503,"reason":%q,"detail":"unreadable"}`, tt.reason)
					default:
						deleted.CompareAndSwap(false, r.Method == "DELETE")
						server.ServeHTTP(w, r)
					}
				})
				_, notes, code := tool(t, via, "", append(args, "--url", via, "--on-conflict=replace")...)
				if tt.remains != "" {
					defer streamRequest(t, "DELETE", to+"/s", "")
					wantStreamData(t, to, "s", tt.remains)
				}
				if (code == 0) != (tt.remains == "new") || !strings.Contains(notes, tt.says) {
					t.Errorf("got exit %d, %s; want %s", code, notes, tt.says)
				}
				if left, _ := filepath.Glob(filepath.Join(temporary, "mainstem-*.json")); len(left) > 0 {
					t.Errorf("got temporary files %q", left)
				}
			})
		}
	}
}

func TestReplaceLeavesAFileIfItCannotRestoreTheStream(t *testing.T) {
	_, to := dev(t)
	streamRequest(t, "PUT", to+"/s", "new")
	file := works(t, to, "", "", "export")
	streamRequest(t, "POST", to+"/s", " and old", "Content-Type", "application/octet-stream")
	var deleted atomic.Bool
	failing := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if deleted.Load() {
			w.WriteHeader(http.StatusInsufficientStorage)
			return
		}
		deleted.Store(r.Method == http.MethodDelete)
		server.ServeHTTP(w, r)
	})
	t.Setenv("TMPDIR", t.TempDir())
	_, notes, code := tool(t, failing, file, "import", "--on-conflict=replace", "--on-replay=skip")
	left, _ := filepath.Glob(filepath.Join(os.TempDir(), "mainstem-*.json"))
	if code == 0 || len(left) != 1 || !strings.Contains(notes, "--input "+left[0]+" --on-replay skip") {
		t.Fatalf("got exit %d, %s, and the files %q", code, notes, left)
	}
	works(t, to, "", "imported 1", "import", "--input", left[0])
	wantStreamData(t, to, "s", "new and old")
}

func TestACopyUsesTheNameOfADeletedStreamOnlyAfterAnErase(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/a", "first")
	streamRequest(t, "PUT", from+"/s", "new")
	_, to := dev(t)
	streamRequest(t, "PUT", to+"/s", "old")
	for command, args := range copyCommands(t, from) {
		for _, policy := range []string{"fail", "skip", "replace"} {
			args := append(args, "--url", to, "--on-conflict", policy)
			streamRequest(t, "PUT", to+"/"+command+policy, "", "Stream-Forked-From", "/v1/stream/s")
			streamRequest(t, "DELETE", to+"/s", "")
			if _, notes, code := tool(t, to, "", args...); code != 4 || !strings.Contains(notes, "erase` frees the name") {
				t.Fatalf("%q: exit %d, %s", args, code, notes)
			}
			if _, written := describeAll(t, to)["a"]; written && command == "import" && policy == "fail" {
				t.Fatalf("%q has created a stream before it failed", args)
			} else if written {
				streamRequest(t, "DELETE", to+"/a", "")
			}
			streamRequest(t, "PATCH", to+"/s", "", "Stream-Erase", "true")
			works(t, to, "", "", args...)
			if got := describeAll(t, to)["s"]; !strings.HasSuffix(got, "new") {
				t.Fatalf("%q: got %q", args, got)
			}
			streamRequest(t, "DELETE", to+"/a", "")
		}
	}
}
