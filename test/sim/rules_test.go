package sim

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// differentRules gives each start of a node another TTL, as during a change of the settings.
func differentRules() func(*httpapi.Config) {
	var starts atomic.Int64
	return func(cfg *httpapi.Config) {
		cfg.LongPollTimeout = 3 * time.Second
		cfg.Rules = []httpapi.StreamRule{{Pattern: "runs/**", CreateOnAppend: true, WaitForCreation: true,
			TTL: time.Hour + time.Duration(starts.Add(1))*time.Second, TTLAfterClose: 30 * time.Minute}}
	}
}

func producerHeaders(seq int) Headers {
	return Headers{"Content-Type": "text/plain", "Producer-Id": "p", "Producer-Epoch": "0", "Producer-Seq": strconv.Itoa(seq)}
}

// writeRun creates a stream with an append. Then a client closes it, its will closes it, or it stays open.
func writeRun(t *testing.T, c *Cluster, random *rand.Rand, name string, end int) {
	for seq := range 3 {
		h := producerHeaders(seq)
		switch {
		case seq == 2 && end == 0:
			h["Stream-Closed"] = "true"
		case seq == 2 && end == 1:
			h["Stream-Lease"], h["Stream-Will"] = "86400", "!"
		}
		if r := requestAnyNode(c, random, "POST", name, h, strconv.Itoa(seq)); r.Status != 200 && r.Status != 204 {
			t.Errorf("append %d to %s: %v", seq, name, r)
		}
		if seq == 0 { // The node can have another rule than the one that created the stream.
			if r := requestAnyNode(c, random, "PUT", name, text, ""); r.Status != 200 {
				t.Errorf("repeated PUT of %s: %v", name, r)
			}
		}
	}
	if end == 1 {
		requestAnyNode(c, random, "POST", name, Headers{"Stream-Lease": "1"}, "")
	}
}

// readRun reads n bytes from the start of a stream that can be missing.
func readRun(t *testing.T, c *Cluster, random *rand.Rand, name string, n int) (data string) {
	for offset := "-1"; len(data) < n; {
		r := requestAnyNode(c, random, "GET", name+"?live=long-poll&offset="+offset, nil, "")
		if r.Status != 200 && r.Status != 204 {
			t.Errorf("read of %s at %s: %v", name, offset, r)
			break
		}
		data, offset = data+string(r.Body), r.Header.Get("Stream-Next-Offset")
	}
	return data
}

func TestRulesHoldUnderRandomFaults(t *testing.T) {
	tiers.Require(t, tiers.Release)
	const runs, faultTime = 18, 18 * time.Second
	list := seeds()
	if *seedCount == 1 && !tiers.Includes(tiers.Soak) {
		list = list[len(list)-1:]
	}
	for _, seed := range list {
		inBubble(t, func(t *testing.T, dir string) {
			t.Logf("seed %d", seed)
			c := New(t, Options{Dir: dir, Seed: seed, Delay: 3 * time.Millisecond, HTTP: differentRules()})
			var clients sync.WaitGroup
			for i := range runs {
				name, want := fmt.Sprint("runs/", i), []string{"012", "012!", "012"}[i%3]
				clients.Go(func() {
					if got := readRun(t, c, rand.New(rand.NewPCG(seed, uint64(i))), name, len(want)); got != want {
						t.Errorf("%s: got %q, want %q", name, got, want)
					}
				})
				clients.Go(func() {
					time.Sleep(time.Duration(i+1) * faultTime / runs)
					writeRun(t, c, rand.New(rand.NewPCG(seed, uint64(runs+i))), name, i%3)
				})
			}
			NewFaults(c, seed).Run(faultTime)
			c.WaitReady()
			clients.Wait()
			c.WaitEqual()

			expectRunsAfter(t, c, 10*time.Minute, runs)
			expectRunsAfter(t, c, 45*time.Minute, runs/3)
			expectRunsAfter(t, c, 2*time.Hour, 0)
			for _, n := range c.Running() {
				request(t, n, "POST", "runs/2", producerHeaders(3), "late", 404)
				request(t, n, "HEAD", "runs/2", nil, "", 404)
			}
			c.WaitEqual()
		})
	}
}

// expectRunsAfter sets all clocks ahead, and checks the number of streams that the leader leaves on each node.
func expectRunsAfter(t *testing.T, c *Cluster, ahead time.Duration, want int) {
	t.Helper()
	for _, id := range c.IDs {
		c.Clock(id).Set(ahead)
	}
	time.Sleep(3 * time.Second)
	for _, n := range c.Running() {
		got := 0
		if err := n.Machine.List("", "", func(stream.Name, *stream.State) bool { got++; return true }); err != nil {
			t.Fatal(err)
		}
		if got != want {
			t.Fatalf("after %s, %s has %d streams, want %d", ahead, n.ID, got, want)
		}
	}
}
