//go:build linux

package sim

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/stream"
	"mainstem/test/tiers"
)

const mediumBytes = 3000

// mediumText returns valid UTF-8 that no compression changes.
func mediumText(seed int) string {
	return base64.StdEncoding.EncodeToString([]byte(randomText(byte(seed), mediumBytes/4*3)))
}

// appendOverlapping writes the messages 0 to last through /v1/appends. Each append repeats the previous message and its ID.
func appendOverlapping(t *testing.T, n *Node, name string, last int) {
	t.Helper()
	first := Headers{"Content-Type": "text/plain", "Stream-Message-Id": "0", "Stream-Ticket": "new"}
	ticket := request(t, n, "POST", name, first, mediumText(0), 204).Header.Get("Stream-Ticket")
	for i := 1; i <= last; i++ {
		body, _ := json.Marshal([]map[string]string{{"stream": name, "ticket": ticket, "content_type": "text/plain",
			"body": mediumText(i-1) + mediumText(i), "message_ids": fmt.Sprintf("%d=%d,%d=%[2]d", i-1, mediumBytes, i)}})
		r, err := n.Call(t.Context(), "POST", "/v1/appends", nil, string(body))
		if want := fmt.Sprintf(`_%016d"`, (i+1)*mediumBytes); err != nil || !strings.Contains(r.Body, want) {
			t.Fatalf("message %d: got %v, %v, want an offset that ends with %s", i, r, err, want)
		}
	}
}

func TestPackedMediumAppendsSurviveTheLossOfADirectory(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for name, loss := range map[string]struct {
		nodes int
		cause func(*testing.T, *Cluster, string)
	}{
		"resync":  {3, func(_ *testing.T, c *Cluster, id string) { c.wipe(id) }},
		"restore": {1, restoreInPlace},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				c := New(t, Options{Dir: dir, OnDisk: true, Nodes: loss.nodes, ChecksTails: true,
					Cluster: func(cfg *cluster.Config) { cfg.TrailingLogs, cfg.PackAboveRate = 2, 1 }})
				n := c.WaitLeader()
				time.Sleep(5 * time.Second) // for the feature level
				request(t, n, "PUT", "identified", text, "", 201)
				appendOverlapping(t, n, "identified", 2)
				limit := Headers{"Content-Type": "text/plain", "Stream-Retention-Bytes": fmt.Sprint(mediumBytes)}
				request(t, n, "PUT", "limited", limit, "", 201)
				for _, seed := range []int{10, 11} {
					request(t, n, "POST", "limited", text, mediumText(seed), 204)
				}
				releaseLog(t, c)
				if _, err := n.Cluster.Submit(t.Context(), stream.Purge{}); err != nil {
					t.Fatal(err)
				}
				for _, n := range c.Running() {
					if !c.Eventually(func() bool { return n.Engine.Reclaimer().Backlog().Purged > 0 }) {
						t.Fatalf("%s has not completed the purge", n.ID)
					}
				}
				content, _ := keptSegments(t, c)
				for seed, want := range map[int]bool{0: true, 10: false, 11: true} {
					if got := bytes.Contains(content, []byte(mediumText(seed)[:32])); got != want {
						t.Errorf("message %d is in a kept segment: got %t, want %t", seed, got, want)
					}
				}

				loss.cause(t, c, "n1")
				c.Start("n1")
				c.WaitReady()
				repeated := Headers{"Content-Type": "text/plain", "Stream-Message-Id": "2"}
				request(t, c.Node("n1"), "POST", "identified", repeated, mediumText(2), 204)
				c.WaitEqual()
				wantContent(t, c, "identified", mediumText(0)+mediumText(1)+mediumText(2))
				wantContent(t, c, "limited", mediumText(11))
			})
		})
	}
}
