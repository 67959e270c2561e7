package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	bulkStreams = 4
	bulkAppend  = 1 << 20

	backupMegabytes      = 128
	backupMegabytesLarge = 1024 // in the soak tier
)

// bulk is data in several streams. It stores only the checksums.
type bulk struct {
	sums  [bulkStreams]hash.Hash
	noise [bulkStreams]*rand.ChaCha8
}

func newBulk() *bulk {
	b := &bulk{}
	for i := range bulkStreams {
		b.sums[i], b.noise[i] = sha256.New(), rand.NewChaCha8([32]byte{byte(i + 1)})
	}
	return b
}

func bulkName(i int) string { return fmt.Sprintf("bulk/%d", i) }

// append appends megabytes to the streams.
func (b *bulk) append(t *testing.T, urls []string, megabytes int) {
	t.Helper()
	var all sync.WaitGroup
	for i := range bulkStreams {
		all.Go(func() {
			client := harness.NewClient(urls[i%len(urls)])
			if a, err := client.Create(bulkName(i), harness.Headers("Content-Type", "application/octet-stream"),
				""); err != nil || a.Status > 201 {
				t.Errorf("create %s: %s, %v", bulkName(i), a, err)
				return
			}
			part := make([]byte, bulkAppend)
			for range megabytes / bulkStreams {
				_, _ = b.noise[i].Read(part)
				_, _ = b.sums[i].Write(part)
				if a, err := client.Append(bulkName(i), harness.Headers("Content-Type", "application/octet-stream"),
					string(part)); err != nil || a.Status != 204 {
					t.Errorf("append to %s: %s, %v", bulkName(i), a, err)
					return
				}
			}
		})
	}
	all.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// check compares the first streams on a node with the checksums. prefix is before the names of the
// streams.
func (b *bulk) check(t *testing.T, n *harness.Node, prefix string, streams int) {
	t.Helper()
	for i := range streams {
		sum := sha256.New()
		client, at := n.Client(), "-1"
		for {
			a, err := client.Read(prefix+bulkName(i), at, nil)
			if err != nil || a.Status != 200 {
				t.Fatalf("read %s at %s: %s, %v", bulkName(i), n.ID, a, err)
			}
			sum.Write(a.Body)
			if at = a.Next(); a.UpToDate() {
				break
			}
		}
		if got, want := hex.EncodeToString(sum.Sum(nil)), hex.EncodeToString(b.sums[i].Sum(nil)); got != want {
			t.Fatalf("%s at %s has SHA-256 %s, want %s", prefix+bulkName(i), n.ID, got, want)
		}
	}
}

// backupInfo is the output of `mainstem backup create --json`.
type backupInfo struct {
	ID      string
	Index   uint64
	Base    *struct{ ID string }
	Objects []struct {
		Name  string
		Kind  string
		Bytes int64
	}
}

func (m backupInfo) size() (n int64) {
	for _, o := range m.Objects {
		n += o.Bytes
	}
	return n
}

func createBackup(t *testing.T, n *harness.Node, where string) (m backupInfo) {
	t.Helper()
	if err := json.Unmarshal([]byte(runCommand(t, "backup", "create", "--json", "--url", n.URL(), where)), &m); err != nil {
		t.Fatal(err)
	}
	return m
}

// TestBackupAndRestore creates two backups under load, restores a stream into the running cluster,
// and restores everything into a new one.
func TestBackupAndRestore(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	c := harness.StartCluster(t, 3)
	follower, where := c.Followers()[0], filepath.Join(harness.Dir(t), "backups")
	l, b, size := startLoad(t, c.URLs()), newBulk(), backupMegabytes
	if tiers.Includes(tiers.Soak) {
		size = backupMegabytesLarge
	}
	b.append(t, c.URLs(), size)

	first := createBackup(t, follower, where)
	if first.Base != nil || first.size() < int64(size)<<20 {
		t.Fatalf("first backup: got base %v and %d bytes", first.Base, first.size())
	}
	b.append(t, c.URLs(), 2*bulkStreams)
	before := streamTails(l)
	second := createBackup(t, follower, where)
	if grown := int64(2 * bulkStreams << 20); second.Base == nil || second.Base.ID != first.ID ||
		second.size() > 2*grown+16<<20 {
		t.Fatalf("second backup: got base %v and %d bytes, but only %d bytes were added", second.Base, second.size(), grown)
	}
	checkLastBackupMetric(t, follower)
	runCommand(t, "backup", "verify", where)
	checkVerifyFindsDamage(t, where, first)
	checkInterruptedBackup(t, follower)

	runCommand(t, "backup", "restore", where, "--streams", "bulk/0", "--prefix", "restored/", "--into",
		c.Nodes[0].URL()+"/v1/stream")
	b.check(t, c.Nodes[2], "restored/", 1)
	runCommand(t, "backup", "restore", where, "--streams", "bulk/0", "--prefix", "restored/", "--into", c.Nodes[0].URL()+"/v1/stream")
	b.check(t, c.Nodes[2], "restored/", 1) // The repetition has added nothing.
	l.finish()
	l.logSummary(0)

	restored := harness.NewCluster(t, 2)
	one, two := restored.Nodes[0], restored.Nodes[1]
	restore := []string{"backup", "restore", where, "--data-dir", one.Dir, "--node-id", one.ID, "--peer-addr", one.PeerAddr}
	runCommand(t, restore...)
	mustFail(t, "is in use", restore...)
	restored.Start()
	restored.WaitReady()
	harness.Eventually(t, restoredClusterTimeout, "the restored cluster has two members", func() error {
		s, err := one.Status()
		if err == nil && len(s.Members) != 2 {
			err = fmt.Errorf("%d members", len(s.Members))
		}
		return err
	})
	for _, n := range []*harness.Node{one, two} {
		b.check(t, n, "", bulkStreams)
		checkRestoredStreams(t, l, c.Nodes[0], n, before)
	}
}

const restoredClusterTimeout = 60 * time.Second

// streamTails returns the tail of each stream of the load.
func streamTails(l *load) map[string]string {
	tails := map[string]string{}
	for _, s := range l.streams {
		a, err := s.writers[0].producer.Clients[0].Head(s.name, nil)
		if err != nil || a.Status != 200 {
			l.T.Fatalf("head %s: %s, %v", s.name, a, err)
		}
		tails[s.name] = a.Next()
	}
	return tails
}

// checkRestoredStreams compares the streams of the load in the restored and in the running cluster.
// A restored stream must be a beginning of the running one with the same offsets, and must contain
// all data that was acknowledged before the backup.
func checkRestoredStreams(t *testing.T, l *load, live, restored *harness.Node, before map[string]string) {
	t.Helper()
	for _, s := range l.streams {
		got, err := restored.Client().ReadAll(s.name, "-1", nil)
		if err != nil {
			t.Fatal(err)
		}
		if got.Next < before[s.name] {
			t.Fatalf("%s: got tail %s in the backup, want at least %s", s.name, got.Next, before[s.name])
		}
		all, err := live.Client().ReadAll(s.name, "-1", nil)
		if err != nil {
			t.Fatal(err)
		}
		rest, err := live.Client().ReadAll(s.name, got.Next, nil)
		if err != nil {
			t.Fatalf("read from the restored tail %s in the running cluster: %v", got.Next, err)
		}
		join := harness.Content.Bytes
		if s.json {
			join = harness.Content.JSON
			rest.Chunks = append(append([][]byte{}, got.Chunks...), rest.Chunks...)
		} else {
			rest.Chunks = append([][]byte{got.Bytes()}, rest.Chunks...)
		}
		if !bytes.Equal(join(rest), join(all)) {
			t.Fatalf("%s: the restored data up to %s differs from the running cluster", s.name, got.Next)
		}
	}
}

// checkLastBackupMetric checks that a node reports the time of its last backup.
func checkLastBackupMetric(t *testing.T, n *harness.Node) {
	t.Helper()
	seconds, err := metric(n, "mainstem_last_backup_timestamp_seconds")
	if age := time.Since(time.UnixMilli(int64(seconds * 1000))); err != nil || age < 0 || age > time.Hour {
		t.Fatalf("mainstem_last_backup_timestamp_seconds: got a backup %v ago, error %v", age, err)
	}
}

// checkVerifyFindsDamage changes a byte of a backup. `mainstem backup verify` must find it.
func checkVerifyFindsDamage(t *testing.T, where string, m backupInfo) {
	t.Helper()
	name := m.ID + "/" + m.Objects[len(m.Objects)/2].Name
	path := filepath.Join(where, name)
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	content[len(content)/2] ^= 1
	rewrite(t, path, content)
	mustFail(t, name, "backup", "verify", where)
	content[len(content)/2] ^= 1
	rewrite(t, path, content)
}

func rewrite(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// checkInterruptedBackup kills `mainstem backup create`. The files that it has written must not
// count as a backup, and the node must accept the next one.
func checkInterruptedBackup(t *testing.T, n *harness.Node) {
	t.Helper()
	dir := harness.Dir(t)
	where := filepath.Join(dir, "interrupted")
	p, err := harness.StartProcess(filepath.Join(dir, "log"), nil, harness.Binary(t), "backup", "create",
		"--bytes-per-second", "30000000", "--url", n.URL(), where)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	harness.Eventually(t, time.Minute, "the backup has written a file", func() error {
		if files, err := filepath.Glob(filepath.Join(where, "*", "records-*")); err != nil || len(files) == 0 {
			return fmt.Errorf("found %v, %v", files, err)
		}
		return nil
	})
	mustFail(t, "another backup is being read", "backup", "create", "--url", n.URL(), filepath.Join(dir, "second"))
	p.Kill()
	mustFail(t, "there is no backup at this location", "backup", "verify", where)
	harness.Eventually(t, time.Minute, "the node accepts another backup", func() error {
		if _, errs, code := tryCommand(t, "backup", "create", "--url", n.URL(),
			filepath.Join(dir, "third.tar")); code != 0 {
			return fmt.Errorf("%s", errs)
		}
		return nil
	})
	runCommand(t, "backup", "verify", filepath.Join(dir, "third.tar"))
}
