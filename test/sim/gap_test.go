package sim

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/test/tiers"
)

const pacedStreams = 60

// writePaced writes the numbers from 0 to each stream with pauses, through all nodes. It repeats a request until it
// succeeds.
func writePaced(t *testing.T, c *Cluster, pacedTokens int, meanwhile func()) {
	for i := range pacedStreams {
		request(t, c.WaitLeader(), "PUT", fmt.Sprint("paced-", i), text, "", 201)
	}
	var writers sync.WaitGroup
	for i := range pacedStreams {
		writers.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(i)))
			for seq, end := 0, time.Now().Add(time.Minute); seq < pacedTokens && time.Now().Before(end); {
				time.Sleep(20*time.Millisecond + time.Duration(random.Int64N(int64(20*time.Millisecond))))
				n := c.Node(c.IDs[random.IntN(len(c.IDs))])
				if n == nil {
					continue
				}
				h := Headers{"Content-Type": "text/plain", "Producer-Id": "p", "Producer-Epoch": "0",
					"Producer-Seq": strconv.Itoa(seq)}
				if r, err := n.Request("POST", fmt.Sprint("paced-", i), h, fmt.Sprint(seq, ";")); err == nil && r.Status < 300 {
					seq++
				}
			}
		})
	}
	meanwhile()
	writers.Wait()
	var want strings.Builder
	for seq := range pacedTokens {
		fmt.Fprint(&want, seq, ";")
	}
	for i := range pacedStreams {
		if got := request(t, c.WaitLeader(), "GET", fmt.Sprint("paced-", i, "?offset=-1"), nil, "", 200); got.Body != want.String() {
			t.Fatalf("stream %d has %q, want %q", i, got.Body, want.String())
		}
	}
}

func TestPacedWritersOfAllNodesShareEntries(t *testing.T) {
	tiers.Require(t, tiers.Release)
	entries := map[time.Duration]uint64{}
	for _, gap := range []time.Duration{0, -1} { // the default, and none
		inBubble(t, func(t *testing.T, dir string) {
			c := New(t, Options{Dir: dir, Delay: 500 * time.Microsecond, Cluster: func(c *cluster.Config) { c.BatchGap = gap }})
			var before uint64
			writePaced(t, c, 52, func() {
				// The gap begins when four appends meet by chance. In one of ten runs, this takes more than 200 ms.
				time.Sleep(1200 * time.Millisecond)
				before = c.WaitLeader().Machine.AppliedIndex()
			})
			entries[gap] = c.WaitLeader().Machine.AppliedIndex() - before
		})
	}
	t.Logf("%d entries, and %d without the gap", entries[0], entries[-1])
	if 2*entries[0] > entries[-1] {
		t.Fatalf("%d entries, and %d without the gap", entries[0], entries[-1])
	}
}

func TestPacedAppendsSurviveTheLossOfTheLeader(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Delay: 500 * time.Microsecond})
		leader := c.WaitLeader().ID
		writePaced(t, c, 12, func() {
			time.Sleep(200 * time.Millisecond)
			c.Crash(leader)
		})
		c.Start(leader)
		c.WaitEqual()
	})
}
