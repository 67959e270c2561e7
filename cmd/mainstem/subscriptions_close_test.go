package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// startReceiver starts a webhook that fails a request if isBroken reports true. It completes each other wake, and
// records its body as a line.
func startReceiver(t *testing.T, isBroken func(*http.Request) bool) (receiver *httptest.Server, wakes *buffer) {
	wakes = new(buffer)
	receiver = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isBroken(r) {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(wakes, "%s\n", body)
		fmt.Fprint(w, `{"done":true}`)
	}))
	t.Cleanup(receiver.Close)
	return receiver, wakes
}

func TestAWebhookIsCalledWhenAnAnswerEnds(t *testing.T) {
	var broken atomic.Bool
	receiver, wakes := startReceiver(t, func(*http.Request) bool { return broken.Load() })
	node, base := devWith(t, []string{"DS_WEBHOOKS__ALLOW_INSECURE=true"}, "--storage-mode=memory", "--log-level=info")
	root := strings.TrimSuffix(base, "/v1/stream")
	command := func(args ...string) string {
		out, errOut, _ := runWith(t, nil, append(args, "--url", root)...)
		return out + errOut
	}
	await := func(want string, args ...string) {
		t.Helper()
		eventually(t, want, func() bool { return strings.Contains(command(args...), want) })
	}
	await("created answers", "subscription", "create", "answers", "--pattern=runs/*", "--wake-on=close",
		"--min-interval=1ms", "--webhook", receiver.URL)
	await("close\nmin interval", "subscription", "show", "answers")
	mustDo(t, "PUT", base+"/runs/1", "text/plain", "a", 201)
	mustDo(t, "POST", base+"/runs/1", "text/plain", "b", 204)
	command("stream", "close", "runs/1")
	await(`"pending_streams":0,"generation":1,`, "subscription", "list", "--json")
	if got := wakes.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"has_pending":true,"closed":true`) {
		t.Fatalf("got the wakes %s", got)
	}

	broken.Store(true)
	await("moved the cursor", "subscription", "rewind", "answers", "runs/1")
	for _, args := range [][]string{{"subscription", "list"}, {"subscription", "show", "answers"}, {"doctor"}, {"doctor", "--on-server"}} {
		await("the receiver returned status 502", args...)
	}
	if _, body := get(t, root+"/v1/cluster/overview"); !strings.Contains(body, `"count":1,"oldest":[{"id":"answers","reason":"the receiver`) {
		t.Fatalf("got the overview %s", body)
	}
	await("key replaced", "subscription", "rotate-key")
	for _, want := range []string{"rewind subscription", "admin token"} {
		eventually(t, want+" in the log", func() bool { return strings.Contains(node.stderr.String(), want) })
	}
}

func TestInvalidSubscriptionsAreExplained(t *testing.T) {
	for flags, want := range map[string]string{
		"--webhook=https://h.example/":                  "--pattern",
		"--streams=a":                                   "need --pattern",
		"--pattern=a --min-interval=1s":                 "only to wakes",
		"--pattern=a --webhook=":                        "is empty",
		"--pattern=a --wake-stream=w --webhook=h":       "either --webhook or --wake-stream",
		"--pattern=a --wake-stream=w --wake-on=end":     "append, close",
		"--pattern=a --wake-stream=w --min-interval=2d": "--min-interval",
		"--pattern=a --wake-stream=w --lease=0":         "--lease",
	} {
		args := append([]string{"subscription", "create", "s", "--url=http://127.0.0.1:1"}, strings.Fields(flags)...)
		if _, errOut, code := runWith(t, nil, args...); code == 0 || !strings.Contains(errOut, want) {
			t.Errorf("%s: got exit code %d and %q, want %q", flags, code, errOut, want)
		}
	}
}
