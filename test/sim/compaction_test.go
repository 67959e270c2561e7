package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"mainstem/httpapi"
	"mainstem/test/tiers"
)

// stateRows are the rows of a client of the State Protocol.
type stateRows map[string]int

func (rows stateRows) apply(t *testing.T, body string) {
	var messages []struct {
		Key     string
		Value   int
		Headers struct{ Operation, Control string }
	}
	if err := json.Unmarshal([]byte(body), &messages); err != nil {
		t.Error(err)
	}
	for _, m := range messages {
		switch {
		case m.Headers.Control == "reset":
			clear(rows)
		case m.Headers.Operation == "delete":
			delete(rows, m.Key)
		default:
			rows[m.Key] = m.Value
		}
	}
}

// requestAnyNode repeats a request with random nodes until the status is below 500.
func requestAnyNode(c *Cluster, random *rand.Rand, method, target string, h Headers, body string) Reply {
	for {
		if nodes := c.Running(); len(nodes) > 0 {
			if r, err := nodes[random.IntN(len(nodes))].Request(method, target, h, body); err == nil && r.Status < 500 {
				return r
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// writeState changes rows until the deadline. It returns the rows at each offset.
func writeState(t *testing.T, c *Cluster, random *rand.Rand, deadline time.Time) map[string]stateRows {
	rows, history := stateRows{}, map[string]stateRows{}
	for seq := 0; time.Now().Before(deadline); seq++ {
		body := fmt.Sprintf(`[{"type":"t","key":"%d","value":%d,"headers":{"operation":%q}}]`,
			random.IntN(40), seq, []string{"upsert", "upsert", "delete"}[random.IntN(3)])
		r := requestAnyNode(c, random, "POST", "s", Headers{"Content-Type": "application/json",
			"Producer-Id": "w", "Producer-Epoch": "0", "Producer-Seq": fmt.Sprint(seq)}, body)
		if r.Status >= 300 {
			t.Errorf("append: %d %s", r.Status, r.Body)
		}
		rows.apply(t, body)
		history[r.Header.Get("Stream-Next-Offset")] = maps.Clone(rows)
		time.Sleep(40 * time.Millisecond)
	}
	return history
}

// readState reads with pauses until the deadline. It returns the rows at each offset that was up to date.
func readState(t *testing.T, c *Cluster, random *rand.Rand, deadline time.Time) map[string]stateRows {
	rows, seen, offset, isFirstRead := stateRows{}, map[string]stateRows{}, "-1", true
	for time.Now().Before(deadline) {
		r := requestAnyNode(c, random, "GET", "s?offset="+offset, nil, "")
		if r.Status == 410 && !isFirstRead {
			rows, offset, isFirstRead = stateRows{}, "-1", true
			continue
		}
		if r.Status != 200 {
			t.Errorf("read from %s: %d %s", offset, r.Status, r.Body)
			break
		}
		rows.apply(t, r.Body)
		offset = r.Header.Get("Stream-Next-Offset")
		pause := 100
		if r.Header.Get("Stream-Up-To-Date") == "true" {
			seen[offset], isFirstRead, pause = maps.Clone(rows), false, 4000
		}
		time.Sleep(time.Duration(random.IntN(pause)) * time.Millisecond)
	}
	return seen
}

func TestCompactionKeepsTheRowsUnderRandomFaults(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, seed := range seeds() {
		inBubble(t, func(t *testing.T, dir string) {
			c := New(t, Options{Dir: dir, Seed: seed, Delay: 3 * time.Millisecond,
				DeleteRetention: 500 * time.Millisecond,
				HTTP:            func(cfg *httpapi.Config) { cfg.ChunkBytes = 300 }})
			time.Sleep(2 * time.Second) // The members exchange their feature levels.
			request(t, c.Node("n1"), "PUT", "s", Headers{"Content-Type": "application/json", "Stream-Compact": "state"}, "", 201)
			deadline := time.Now().Add(faultTime + 10*time.Second)
			var written map[string]stateRows
			var seen [4]map[string]stateRows
			var clients sync.WaitGroup
			clients.Go(func() { written = writeState(t, c, rand.New(rand.NewPCG(seed, 9)), deadline) })
			for i := range seen {
				clients.Go(func() { seen[i] = readState(t, c, rand.New(rand.NewPCG(seed, uint64(i))), deadline) })
			}
			NewFaults(c, seed).Run(faultTime)
			clients.Wait()
			compared := 0
			for _, reader := range seen {
				for offset, rows := range reader {
					if compared++; !maps.Equal(rows, written[offset]) {
						t.Errorf("seed %d, offset %s: got %v, want %v", seed, offset, rows, written[offset])
					}
				}
			}
			c.WaitReady()
			time.Sleep(15 * time.Second)
			c.WaitEqual()
			info, _, err := c.Node("n2").Machine.Info("s")
			if err != nil || info.RecordsStart != info.Tail.Pos || compared == 0 {
				t.Fatalf("seed %d: got %+v, %v and %d comparisons; want a compacted stream", seed, info, err, compared)
			}
		})
	}
}
