package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"mainstem/test/tiers"
)

// runWriter stores runs as docs/design/chat-format.md describes them.
type runWriter struct {
	t           *testing.T
	base, token string
}

func (w runWriter) put(name, body, labels string, headers ...string) {
	w.t.Helper()
	r, _ := http.NewRequest(http.MethodPut, w.base+"/"+name, strings.NewReader(body))
	headers = append(headers, "Content-Type", "application/json", "Stream-Labels", labels)
	if w.token != "" {
		headers = append(headers, "Authorization", "Bearer "+w.token)
	}
	for i := 0; i < len(headers); i += 2 {
		if headers[i+1] != "" {
			r.Header.Set(headers[i], headers[i+1])
		}
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	if res.Body.Close(); res.StatusCode != http.StatusCreated {
		w.t.Fatalf("PUT %s: got %s", name, res.Status)
	}
}

// run creates the stream of the answer KEY in the chat chats/KEY.
func (w runWriter) run(key, labels string, headers ...string) {
	w.put("chats/"+key+"/answers/"+key, `{"mainstem":"job","job":{"key":"`+key+`"}}`, labels, headers...)
}

func (w runWriter) lease(name, labels string, closed bool) {
	key, _, _ := strings.Cut(name, ".")
	w.leaseOf("runs/chat/"+name, "chats/"+key, key, labels, closed)
}

func (w runWriter) leaseOf(name, chat, answer, labels string, closed bool) {
	body, _ := json.Marshal(map[string]string{"chat": chat, "answerId": answer})
	w.put(name, string(body), labels, "Stream-Closed", fmt.Sprint(closed))
}

// listedRuns returns the table without the ages.
func listedRuns(t *testing.T, base string, args ...string) string {
	t.Helper()
	out := works(t, base, "", "", append([]string{"runs"}, args...)...)
	return regexp.MustCompile(` +`).ReplaceAllString(regexp.MustCompile(` +(\d+m)?\d+s\b`).ReplaceAllString(out, ""), " ")
}

func TestRunsListsEachRunOnceWithItsState(t *testing.T) {
	_, base := dev(t)
	w := runWriter{t: t, base: base}
	works(t, base, "", "no runs were found", "runs")
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
		w.run(key, "")
	}
	w.run("g", "", "Stream-Closed", "true", "Stream-Close-Reason", "lease_expired")
	w.run("h", "outcome=finished", "Stream-Closed", "true")
	w.lease("a.1", "", false) // of version 0.3.0
	w.lease("b.9", "", true)
	w.lease("b.10", "take_within=60", false)
	w.lease("c.3", "paused=true", false)
	w.lease("d.3", "paused=true", true)
	w.lease("e.new", "", true)
	w.leaseOf("runs/chat/earlier.2", "chats/f", "f", "", true)
	for _, name := range []string{"f.new", "g.1", "h.1", "i.1"} {
		w.lease(name, "", name != "f.new")
	}
	w.leaseOf("runs/chat/j.1", "chats/\x1b[2J", "a\tb\n\u202e", "", false)
	w.leaseOf("runs/chat/dots.1", "chats/..", "x", "", true)
	w.leaseOf("runs/chat/k.1", "__ds/subscriptions", "k", "", true)
	w.put("runs/chat/other.1", `[[1]]`, "")
	w.put("runs/chat/check-1", "", "")
	const want = `CHAT ANSWER STATE ATTEMPT AGE
chats/a a running 1
chats/b b running 10
chats/c c paused 3
chats/d d waiting 3
chats/e e waiting 0
chats/f f starting 0
chats/g g lost 1
chats/h h finished 1
chats/i i deleted 1
__ds/subscriptions k deleted 1
chats/%1B%5B2J a%09b%0A%E2%80%AE starting 1
`
	// Streams of the same millisecond have no order.
	got := listedRuns(t, base, "runs/chat")
	for line := range strings.Lines(want) {
		if !strings.Contains(got, line) || len(got) != len(want) {
			t.Fatalf("got\n%swant\n%s", got, want)
		}
	}
	if strings.Index(got, "chats/a") > strings.Index(got, "chats/i") {
		t.Errorf("got\n%swant the oldest run first", got)
	}
	if got := listedRuns(t, base); !strings.Contains(got, "chats/a a running 1 runs/chat/\n") || strings.Count(got, "\n") != 12 {
		t.Errorf("got\n%swant all runs with their folder", got)
	}
	const asJSON = `{"folder":"runs/chat/","chat":"chats/c","answer_id":"c","stream":"chats/c/answers/c","state":"paused","attempt":3,"created_at":"`
	if got := works(t, base, "", "", "runs", "runs/", "--json"); !strings.Contains(got, asJSON) {
		t.Errorf("got %s, want %s", got, asJSON)
	}
	works(t, base, "", "other/ has no runs", "runs", "other")
	wantFailure(t, base, "", []string{"runs", ""}, "folder is empty")
	wantFailure(t, base, "", []string{"runs", "--stop="}, "--stop is empty")
}

