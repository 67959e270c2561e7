package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	scrubFillStreams = 8
	// A body of 16 KiB would stay in a segment of the log, and not enter a table. Pebble also searches a damaged
	// block for a flipped bit, which is slow in large blocks.
	scrubFillBody = 15 << 10
	scrubFills    = 64 // appends to each stream
	tableBytesMin = 256 << 10
	scrubTimeout  = 60 * time.Second
	flipInterval  = 3 * time.Second
	reportTimeout = 10 * time.Second
	flippedBytes  = 16 // bytes
)

// scrubArgs make scrub fast, and write data to tables early. The small cache prevents that a
// compaction repairs the damaged data from memory.
var scrubArgs = []string{"--scrub-interval", "4s", "--scrub-bytes-per-second", "64MiB", "--mem-table-bytes", "1MiB",
	"--cache-bytes", "1MiB"}

// TestScrubFindsDamage damages a table of a follower under load. The node must find the damage,
// report it and stop serving reads, while the other nodes continue. After a re-sync, the node must
// work again.
func TestScrubFindsDamage(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	c := harness.StartCluster(t, 3, scrubArgs...)
	fillForScrub(t, c)
	l := startLoad(t, c.URLs())
	l.WaitAcks(appendsPerStep)
	victim := c.Followers()[0]
	took := damageTable(t, victim)

	checkDamageReported(t, c, victim)
	l.WaitAcks(appendsPerStep)
	for _, n := range c.Nodes {
		if n == victim {
			continue
		}
		if a, err := n.Client().Read("fill/0", "-1", nil); err != nil || a.Status != 200 {
			t.Fatalf("read at %s: %s, %v", n.ID, a, err)
		}
	}

	victim.Kill()
	victim.Start()
	if code := victim.Exit(exitTimeout); code != 1 || !strings.Contains(victim.Log(),
		"mainstem recover resync --data-dir "+victim.Dir) {
		t.Fatalf("start with damaged data: exit code %d\n%s", code, victim.Log())
	}
	report, _, _ := tryCommand(t, "doctor", "--data-dir", victim.Dir, "--url", c.Leader().URL())
	if !strings.Contains(strings.Join(strings.Fields(report), " "), "`mainstem recover resync --data-dir "+victim.Dir+"`") {
		t.Fatalf("doctor does not recommend the dry run:\n%s", report)
	}
	mustFail(t, "other members have a quorum, and add --yes", "recover", "resync", "--data-dir", victim.Dir)
	runCommand(t, "recover", "resync", "--data-dir", victim.Dir, "--yes")
	victim.Start()
	victim.WaitReady()
	waitForVoter(t, c.Nodes[0], victim.ID)
	l.WaitAcks(appendsPerStep)
	l.finish()
	l.check(c.Nodes)
	t.Logf("the node found the damage after %v and is repaired; replicas are equal: %+v", took, c.WaitEqual())
}

