package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// footprint is what a node uses.
type footprint struct{ keys, disk, heap, resident int64 }

func footprintOf(n *harness.Node) (footprint, error) {
	sum, sumErr := n.Checksum()
	disk, diskErr := harness.DiskUse(n.Dir)
	heap, heapErr := metric(n, "go_memstats_heap_alloc_bytes")
	resident, residentErr := metric(n, "process_resident_memory_bytes")
	return footprint{int64(sum.Keys), disk, int64(heap), int64(resident)}, errors.Join(sumErr, diskErr, heapErr, residentErr)
}

// frameworkRun sends the requests of the transport for the AI SDK, which sets no TTL. The writer of every
// tenth run crashes before the close, and another tenth of the runs has a reader.
func frameworkRun(c *harness.Client, number int, answer string) error {
	name, json := fmt.Sprintf("runs/%016x", rand.Uint64()), harness.Headers("Content-Type", "application/json")
	steps := []func() (harness.Answer, error){
		func() (harness.Answer, error) { return c.Create(name, json, "") },
		func() (harness.Answer, error) { return c.Append(name, json, answer) },
	}
	if number%10 == 5 {
		steps = append(steps, func() (harness.Answer, error) { return c.LongPoll(name, "-1") })
	}
	if number%10 != 0 {
		steps = append(steps, func() (harness.Answer, error) { return c.Append(name, harness.Headers("Stream-Closed", "true"), "") })
	}
	began := time.Now()
	for _, step := range steps {
		a, err := step()
		for tries := 0; err == nil && a.Status == http.StatusServiceUnavailable && tries < 100; tries++ {
			time.Sleep(100 * time.Millisecond) // An overloaded machine can cause an election.
			a, err = step()
		}
		switch {
		case err != nil:
			return err
		case a.Status == http.StatusNotFound && !tiers.Includes(tiers.Soak) && time.Since(began) > time.Second:
			return nil // It has stalled for as long as the short TTL.
		case a.Status >= http.StatusMultipleChoices:
			return &harness.Refused{Answer: a}
		}
	}
	return nil
}

// answerOf returns an array of messages with random text, which no compression hides.
func answerOf(bytes int) string {
	var b strings.Builder
	for b.Len() < bytes {
		fmt.Fprintf(&b, `,{"type":"text-delta","delta":"%x%x%x"}`, rand.Uint64(), rand.Uint64(), rand.Uint64())
	}
	return "[" + b.String()[1:] + "]"
}

func TestExpiredRunsLeaveNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	runs, writers, answerBytes := 300, 8, 32<<10
	args := []string{"--raft-segment-bytes", "1MiB", "--mem-table-bytes", "1MiB"}
	ttl, afterClose := "2s", "1s"
	// The sessions of the nodes have keys. Pebble keeps two tables in memory, which have grown to their full size.
	allowed := footprint{keys: 64, disk: 4 << 20, heap: 8 << 20, resident: 32 << 20}
	pause := 200 * time.Millisecond // between two measurements
	if tiers.Includes(tiers.Soak) {
		pause = 5 * time.Second // A measurement allocates 2 MB, and only a quiet node releases the memory of its load.
		runs, writers, answerBytes, args, ttl, afterClose = 1_000_000, 256, 1<<10, nil, "60s", "10s"
		allowed = footprint{keys: 64, disk: 8 << 20, heap: 48 << 20, resident: 96 << 20}
	}
	file := filepath.Join(t.TempDir(), "rules.toml")
	rules := fmt.Sprintf("[[streams.rules]]\npattern = 'runs/**'\nttl = %q\nttl_after_close = %q\n", ttl, afterClose)
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	c := harness.StartCluster(t, 3, append(args, "--config", file)...)
	start := map[*harness.Node]footprint{}
	for _, n := range c.Nodes {
		harness.Eventually(t, time.Minute, "measure "+n.ID, func() (err error) {
			start[n], err = footprintOf(n)
			return err
		})
	}

	began := time.Now()
	load, failed := errgroup.WithContext(t.Context())
	for w := range writers {
		load.Go(func() (err error) {
			client := c.Nodes[w%len(c.Nodes)].Client()
			defer client.CloseIdle()
			for number := w; number < runs && err == nil && failed.Err() == nil; number += writers {
				err = frameworkRun(client, number, answerOf(answerBytes))
			}
			return err
		})
	}
	if err := load.Wait(); err != nil {
		t.Fatal(err)
	}
	loaded, err := footprintOf(c.Nodes[0])
	t.Logf("%d runs in %s; then %s uses %+v (%v)", runs, time.Since(began).Round(time.Second), c.Nodes[0].ID, loaded, err)

	for _, n := range c.Nodes {
		var end footprint
		harness.Eventually(t, 3*time.Minute, n.ID+" returns to its start", func() (err error) {
			time.Sleep(pause)
			if streams, err := metric(n, "mainstem_stored_streams"); err != nil || streams > 0 {
				return fmt.Errorf("%v streams remain (%v)", streams, err)
			}
			before := start[n]
			if end, err = footprintOf(n); err == nil && (end.keys > before.keys+allowed.keys || end.disk > before.disk+allowed.disk ||
				end.heap > before.heap+allowed.heap || end.resident > before.resident+allowed.resident) {
				err = fmt.Errorf("got %+v, want at most %+v more than %+v", end, allowed, before)
			}
			return err
		})
		t.Logf("%s: %+v at the start, %+v at the end", n.ID, start[n], end)
	}
}
