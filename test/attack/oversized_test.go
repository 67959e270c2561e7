package attack

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestASmallNodeRefusesOversizedRequests sends each route with a body its most expensive list, and a body above every limit.
func TestASmallNodeRefusesOversizedRequests(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.NeedLinux(t)
	const memoryBytes, clients, group = 768 << 20, 64, "/v1/stream/__ds/subscriptions/g"
	s := newTarget(t, 1, harness.Container(t, memoryBytes)...)
	node := s.Nodes[0]
	client := &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	send := func(method, path, token string, body io.Reader) (status int, response []byte) {
		r, _ := http.NewRequestWithContext(t.Context(), method, node.URL()+path, body)
		r.Header = harness.Headers("Content-Type", "application/json", "Authorization", "Bearer "+token)
		res, err := client.Do(r)
		if err != nil { // The node can close the connection before it has the whole body.
			return 0, []byte(err.Error())
		}
		defer res.Body.Close()
		response, _ = io.ReadAll(res.Body)
		return res.StatusCode, response
	}
	key := s.keys["operator"]
	must := func(method, path, body string) []byte {
		t.Helper()
		status, response := send(method, path, key, strings.NewReader(body))
		if status/100 != 2 {
			t.Fatalf("%s %s: got %d %s", method, path, status, response)
		}
		return response
	}
	must("PUT", "/v1/stream/s", "1")
	must("PUT", "/v1/stream/wakes", "")
	must("PUT", group, `{"type":"pull-wake","pattern":"s","wake_stream":"wakes","from":"start"}`)
	var claim struct{ Token string }
	if err := json.Unmarshal(must("POST", group+"/claim", `{"worker":"w"}`), &claim); err != nil {
		t.Fatal(err)
	}

	type route struct{ method, path, token, before, element, after string }
	routes := []route{
		{"POST", group + "/fetch", key, `{"worker":"w","acks":[`, `{},`, `{}]}`},
		{"POST", group + "/fetch", key, `{"worker":"`, `aaa`, `"}`},
		{"PUT", group, key, `{"type":"fetch","streams":[`, `"",`, `""]}`},
		{"POST", group + "/patterns", key, `{"from":"now","patterns":[`, `"",`, `""]}`},
		{"POST", "/v1/appends", key, `[`, `{},`, `{}]`},
		{"POST", "/v1/reads", key, `[{"prefix":"","label":[`, `"",`, `""]}]`},
		{"POST", "/v1/stream/s", key, `[`, `{},`, `}`},
		{"PUT", "/v1/stream/new", key, `[`, `{},`, `}`},
		{"POST", "/v1/cluster/backup?base_cluster=c&base_index=1", key, `[`, `{},`, `{}]`},
	}
	for _, action := range []string{"ack", "release", "callback"} {
		routes = append(routes, route{"POST", group + "/" + action, claim.Token, `{"acks":[`, `{},`, `{}]}`})
	}
	for _, action := range []string{"streams", "claim", "skip", "rewind", "webhook", "lease", "pause", "resume"} {
		routes = append(routes, route{"POST", group + "/" + action, key, `{"streams":[`, `"",`, `""]}`})
	}
	for _, path := range []string{"join", "transfer-leader", "backup/done", "backup/failed", "tier/change"} {
		routes = append(routes, route{"POST", "/v1/cluster/" + path, key, `{"id":"`, `aaa`, `"}`})
	}
	for _, r := range routes {
		for _, size := range []int{1_040_000, 4_190_000, 11 << 20} {
			body := r.before + strings.Repeat(r.element, size/len(r.element)) + r.after
			var running sync.WaitGroup
			for i := range clients {
				running.Go(func() {
					var from io.Reader = strings.NewReader(body)
					if i%2 == 0 {
						from = io.MultiReader(from) // hides the length
					}
					if status, response := send(r.method, r.path, r.token, from); status != 0 && (status < 400 || status == 404 || status == 500) {
						t.Errorf("%s with %d bytes: got %d %.200s, want a refusal", r.path, size, status, response)
					}
				})
			}
			running.Wait()
			must("POST", "/v1/stream/s", "2")
		}
		peak, _ := node.PeakMemory()
		t.Logf("%s %s: the peak so far is %d MiB", r.method, r.path, peak>>20)
	}
}
