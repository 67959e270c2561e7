package sim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/stream/subs"
	"mainstem/test/tiers"
)

var jsonType = Headers{"Content-Type": "application/json"}

// writeAnswers writes streams until the deadline, and returns their number. They end in turn with a close
// without data, a close with data, a will, and an expired lease without a will.
func writeAnswers(c *Cluster, random *rand.Rand, deadline time.Time) (count int) {
	for ; count < 4 || time.Now().Before(deadline); count++ {
		name := fmt.Sprint("runs/", count)
		h := []Headers{text, text, leaseHeaders, {"Content-Type": "text/plain", "Stream-Lease": "5"}}[count%4]
		requestAnyNode(c, random, "PUT", name, h, "x")
		time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
		if count%4 < 2 {
			requestAnyNode(c, random, "POST", name, Headers{"Content-Type": "text/plain", "Stream-Closed": "true"},
				strings.Repeat("y", count%4))
		}
	}
	return count
}

// work claims and acknowledges wakes until the deadline. It returns the streams that a claim has reported as
// pending and closed, and whether one was pending and open.
func work(t *testing.T, c *Cluster, random *rand.Rand, id string, deadline time.Time) (closed map[string]bool, open bool) {
	closed = map[string]bool{}
	for path := "__ds/subscriptions/" + id; time.Now().Before(deadline); time.Sleep(300 * time.Millisecond) {
		r := requestAnyNode(c, random, "POST", path+"/claim", jsonType, `{"worker":"w"}`)
		var claim struct {
			WakeID     string `json:"wake_id"`
			Generation uint64
			Token      string
			Streams    []subs.StreamBody
		}
		if r.Status != 200 || json.Unmarshal([]byte(r.Body), &claim) != nil {
			continue
		}
		var acks []string
		for _, s := range claim.Streams {
			if s.HasPending {
				acks = append(acks, fmt.Sprintf(`{"stream":%q,"offset":%q}`, s.Path, s.TailOffset))
				if open = open || !s.Closed; s.Closed {
					closed[s.Path] = true
				}
			}
		}
		time.Sleep(time.Duration(random.IntN(800)) * time.Millisecond) // Streams are closed during the wake.
		r = requestAnyNode(c, random, "POST", path+"/ack", Headers{"Authorization": "Bearer " + claim.Token},
			fmt.Sprintf(`{"wake_id":%q,"generation":%d,"done":true,"acks":[%s]}`, claim.WakeID, claim.Generation, strings.Join(acks, ",")))
		if r.Status != 200 && r.Status != 409 {
			t.Errorf("ack of %s: %d %s", id, r.Status, r.Body)
		}
	}
	return closed, open
}

func TestEveryCloseWakesAWorkerUnderRandomFaults(t *testing.T) {
	tiers.Require(t, tiers.Release)
	const seed = 1
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Seed: seed, Delay: 3 * time.Millisecond, Subscriptions: true})
		time.Sleep(2 * time.Second) // The members exchange their feature levels.
		request(t, c.Node("n1"), "PUT", "wakes", jsonType, "", 201)
		deadline := time.Now().Add(faultTime)
		var clients errgroup.Group
		var streams int
		var closed [2]map[string]bool
		var open [2]bool
		for i, events := range []string{`"close"`, `"append","close"`} {
			request(t, c.Node("n1"), "PUT", fmt.Sprint("__ds/subscriptions/", i), jsonType, `{"type":"pull-wake","pattern":"runs/*",`+
				`"wake_stream":"wakes","lease_ttl_ms":2000,"min_interval_ms":500,"wake_on":[`+events+`]}`, 201)
			clients.Go(func() error {
				closed[i], open[i] = work(t, c, rand.New(rand.NewPCG(seed, uint64(i))), fmt.Sprint(i), deadline.Add(time.Minute))
				return nil
			})
		}
		clients.Go(func() error {
			streams = writeAnswers(c, rand.New(rand.NewPCG(seed, 2)), deadline)
			return nil
		})
		NewFaults(c, seed).Run(faultTime)
		c.WaitReady()
		_ = clients.Wait() // No client returns an error.
		if len(closed[0]) != streams || len(closed[1]) != streams || open != [2]bool{false, true} {
			t.Fatalf("got %d and %d of %d closes; wakes for open streams: %v", len(closed[0]), len(closed[1]), streams, open)
		}
		for i := range closed {
			r := request(t, c.Node("n2"), "POST", fmt.Sprint("__ds/subscriptions/", i, "/claim"), jsonType, `{"worker":"w"}`, 409)
			if !strings.Contains(r.Body, "NO_PENDING_WORK") {
				t.Fatalf("work remains: %s", r.Body)
			}
		}
		c.WaitEqual()
	})
}
