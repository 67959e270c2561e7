package main

import (
	"net/http"
	"strings"
	"testing"
)

func TestAnOperatorRepairsASubscription(t *testing.T) {
	receiver, wakes := startReceiver(t, func(r *http.Request) bool { return r.URL.Path != "/new" })
	_, base := devWith(t, []string{"DS_WEBHOOKS__ALLOW_INSECURE=true"}, "--storage-mode=memory")
	root := strings.TrimSuffix(base, "/v1/stream")
	command := func(args ...string) string {
		out, errOut, _ := runWith(t, nil, append([]string{"subscription", "--url", root}, args...)...)
		return out + errOut
	}
	await := func(want string, args ...string) {
		t.Helper()
		eventually(t, want, func() bool { return strings.Contains(command(args...), want) })
	}
	awaitWakeFrom := func(offset string) {
		t.Helper()
		eventually(t, "a wake from "+offset, func() bool { return strings.Contains(wakes.String(), offset+`","tail_offset"`) })
	}
	mustDo(t, "PUT", base+"/orders/1", "text/plain", "bad", 201)
	mustDo(t, "POST", base+"/orders/1", "text/plain", "good", 204)
	await("created mailer", "create", "mailer", "--pattern=orders/*", "--from=start", "--webhook", receiver.URL)
	eventually(t, "the metric", func() bool {
		_, page := get(t, root+"/metrics")
		return strings.Contains(page, `mainstem_subscription_lag_seconds{subscription="mailer"}`)
	})
	await("502", "show", "mailer")
	out, notes, _ := runWith(t, nil, "subscription", "--url", root, "skip", "mailer", "orders/1")
	skipped, ok := strings.CutPrefix(strings.TrimSpace(out), "moved the cursor of orders/1 to ")
	if !ok || !strings.HasSuffix(skipped, "0003") || notes != "skipped 1 message\n" {
		t.Fatalf("got %q and %q", out, notes)
	}
	await("changed the webhook of mailer", "set-webhook", "mailer", receiver.URL+"/new")
	awaitWakeFrom(skipped)
	await("rewound mailer", "rewind", "mailer", "--all")
	awaitWakeFrom(strings.TrimSuffix(skipped, "3") + "0")

	for args, want := range map[string]string{
		"rewind mailer":                                 "either STREAM, --prefix or --all",
		"rewind mailer orders/1 --all":                  "either STREAM, --prefix or --all",
		"rewind mailer --all --offset=1":                "omit --offset",
		"skip mailer other":                             "not linked",
		"create s --pattern=a --wake-stream=w --from=1": "now or start",
	} {
		if got := command(strings.Fields(args)...); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}
