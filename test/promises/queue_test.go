package promises

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// queuedStreams exceeds the links that a claim lists without the queue.
const queuedStreams = 1100

// checkQueue follows a large subscription from the release through the final upgrade, a backup and a restore. For the
// previous release, a held level and a rollback come first. Each program acknowledges some streams, and the last one
// finds the others.
func (r *release) checkQueue(t *testing.T) {
	c, today := harness.NewCluster(t, 1, r.serveArgs(t, harness.Dir(t))...), harness.Binary(t)
	n := c.Nodes[0]
	if r.isPrevious() {
		n.Wrap = r.holding(t)
	}
	startWith(c, r.program)
	d := &dataset{t: t, prefix: "queue", node: n, client: n.Client()}
	d.send(201, "PUT", "wakes", asJSON, "")
	path := d.subscribe("jobs", fmt.Sprintf(`"type":"pull-wake","wake_stream":%q`, d.name("wakes")))
	waiting := map[string]bool{}
	for i := range queuedStreams {
		d.send(201, "PUT", fmt.Sprint("jobs/", i), asText, "job")
		waiting[d.name(fmt.Sprint("jobs/", i))] = true
	}
	restart := func(program string) {
		d.client.CloseIdle()
		n.Kill()
		startWith(c, program)
	}
	d.work(path, waiting, 10)
	if r.isPrevious() {
		restart(today)
		d.work(path, waiting, 10)
		restart(r.program)
		d.work(path, waiting, 10)
	}

	n.Wrap = nil
	restart(today)
	harness.Eventually(t, settleTimeout, "the final upgrade", func() error {
		body := strings.NewReader(`{"url":"https://example.com/"}`)
		a, err := d.client.Do(t.Context(), "POST", path+"/webhook", harness.Headers("Content-Type", jsonType), body)
		if err != nil || a.Status != 400 { // A pull-wake subscription has no webhook.
			return fmt.Errorf("got %s, %v", a, err)
		}
		return nil
	})
	d.work(path, waiting, 10)
	backups := filepath.Join(t.TempDir(), "chain")
	harness.Output(t, "", today, "backup", "create", "--url", n.URL(), backups)
	d.client.CloseIdle()
	n.Kill()
	n.Dir = harness.Dir(t)
	harness.Output(t, "", today, "backup", "restore", backups, "--data-dir", n.Dir, "--node-id", n.ID, "--peer-addr", n.PeerAddr)
	startWith(c, today)
	for len(waiting) > 0 {
		d.work(path, waiting, queuedStreams)
	}
	d.request(409, "POST", path+"/claim", asJSON, `{"worker":"w"}`)
}

// work acknowledges up to n streams of one claim, and removes them from waiting. The claim must list only such streams.
func (d *dataset) work(path string, waiting map[string]bool, n int) {
	d.t.Helper()
	var claim struct {
		WakeID     string `json:"wake_id"`
		Generation int
		Token      string
		Streams    []struct {
			Path string
			Tail string `json:"tail_offset"`
		}
	}
	if err := json.Unmarshal(d.request(200, "POST", path+"/claim", asJSON, `{"worker":"w"}`).Body, &claim); err != nil {
		d.t.Fatal(err)
	}
	if len(claim.Streams) != min(len(waiting), 1000) {
		d.t.Fatalf("the claim lists %d of %d pending streams", len(claim.Streams), len(waiting))
	}
	var acks []string
	for _, s := range claim.Streams {
		if !waiting[s.Path] {
			d.t.Fatalf("the claim lists %s, which was acknowledged", s.Path)
		}
		if len(acks) < n {
			acks = append(acks, fmt.Sprintf(`{"stream":%q,"offset":%q}`, s.Path, s.Tail))
			delete(waiting, s.Path)
		}
	}
	body := fmt.Sprintf(`{"wake_id":%q,"generation":%d,"done":true,"acks":[%s]}`, claim.WakeID, claim.Generation, strings.Join(acks, ","))
	h := harness.Headers("Content-Type", jsonType, "Authorization", "Bearer "+claim.Token)
	if a, err := d.client.Do(d.t.Context(), "POST", path+"/ack", h, strings.NewReader(body)); err != nil || a.Status != 200 {
		d.t.Fatalf("acknowledge: %s, %v", a, err)
	}
}
