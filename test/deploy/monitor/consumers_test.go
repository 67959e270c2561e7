package monitor

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// breakConsumers creates a subscription for each alert, and a paused twin of each.
func breakConsumers(t *testing.T, c *harness.Cluster) {
	t.Helper()
	receiver := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(receiver.Close)
	send := func(method, path, body string) []byte {
		t.Helper()
		a, err := c.Nodes[0].Client().Do(t.Context(), method, harness.StreamPath("__ds/subscriptions/"+path),
			harness.Headers("Content-Type", "application/json"), strings.NewReader(body))
		if err != nil || a.Status >= 300 {
			t.Fatalf("%s %s: got %s, error %v", method, path, a, err)
		}
		return a.Body
	}
	for i := range 3 {
		name := fmt.Sprint("jobs/", i)
		if a, err := c.Nodes[0].Client().Create(name, harness.Headers("Content-Type", "application/json"), "1"); err != nil || a.Status >= 300 {
			t.Fatalf("create %s: got %s, error %v", name, a, err)
		}
	}
	send("PUT", "lost", `{"type":"fetch","pattern":"brief"}`)
	if a, err := c.Nodes[0].Client().Create("brief", harness.Headers("Stream-TTL", "1"), "1"); err != nil || a.Status >= 300 {
		t.Fatalf("create brief: got %s, error %v", a, err)
	}
	const jobs, fetch = `{"pattern":"jobs/*","from":"start",`, `{"worker":"w","max_streams":3}`
	for _, twin := range []string{"", "-paused"} {
		send("PUT", "unattended"+twin, jobs+`"type":"fetch","lease_ttl_ms":1000}`)
		send("PUT", "webhook"+twin, jobs+`"type":"webhook","webhook":{"url":"`+receiver.URL+`"}}`)
		send("PUT", "hanging"+twin, jobs+`"type":"fetch","lease_ttl_ms":600000}`)
		send("POST", "hanging"+twin+"/fetch", fetch)
		send("PUT", "failing"+twin, jobs+`"type":"fetch","lease_ttl_ms":600000}`)
		var leased struct{ Streams []map[string]any }
		if err := json.Unmarshal(send("POST", "failing"+twin+"/fetch", fetch), &leased); err != nil {
			t.Fatal(err)
		}
		var acks []map[string]any
		for _, s := range leased.Streams {
			acks = append(acks, map[string]any{"stream": s["stream"], "lease": s["lease"], "next_index": 0, "error": "broken"})
		}
		body, err := json.Marshal(map[string]any{"worker": "w", "max_streams": 0, "wait_ms": 0, "acks": acks})
		if err != nil {
			t.Fatal(err)
		}
		send("POST", "failing"+twin+"/fetch", string(body))
	}
	for _, id := range []string{"unattended", "webhook", "hanging", "failing"} {
		send("POST", id+"-paused/pause", "")
	}
	harness.Eventually(t, startTimeout, "metrics name the failing webhook and the loss", func() error {
		a, err := c.Nodes[0].Client().Get("/metrics", nil)
		if err != nil || !strings.Contains(string(a.Body), "failed_deliveries{") || !strings.Contains(string(a.Body), "last_loss_seconds{") {
			return fmt.Errorf("no such series, error %v", err)
		}
		return nil
	})
}

// checkConsumerAlerts checks that the expression of each alert selects only its subscription of breakConsumers. It
// removes the thresholds of five minutes, which the tests for promtool cover.
func checkConsumerAlerts(t *testing.T, p *prometheusServer) {
	t.Helper()
	for _, r := range rules(t) {
		if sharedRunbooks[strings.TrimPrefix(r.Alert, "Mainstem")] != "Consumers" {
			continue
		}
		want := cmp.Or(r.Labels["cause"], map[string]string{"MainstemNoWorkers": "unattended", "MainstemMessagesLost": "lost"}[r.Alert])
		harness.Eventually(t, evaluationTimeout, r.Alert+" selects "+want, func() error {
			found, err := p.query("(" + strings.ReplaceAll(r.Expr, "> 300", "> 0") + `) unless on (subscription) mainstem_subscription_paused{subscription="behind"}`)
			if err == nil && (len(found) != 1 || found[0].Metric["subscription"] != want) {
				err = fmt.Errorf("got %v", found)
			}
			return err
		})
	}
}