func TestRunsWithoutAServerAreReportedUntilTheyAreStopped(t *testing.T) {
	tiers.Require(t, tiers.CI)
	dir := t.TempDir()
	p, base := dev(t, "--data-dir", dir)
	w := runWriter{t: t, base: base}
	w.run("a", "")
	w.put("chats/b/answers/b", `{"mainstem":"response","format":"raw","job":{"key":"b"}}`, "")
	w.run("c", "", "Stream-Closed", "true", "Stream-Close-Reason", "lease_expired")
	w.lease("a.new", "take_within=1", true)
	w.lease("b.2", "take_within=1&paused=true", false)
	w.lease("c.1", "take_within=1", true)
	p.signal()
	p.exit()

	_, base = dev(t, "--data-dir", dir)
	root := strings.TrimSuffix(base, "/v1/stream")
	printed := func(args ...string) string {
		out, _, _ := runWith(t, nil, append(args, "--url", root)...)
		return out
	}
	const message = `no server takes 2 runs (2 in "runs/chat/")`
	eventually(t, "the condition", func() bool { return strings.Contains(printed("cluster", "status"), "problem: "+message) })
	if got := printed("doctor", "--json"); !strings.Contains(got, strings.ReplaceAll(message, `"`, `\"`)) {
		t.Errorf("doctor has printed %s, want %s", got, message)
	}
	if got := printed("cluster", "status", "--json"); !regexp.MustCompile(`"level": ?"ok"`).MatchString(got) {
		t.Errorf("got %s, want a healthy cluster", got)
	}
	if _, got := get(t, root+"/metrics"); !strings.Contains(got, "\nmainstem_runs_not_taken 2\n") {
		t.Error("the gauge is not 2")
	}

	works(t, base, "", "stopped chats/a/answers/a", "runs", "--stop", "a")
	works(t, base, "", "stopped chats/b/answers/b", "runs", "runs/chat/", "--stop", "chats/b/answers/b")
	works(t, base, "", "stopped chats/b/answers/b", "runs", "runs/chat/", "--stop", "b")
	works(t, base, "", "its state is lost", "runs", "runs/chat/", "--stop", "c")
	if _, got := get(t, base+"/chats/b/answers/b"); !strings.HasSuffix(got, `"key":"b"}},{"type":"abort"}]`) {
		t.Errorf("got %s, want one abort at the end", got)
	}
	must(t, base, "", "outcome=stopped", "show", "chats/a/answers/a")
	if got := must(t, base, "", "", "list", "--label", "take_within"); got != "" {
		t.Errorf("%s can still raise the condition", got)
	}
	must(t, base, "", "runs/chat/a.new\nruns/chat/b.2\nruns/chat/c.1\n", "list", "runs/")
	eventually(t, "the end of the condition", func() bool { return !strings.Contains(printed("cluster", "status"), "no server takes") })
}

