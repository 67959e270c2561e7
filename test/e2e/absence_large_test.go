package e2e

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/cluster/consensus"
	"mainstem/internal/tasks"
	"mainstem/storage/datadir"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestTheLogFollowsAnAbsenceUnderRetention kills a follower twice during steady writes to streams at their size limit. First
// it misses half the size of the database, and then it stays away. In the soak tier, the database has 4 GiB, and the test needs
// 40 GiB of free disk space. Otherwise it ends after the return, because the log never reaches its base budget.
func TestTheLogFollowsAnAbsenceUnderRetention(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	database := int64(32 << 20)
	if tiers.Includes(tiers.Soak) {
		database = 4 << 30
	}
	c := harness.StartCluster(t, 3, "--raft-heartbeat-timeout", "5s")
	c.WaitReady()
	away, others := c.Followers()[0], []*harness.Node{c.Leader(), c.Followers()[1]}
	load := startRetainedLoad(t, others[0], database)
	write := func(bytes int64) (peak int64) {
		for end := load.bytes.Load() + bytes; load.bytes.Load() < end; {
			if tasks.Sleep(load.ctx, 100*time.Millisecond) != nil {
				t.Fatal(context.Cause(load.ctx))
			}
			peak = max(peak, longestLog(t, others))
		}
		return peak
	}
	const usualLog = 2 * consensus.BaseTrailingBytes // with the entries since the last snapshot
	waitShrunk := func() {
		harness.Eventually(t, 5*time.Minute, "the logs shrink", func() error {
			if got := longestLog(t, others); got > usualLog {
				return fmt.Errorf("a log has %d MiB", got>>20)
			}
			return nil
		})
		t.Logf("the logs are down to %d MiB", longestLog(t, others)>>20)
	}
	write(database)

	away.Kill()
	peak := write(database / 2)
	began := time.Now()
	load.leavesRoom.Store(true)
	away.Start()
	away.WaitReadyWithin(15 * time.Minute)
	t.Logf("%s is ready after %v, from a log of %d MiB", away.ID, time.Since(began).Round(time.Second), peak>>20)
	if strings.Contains(away.Log(), "Installed remote snapshot") {
		t.Fatalf("%s has received a snapshot", away.ID)
	}
	waitShrunk()
	load.stop()
	c.WaitEqual()
	if !tiers.Includes(tiers.Soak) {
		return
	}

	away.Kill()
	load = startRetainedLoad(t, others[0], database)
	peak = write(database * 3 / 2)
	t.Logf("without %s, a log has reached %d MiB", away.ID, peak>>20)
	if peak > database+usualLog {
		t.Errorf("the log has outgrown the database of %d MiB", database>>20)
	}
	waitShrunk()
	load.stop()
}

// longestLog returns the size of the largest Raft log.
func longestLog(t *testing.T, nodes []*harness.Node) (longest int64) {
	for _, n := range nodes {
		files, err := os.ReadDir(datadir.Dir(n.Dir).Log())
		if err != nil {
			t.Fatal(err)
		}
		var bytes int64
		for _, file := range files {
			if info, err := file.Info(); err == nil { // The node can have removed it.
				bytes += info.Size()
			}
		}
		longest = max(longest, bytes)
	}
	return longest
}

// retainedLoad appends up to 50 MiB/s of incompressible data to streams with a size limit.
type retainedLoad struct {
	ctx   context.Context // ends with the first error
	stop  func()          // fails the test after an error
	bytes atomic.Int64
	// leavesRoom keeps the load below half of what a busy machine can do. No follower gains on writes that saturate the cluster.
	leavesRoom atomic.Bool
}

func startRetainedLoad(t *testing.T, n *harness.Node, retained int64) *retainedLoad {
	const streams, appendBytes, interval = 4, 1 << 20, 80 * time.Millisecond
	stopped, cancel := context.WithCancel(t.Context())
	writers, ctx := errgroup.WithContext(stopped)
	l := &retainedLoad{ctx: ctx, stop: func() {
		cancel()
		if err := writers.Wait(); err != nil {
			t.Fatal(err)
		}
	}}
	random := make([]byte, appendBytes)
	rand.Read(random)
	for i := range streams {
		writers.Go(func() error {
			client, name, body := n.Client(), fmt.Sprint("events/", i), string(random)
			h := harness.Headers("Content-Type", "application/octet-stream", "Stream-Retention-Bytes", strconv.FormatInt(retained/streams, 10))
			if a, err := client.Create(name, h, ""); err != nil || a.Status >= http.StatusMultipleChoices {
				return errors.Join(&harness.Refused{Answer: a}, err)
			}
			h.Del("Stream-Retention-Bytes")
			for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
				began := time.Now()
				if a, err := client.Append(name, h, body); err != nil || a.Status != http.StatusNoContent {
					return errors.Join(&harness.Refused{Answer: a}, err)
				}
				l.bytes.Add(appendBytes)
				if l.leavesRoom.Load() {
					time.Sleep((2*streams - 1) * time.Since(began))
				}
			}
			return nil
		})
	}
	return l
}
