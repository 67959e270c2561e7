package e2e

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/client"
	"mainstem/stream"
	"mainstem/test/harness"
)

// Sixteen writers share a Go client with default options, and one more runs the command for each message. All write to
// the same stream.
func TestPlainAppendsAreStoredOnceThroughLeaderKills(t *testing.T) {
	for _, level := range []int{stream.TemporaryProducersFeatureLevel - 1, stream.FeatureLevel} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			harness.Parallel(t, harness.Busy)
			plainAppendsThroughKills(t, harness.StartCluster(t, 3, "--max-feature-level", strconv.Itoa(level)))
		})
	}
}

func plainAppendsThroughKills(t *testing.T, cluster *harness.Cluster) {
	t.Helper()
	const goWriters, kills = 16, 3
	var urls []string
	for _, n := range append([]*harness.Node{cluster.Leader()}, cluster.Followers()...) {
		urls = append(urls, n.URL()+"/v1/stream")
	}
	c, err := client.New(client.Config{URL: urls[0], OtherURLs: urls[1:]})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, _, err := c.Create(t.Context(), "s", client.CreateOptions{ContentType: "application/json"}); err != nil {
		t.Fatal(err)
	}
	program := harness.Binary(t)
	send := func(writer int, message string) error {
		if writer < goWriters {
			_, err := c.Append(t.Context(), "s", []byte(message), client.AppendOptions{ContentType: "application/json"})
			return err
		}
		out, err := exec.CommandContext(t.Context(), program, "stream", "append", "s", message, "--url", strings.Join(urls, ",")).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}

	var isDone atomic.Bool
	var sent [goWriters + 1]atomic.Int64
	writers, failed := errgroup.WithContext(t.Context())
	for i := range sent {
		writers.Go(func() error {
			for ; !isDone.Load(); sent[i].Add(1) {
				if err := send(i, fmt.Sprintf(`{"Writer":%d,"Number":%d}`, i, sent[i].Load())); err != nil {
					return err
				}
			}
			return nil
		})
	}
	defer isDone.Store(true)
	awaitProgress := func() {
		for i := range sent {
			before := sent[i].Load()
			harness.Eventually(t, time.Minute, "an append of each writer", func() error {
				if sent[i].Load() == before && failed.Err() == nil {
					return fmt.Errorf("writer %d waits", i)
				}
				return nil
			})
		}
	}
	for range kills {
		awaitProgress()
		leader := cluster.Leader()
		leader.Kill()
		awaitProgress()
		leader.Start()
		leader.WaitReady()
	}
	isDone.Store(true)
	if err := writers.Wait(); err != nil {
		t.Fatal(err)
	}

	var stored [len(sent)]int64
	for m, err := range client.Messages[struct{ Writer, Number int64 }](c.Read(t.Context(), "s", client.Start)) {
		if err != nil || m.Number != stored[m.Writer] {
			t.Fatalf("got %+v, %v; want the number %d", m, err, stored[m.Writer])
		}
		stored[m.Writer]++
	}
	for i := range sent {
		if stored[i] != sent[i].Load() {
			t.Errorf("writer %d: got %d messages, want %d", i, stored[i], sent[i].Load())
		}
	}
	cluster.WaitEqual()
}
