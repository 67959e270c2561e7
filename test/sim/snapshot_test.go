package sim

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/test/tiers"
)

// TestLaggingNodeIsRestoredFromASnapshot stops each node until the others have deleted the log
// entries that it needs.
func TestLaggingNodeIsRestoredFromASnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Seed: 3, Delay: time.Millisecond, Cluster: func(cfg *cluster.Config) {
			cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = 50, time.Second, 10
		}})
		request(t, c.Node("n1"), "PUT", "s", text, "", 201)
		want, longest := "", time.Duration(0)
		for i, id := range c.IDs {
			c.Crash(id)
			c.WaitLeader()
			for j := range 300 {
				payload := fmt.Sprintf("%d.%d;", i, j)
				request(t, c.Running()[j%2], "POST", "s", text, payload, 204)
				want += payload
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(3 * time.Second)
			started := time.Now()
			n := c.Start(id)
			c.WaitReady()
			longest = max(longest, time.Since(started))
			got := request(t, n, "GET", "s?offset=-1", nil, "", 200)
			if got.Body != want {
				t.Fatalf("%s after the restart: got %d bytes, want %d", id, len(got.Body), len(want))
			}
			// The restored data must be on the disk.
			c.Crash(id)
			c.Start(id)
			c.WaitReady()
			if got := request(t, c.Node(id), "GET", "s?offset=-1", nil, "", 200); !strings.HasPrefix(got.Body, want) {
				t.Fatalf("%s after a crash: got %d bytes, want %d", id, len(got.Body), len(want))
			}
		}
		c.WaitEqual()
		if got := c.restored.Load(); got < int64(len(c.IDs)) {
			t.Errorf("got %d restored databases, want at least %d", got, len(c.IDs))
		}
		t.Logf("%d databases restored, each node ready within %v", c.restored.Load(), longest)
	})
}

// failingMachine is a cluster.Machine whose next restores fail, as if a crash interrupted them.
type failingMachine struct {
	cluster.Machine
	left *atomic.Int64 // number of restores that fail
}

func (f failingMachine) Restore(source io.ReadCloser) error {
	if f.left.Add(-1) >= 0 {
		return errors.Join(errors.New("sim: this restore fails"), source.Close())
	}
	return f.Machine.Restore(source)
}

// TestNodeSurvivesACrashDuringARestore crashes a node that has received a snapshot and not restored
// it. Its log and its database are older than the snapshot.
func TestNodeSurvivesACrashDuringARestore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		var failures atomic.Int64
		c := New(t, Options{Dir: dir, Seed: 4,
			Cluster: func(cfg *cluster.Config) {
				cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = 50, time.Second, 10
			},
			Machine: func(_ *Node, inner cluster.Machine) cluster.Machine { return failingMachine{inner, &failures} },
		})
		request(t, c.Node("n1"), "PUT", "s", text, "", 201)
		absent := c.Others(c.WaitLeader().ID)[0]
		c.Crash(absent)
		writer := c.WaitLeader()
		for range 300 {
			request(t, writer, "POST", "s", text, "x", 204)
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(3 * time.Second)
		const many = 1 << 30
		failures.Store(many)
		c.Start(absent)
		if !c.Eventually(func() bool { return failures.Load() < many }) {
			t.Fatal("the node received no snapshot")
		}
		// The new leader has not sent the snapshot itself. It continues after the snapshot and does
		// not send it again.
		c.Crash(c.IDs...)
		failures.Store(0)
		for _, id := range c.IDs {
			c.Start(id)
		}
		c.WaitReady()
		n := c.Node(absent)
		request(t, n, "POST", "s", text, "y", 204)
		if got := request(t, n, "GET", "s?offset=-1", nil, "", 200); len(got.Body) != 301 {
			t.Errorf("got %d bytes, want 301", len(got.Body))
		}
		c.WaitEqual()
	})
}

func TestSnapshotIsSentAgainAfterAFailedRestore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		var failures atomic.Int64
		c := New(t, Options{Dir: dir, Seed: 4,
			Cluster: func(cfg *cluster.Config) {
				cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = 50, time.Second, 10
			},
			Machine: func(_ *Node, inner cluster.Machine) cluster.Machine { return failingMachine{inner, &failures} },
		})
		request(t, c.Node("n1"), "PUT", "s", text, "", 201)
		absent := c.Others(c.WaitLeader().ID)[0]
		c.Crash(absent)
		for range 300 {
			request(t, c.WaitLeader(), "POST", "s", text, "x", 204)
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(3 * time.Second)
		request(t, c.WaitLeader(), "POST", "s", text, "y", 204)
		failures.Store(2)
		n := c.Start(absent)
		c.WaitReady()
		if got := request(t, n, "GET", "s?offset=-1", nil, "", 200); len(got.Body) != 301 || failures.Load() >= 0 {
			t.Errorf("got %d bytes after %d restores, want 301 after 3", len(got.Body), 2-failures.Load())
		}
		c.WaitEqual()
	})
}