func TestAStopEndsOnlyTheRunThatIsMeant(t *testing.T) {
	_, base := devWith(t, []string{`DS_STREAMS__QUOTAS=[{folders = "full/", max_bytes = "64KiB"}]`})
	w := runWriter{t: t, base: base}
	w.run("a", "")
	w.leaseOf("users/eve/forged.1", "chats/a", "a", "", true)
	wantFailure(t, base, "", []string{"runs", "users/eve/", "--stop", "a"}, "does not belong to the lease stream users/eve/forged.1")
	w.lease("a.1", "", false)
	w.put("full/chat/answers/a", `{"mainstem":"job","job":{"key":"k"}}`, "")
	w.leaseOf("runs/chat/k.1", "full/chat", "a", "", false)
	wantFailure(t, base, "", []string{"runs", "runs/chat/", "--stop", "a"}, "several chats", "full/chat/answers/a", "chats/a/answers/a")
	if _, notes, code := tool(t, base, "", "runs", "runs/chat/", "--stop", "b"); code != 3 || !strings.Contains(notes, "no run has") {
		t.Errorf("got the code %d and %q, want 3", code, notes)
	}

	must(t, base, "", "", "create", "full/filler")
	for size := 32 << 10; size > 0; size /= 2 {
		ofStreams(t, base, strings.Repeat("x", size), "append", "full/filler")
	}
	wantFailure(t, base, "", []string{"stream", "append", "full/chat/answers/a", `{"type":"abort"}`}, "quota")
	works(t, base, "", "stopped full/chat/answers/a", "runs", "runs/chat/", "--stop", "full/chat/answers/a")
	if got := listedRuns(t, base, "runs/chat/"); !strings.Contains(got, "chats/a a running") || !strings.Contains(got, "full/chat a stopped") {
		t.Errorf("got\n%swant only one stopped run", got)
	}
}

func TestAStopWaitsForARunThatIsStarting(t *testing.T) {
	_, base := dev(t)
	w := runWriter{t: t, base: base}
	w.lease("a.1", "", false)
	node, _ := url.Parse(strings.TrimSuffix(base, "/v1/stream"))
	var looks atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead && strings.HasSuffix(r.URL.Path, "/answers/a") {
			switch looks.Add(1) { // The command finds no stream, then an empty one, and then the request.
			case 2:
				w.put("chats/a/answers/a", "", "")
			case 3:
				ofStreams(t, base, `{"mainstem":"job","job":{"key":"a"}}`, "append", "chats/a/answers/a")
			}
		}
		httputil.NewSingleHostReverseProxy(node).ServeHTTP(out, r)
	}))
	defer proxy.Close()
	works(t, proxy.URL+"/v1/stream", "", "stopped chats/a/answers/a", "runs", "runs/chat/", "--stop", "a")

	w.lease("b.1", "", true)
	works(t, base, "", "its state is deleted", "runs", "runs/chat/", "--stop", "b")
}

func TestRunsNamesTheMissingRight(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys.toml")
	key := func(name, scopes, streams string) string {
		return addKey(t, keys, "--name", name, "--scopes", scopes, "--streams", streams)
	}
	chats, leases, reader := key("chats", "read", "chats/**"), key("leases", "read", "runs/**"), key("reader", "read", "**")
	operator := key("operator", "read,append", "**")
	_, base := devWith(t, []string{keyVariable + oneKey}, "--auth-keys", keys)
	w := runWriter{t, base, oneKey}
	w.run("a", "")
	w.lease("a.1", "take_within=60", true)
	for says, args := range map[string][]string{
		"scope read for runs/chat/**":  {"--token", chats},
		"scope read for its chat":      {"--token", leases},
		"read and append for the chat": {"--token", reader, "--stop", "a"},
	} {
		if _, notes, code := tool(t, base, "", append([]string{"runs", "runs/chat/"}, args...)...); code != 5 || !strings.Contains(notes, says) {
			t.Errorf("got the code %d and %q, want 5 and %q", code, notes, says)
		}
	}
	works(t, base, "", "stopped chats/a/answers/a", "runs", "--stop", "a", "--token", operator)
}
