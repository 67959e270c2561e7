package main

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
)

// request sends a JSON request and returns the status and the body of the response.
func request(t *testing.T, method, url, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(text)
}

// TestSubscriptionCommands also checks the metrics of subscriptions.
func TestSubscriptionCommands(t *testing.T) {
	_, base := dev(t)
	root := strings.TrimSuffix(base, "/v1/stream")
	const body = `{"type":"pull-wake","pattern":"jobs/*","wake_stream":"wake/none","lease_ttl_ms":5000,"description":"night shift"}`
	if got, _ := request(t, "PUT", base+"/__ds/subscriptions/night%2Fshift", body); got != 201 {
		t.Fatalf("the subscription was answered %d", got)
	}
	if got, _ := request(t, "PUT", base+"/jobs/1", `[1]`); got != 201 {
		t.Fatalf("the stream was answered %d", got)
	}
	ask := func(args ...string) (string, int) {
		p := launch(t, append([]string{"subscription", "--url", root}, args...)...)
		code := p.exit()
		return p.stdout.String() + p.stderr.String(), code
	}
	wants := func(words []string, args ...string) {
		t.Helper()
		text, code := ask(args...)
		for _, word := range words {
			if code != 0 || !strings.Contains(text, word) {
				t.Fatalf("%v ended with %d and without %q:\n%s", args, code, word, text)
			}
		}
	}
	// The wake stream does not exist, so the wake fails.
	eventually(t, "a failed wake", func() bool {
		text, _ := ask("list")
		return strings.Contains(text, "failed")
	})
	wants([]string{"night/shift", "jobs/*", "BACKLOG"}, "list")
	wants([]string{"wake/none", "night shift", "jobs/1", "pending", "5s"}, "show", "night/shift")
	text, _ := ask("list", "--json")
	var list struct {
		Subscriptions []struct {
			ID      string
			Pending int `json:"pending_streams"`
		}
	}
	if err := json.Unmarshal([]byte(text), &list); err != nil || len(list.Subscriptions) != 1 || list.Subscriptions[0].Pending != 1 {
		t.Fatalf("%v in %s", err, text)
	}
	_, metrics := get(t, root+"/metrics")
	for _, line := range []string{"\nmainstem_subscriptions 1\n", "\nmainstem_subscriptions_failed 1\n",
		"\nmainstem_subscription_wakes_total 0\n", "\nmainstem_subscription_lease_expiries_total 0\n"} {
		if !strings.Contains(metrics, line) {
			t.Fatalf("metrics have no %q", line)
		}
	}
	if strings.Contains(metrics, "night") {
		t.Fatal("a subscription's id is in the metrics")
	}
	wants([]string{"key replaced"}, "rotate-key")
	wants([]string{"key replaced"}, "rotate-key")
	if _, keys := get(t, base+"/__ds/jwks.json"); strings.Count(keys, `"kid"`) != 2 {
		t.Fatalf("after two rotations the keys are %s", keys)
	}
	wants([]string{"deleted night/shift"}, "delete", "night/shift", "--yes")
	if text, code := ask("delete", "night/shift"); code != 1 || !strings.Contains(text, "does not exist") {
		t.Fatalf("a second deletion ended with %d: %s", code, text)
	}
	wants([]string{"[]"}, "list", "--json")
}