// TestACommandOnDamagedDataEndsTheNodeWithAdvice damages the tables of a single node while it runs. The node
// continues, because no other one can serve reads, until an append needs the damaged state of a stream.
func TestACommandOnDamagedDataEndsTheNodeWithAdvice(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	const streams = 200
	n := harness.StartCluster(t, 1, "--raft-snapshot-interval", "100ms", "--raft-snapshot-threshold", fmt.Sprint(streams)).Nodes[0]
	// The states fill several blocks, so the start does not read all of them into the cache.
	name := func(i int) string { return fmt.Sprintf("%03d-%s", i, strings.Repeat("x", 500)) }
	headers := harness.Headers("Content-Type", text)
	for i := range streams {
		if a, err := n.Client().Create(name(i), headers, "first"); err != nil || a.Status != 201 {
			t.Fatalf("create: %s, %v", a, err)
		}
	}
	// After a snapshot, the next start does not apply these commands again, so their streams are not in memory.
	harness.Eventually(t, scrubTimeout, "a snapshot", func() error {
		if at, err := metric(n, "mainstem_snapshot_last_timestamp_seconds"); err != nil || at == 0 {
			return errors.Join(errors.New("there is none"), err)
		}
		return nil
	})
	n.Stop()
	n.Start()
	n.WaitReady()
	tables, _ := filepath.Glob(filepath.Join(n.Dir, "database", "db-*", "*.sst"))
	if len(tables) == 0 {
		t.Fatal("the database has no table")
	}
	for _, table := range tables {
		data, err := os.ReadFile(table)
		if err == nil {
			err = os.WriteFile(table, make([]byte, len(data)), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for i := 0; i < streams && n.Running(); i++ {
		_, _ = n.Client().Append(name(i), headers, "second")
	}
	code, log := n.Exit(exitTimeout), n.Log()
	last := harness.LogTail(n.LogPath, 1)
	if code != 1 || !strings.Contains(last, "apply a command") || !strings.Contains(last, ".sst") ||
		!strings.Contains(last, "mainstem recover resync --data-dir "+n.Dir) {
		t.Fatalf("exit code %d, want 1 and a last line with the file and the command:\n%s", code, log)
	}
}

// fillForScrub appends random data, which cannot be compressed, so that the tables are large.
func fillForScrub(t *testing.T, c *harness.Cluster) {
	t.Helper()
	random, body := rand.NewChaCha8([32]byte{1}), make([]byte, scrubFillBody)
	client := c.Nodes[0].Client()
	for i := range scrubFillStreams {
		name := fmt.Sprintf("fill/%d", i)
		if a, err := client.Create(name, harness.Headers("Content-Type", "application/octet-stream"),
			""); err != nil || a.Status != 201 {
			t.Fatalf("create %s: %s, %v", name, a, err)
		}
		for range scrubFills {
			random.Read(body)
			if a, err := client.Append(name, harness.Headers("Content-Type", "application/octet-stream"),
				string(body)); err != nil || a.Status != 204 {
				t.Fatalf("append to %s: %s, %v", name, a, err)
			}
		}
	}
}

// damageTable changes bytes in the largest table of a node until the node reports the damage. It
// repeats this, because a compaction can remove the damaged table. It returns the time until the
// report.
func damageTable(t *testing.T, n *harness.Node) (took time.Duration) {
	t.Helper()
	var start time.Time
	harness.Eventually(t, scrubTimeout, "the damage is found", func() error {
		found := readDamageMarker(n)
		if found != nil && start.IsZero() {
			t.Fatalf("the node reported damage before the test: %+v", found)
		}
		if found != nil {
			took = found.FoundAt.Sub(start)
			if !strings.Contains(found.What, ".sst") {
				t.Fatalf("the report does not contain the name of a table: %+v", found)
			}
			return nil
		}
		if start.IsZero() || time.Since(start) > flipInterval {
			if err := flipBytes(n); err != nil {
				return err
			}
			start = time.Now()
		}
		return errors.New("the node has not reported the damage")
	})
	return took
}

func flipBytes(n *harness.Node) error {
	tables, err := filepath.Glob(filepath.Join(n.Dir, "database", "db-*", "*.sst"))
	if err != nil {
		return err
	}
	largest, size := "", int64(0)
	for _, path := range tables {
		if info, err := os.Stat(path); err == nil && info.Size() > size {
			largest, size = path, info.Size()
		}
	}
	if size < tableBytesMin {
		return fmt.Errorf("the largest of %d tables has only %d bytes", len(tables), size)
	}
	f, err := os.OpenFile(largest, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(strings.Repeat("\xa5", flippedBytes)), size/2)
	return errors.Join(err, f.Close())
}

// damageMarker is the content of the file DAMAGED.
type damageMarker struct {
	FoundAt time.Time `json:"found_at"`
	What    string    `json:"what"`
}

// readDamageMarker returns nil if the node has not reported damage.
func readDamageMarker(n *harness.Node) *damageMarker {
	data, err := os.ReadFile(filepath.Join(n.Dir, "DAMAGED"))
	if err != nil {
		return nil
	}
	var m damageMarker
	if err := json.Unmarshal(data, &m); err != nil {
		return nil
	}
	return &m
}

// checkDamageReported checks that the node reports the damage in its responses, metrics and log,
// and that it rejects reads but forwards appends.
func checkDamageReported(t *testing.T, c *harness.Cluster, victim *harness.Node) {
	t.Helper()
	for _, path := range []string{"/readyz", harness.StreamPath("fill/0")} {
		harness.Eventually(t, reportTimeout, "GET "+path+" reports the damage",
			func() error { // the node writes the file before it stops serving reads
				a, err := victim.Client().Get(path, nil)
				if err == nil && (a.Status != 503 || a.Header.Get("Retry-After") == "" ||
					!strings.Contains(string(a.Body), "REPLICA_DAMAGED")) {
					err = fmt.Errorf("GET %s: %s", path, a)
				}
				return err
			})
	}
	if a, err := victim.Client().Append("fill/0", harness.Headers("Content-Type", "application/octet-stream"),
		"!"); err != nil || a.Status != 204 {
		t.Fatalf("append through the damaged node: %s, %v", a, err)
	}
	for name, least := range map[string]float64{"mainstem_replica_damaged": 1, "mainstem_corruption_total": 1} {
		if got, err := metric(victim, name); err != nil || got < least {
			t.Fatalf("%s: %v, %v", name, got, err)
		}
	}
	for _, n := range c.Nodes {
		if got, err := metric(n, "mainstem_replica_damaged"); n != victim && (err != nil || got != 0) {
			t.Fatalf("mainstem_replica_damaged at %s: %v, %v", n.ID, got, err)
		}
	}
	if c.Leader() == victim {
		t.Fatal("the damaged node is the leader")
	}
	harness.Eventually(t, reportTimeout, "mainstem cluster status shows the damage", func() error {
		out, errs, _ := tryCommand(t, "cluster", "--url", c.Leader().URL(), "status")
		if !strings.Contains(out, "damaged") {
			return errors.New(out + errs)
		}
		return nil
	})
	if log := victim.Log(); !strings.Contains(log, "data is damaged; this node serves no reads") {
		t.Fatalf("the log does not contain the damage:\n%s", log)
	}
}
