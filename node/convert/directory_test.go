package convert

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"mainstem/internal/durable"
	"mainstem/internal/faultfs"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
	"mainstem/test/tiers"
)

func names(dir string) []string { return slices.Sorted(slices.Values(must(vfs.Default.List(dir)))) }

// checkConverted checks all parts of a converted directory, and returns its database after the last entry.
func checkConverted(t *testing.T, path, name string) *storage.Engine {
	t.Helper()
	dir := datadir.Dir(path)
	want := []string{"backup.json", "database", "lock", "log", "node.json", "snapshots", "stable"}
	if got := names(path); !slices.Equal(got, want) {
		t.Fatalf("got the files %q, want %q", got, want)
	}
	id, _, err := datadir.LoadIdentity(vfs.Default, dir)
	if err != nil || id != (datadir.Identity{NodeID: "a", ClusterID: "cluster", DirectoryID: name}) {
		t.Fatalf("got the identity %+v, %v", id, err)
	}
	if last := must(datadir.LoadLastBackup(vfs.Default, dir)); last.ID != "last" {
		t.Fatalf("got the last backup %+v", last)
	}
	stable := fmt.Sprintf("%x", must(raftlog.ReadStable(dir.Stable())))
	if want := fmt.Sprintf("map[%x:%016x %x:%x %x:%016x]", "CurrentTerm", 1000, "LastVoteCand", "b", "LastVoteTerm", 999); stable != want {
		t.Fatalf("got the term and the vote %s, want %s", stable, want)
	}
	snapshot, _, err := storage.InspectSnapshots(dir.Snapshots(), func(_, _ int64) {})
	check(err)
	log := must(raftlog.Inspect(dir.Log(), func(_, _ int64) {}))
	if log.First > 1 && (snapshot == nil || snapshot.Index+1 < log.First || len(snapshot.Configuration.Servers) != 1) {
		t.Fatalf("the log begins at %d after the snapshot %+v", log.First, snapshot)
	}
	engine := replay(t, path)
	checkState(t, engine)
	return engine
}

// Each node has applied another part of the log with the old rules.
func TestReplicasGetTheOldResultsAndEqualBytes(t *testing.T) {
	tiers.Require(t, tiers.CI)
	sums := map[storage.Sum][]string{}
	for _, name := range []string{"applied", "unapplied", "wal", "boltdb", "received"} {
		dir := unpack(t, name)
		if id := NodeID(datadir.Dir(dir)); id != "a" {
			t.Fatalf("%s: got the node ID %q", name, id)
		}
		var log bytes.Buffer
		check(Directory(datadir.Dir(dir), slog.New(slog.NewTextHandler(&log, nil))))
		if n := strings.Count(log.String(), "conversion step started"); n < 4 {
			t.Fatalf("%s: the log has %d steps:\n%s", name, n, &log)
		}
		converted := fingerprint(dir)
		if err := Directory(datadir.Dir(dir), discard); err != nil || fingerprint(dir) != converted {
			t.Fatalf("%s: the second call changed the directory: %v", name, err)
		}
		sum := must(checkConverted(t, dir, name).Checksum(t.Context()))
		sums[sum] = append(sums[sum], name)
	}
	if len(sums) != 1 {
		t.Fatalf("the replicas differ: %v", sums)
	}
}

// A lagging node gets the entries before the snapshot from the log, and older ones from the snapshot.
func TestConvertedNodeCanServeALaggingOne(t *testing.T) {
	dir := datadir.Dir(unpack(t, "wal"))
	check(Directory(dir, discard))
	snapshot, _, err := storage.InspectSnapshots(dir.Snapshots(), func(_, _ int64) {})
	check(err)
	if log := must(raftlog.Inspect(dir.Log(), func(_, _ int64) {})); log.First >= snapshot.Index {
		t.Fatalf("the log begins at %d, and the snapshot has the index %d", log.First, snapshot.Index)
	}
	check(os.RemoveAll(dir.Database()))
	engine := must(storage.Open(storage.Config{Dir: dir.Database()}))
	check(errors.Join(engine.Replace(filepath.Join(dir.Snapshots(), snapshot.ID, "database")), engine.Close()))
	checkState(t, replay(t, string(dir)))
}

// isOld reports whether the old version would open the directory.
func isOld(dir string) bool {
	return must(readDocument(vfs.Default, filepath.Join(dir, identityFile))).Format == oldFormat
}

// convertOn uses small segments, which are faster to check.
func convertOn(disk vfs.FS, dir string) error {
	c := newConversion(disk, datadir.Dir(dir), discard)
	c.segmentBytes = 128 << 10
	return c.run()
}

func TestCrashAtEachStep(t *testing.T) {
	tiers.Require(t, tiers.CI)
	t.Parallel()
	dir := unpack(t, "wal")
	before := fingerprint(dir)
	crashes := map[string]string{} // directories by their fingerprints
	disk := faultfs.Hook(vfs.Default, func(errorfs.Op) error {
		if state := fingerprint(dir); crashes[state] == "" {
			crashes[state] = t.TempDir()
			check(os.CopyFS(crashes[state], os.DirFS(dir)))
		}
		return nil
	})
	check(convertOn(disk, dir))
	moving := 0
	for state, crashed := range crashes {
		if isOld(crashed) {
			for line := range strings.Lines(before) {
				if !strings.Contains(state, line) {
					t.Fatalf("the old version would start without %s", line)
				}
			}
		} else if _, _, err := datadir.LoadIdentity(vfs.Default, datadir.Dir(crashed)); errors.Is(err, durable.ErrNewerFormat) {
			moving++
		}
		if err := convertOn(vfs.Default, crashed); err != nil {
			t.Fatalf("%v after a crash that left\n%s", err, state)
		}
		check(checkConverted(t, crashed, "wal").Close())
	}
	if len(crashes) < 40 || moving < 8 {
		t.Fatalf("got %d crashes, %d of them while files were moved", len(crashes), moving)
	}
}

func TestFullDiskAtEachStep(t *testing.T) {
	tiers.Require(t, tiers.CI)
	t.Parallel()
	dir, refusals, interruptions := unpack(t, "wal"), 0, 0
	before := fingerprint(dir)
	for step := int64(1); ; step++ {
		var ops atomic.Int64
		disk := faultfs.Hook(vfs.Default, func(op errorfs.Op) error {
			needsSpace := op.Kind != errorfs.OpRemove && op.Kind != errorfs.OpRemoveAll && op.Kind != errorfs.OpFileClose
			if needsSpace && ops.Add(1) >= step {
				return syscall.ENOSPC
			}
			return nil
		})
		err := convertOn(disk, dir)
		if err == nil {
			break
		}
		if isOld(dir) {
			if refusals++; fingerprint(dir) != before || !strings.Contains(err.Error(), "nothing was changed; free disk space") {
				t.Fatalf("step %d: got %v and the files\n%s", step, err, fingerprint(dir))
			}
			continue
		}
		if interruptions++; !strings.Contains(err.Error(), "start this version again") {
			t.Fatalf("step %d: got %v", step, err)
		}
		check(convertOn(vfs.Default, dir))
		check(checkConverted(t, dir, "wal").Close())
		dir = unpack(t, "wal")
	}
	if refusals < 50 || interruptions < 8 {
		t.Fatalf("got %d refusals and %d interruptions", refusals, interruptions)
	}
}

// Package raftlog does not use the file system with the faults. A directory in the place of its file
// makes it fail.
func TestErrorInTheNewRaftStores(t *testing.T) {
	for _, path := range []string{"log/log.json.tmp/blocked", "stable/raft.db"} {
		dir := unpack(t, "wal")
		before := fingerprint(dir)
		log := slog.New(slog.NewTextHandler(writerFunc(func(line []byte) {
			if bytes.Contains(line, []byte("write the Raft log")) {
				check(os.MkdirAll(filepath.Join(dir, stagingDir, path), 0o700))
			}
		}), nil))
		if err := Directory(datadir.Dir(dir), log); err == nil || fingerprint(dir) != before {
			t.Fatalf("%s: got %v and the files\n%s", path, err, fingerprint(dir))
		}
	}
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) { f(p); return len(p), nil }

func TestDamagedDirectoryIsRefusedAndUnchanged(t *testing.T) {
	flip := func(at int) func(string) error {
		return func(path string) error {
			data := must(os.ReadFile(path))
			data[at] ^= 1
			return os.WriteFile(path, data, 0o600)
		}
	}
	cut := func(path string) error { return os.Truncate(path, 1000) }
	write := func(path string) error { return os.WriteFile(path, []byte("{}"), 0o600) }
	for _, c := range []struct {
		node, files string // the last match of files is damaged
		damage      func(path string) error
		want        string
	}{
		{"wal", "node.json", flip(20), "node.json: its checksum is wrong"},
		{"wal", "node.json", os.Remove, "node.json: it is missing"},
		{"wal", "DAMAGED", write, "DAMAGED"},
		{"wal", "recovery.json", write, "repeat its command with the old version"},
		{"wal", "database", write, "belongs to another version"},
		{"wal", "stable.db", os.Remove, "the vote of the node is lost"},
		{"wal", "stable.db", flip(60), "the checksum of page 0 is wrong"},
		{"wal", "log", os.RemoveAll, "log.json: it is missing"},
		{"wal", "log/*1.wal", os.Remove, "1.wal: it is missing"},
		{"wal", "log/*1.wal", flip(9000), "is damaged"},
		{"wal", "log/*.wal", flip(100), "is damaged"},
		{"wal", "log/*.wal", os.Remove, "but it had entry"},
		{"applied", "log/*.wal", cut, "but it had entry"},
		{"wal", "snapshots", os.RemoveAll, "no snapshot contains it"},
		{"wal", "snapshots/*/meta.json", flip(20), "meta.json: its checksum is wrong"},
		{"wal", "copy", os.RemoveAll, "current.json: it is missing"},
		{"wal", "copy/*/MANIFEST*", os.Remove, "copy-000001"},
		{"wal", "copy/*/*.sst", os.Remove, "copy-000001"},
		{"wal", "copy/*/*.sst", cut, "copy-000001"},
		{"applied", "copy/*/*.sst", flip(100), "copy-000001"},
		{"received", "snapshots/*/copy/*.sst", flip(100), "snapshots"},
		{"boltdb", "log/log.db", func(path string) error { return os.Truncate(path, 20000) }, "log.db"},
		{"boltdb", "log/log.db", func(path string) error {
			return os.WriteFile(path, bytes.ReplaceAll(must(os.ReadFile(path)), []byte("s/1"), []byte("s/2")), 0o600)
		}, "its checksum is wrong"},
	} {
		dir := unpack(t, c.node)
		matches := append([]string{filepath.Join(dir, c.files)}, must(filepath.Glob(filepath.Join(dir, c.files)))...)
		check(c.damage(matches[len(matches)-1]))
		before := fingerprint(dir)
		err := Directory(datadir.Dir(dir), discard)
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "nothing was changed") ||
			strings.Contains(err.Error(), stagingDir) || fingerprint(dir) != before {
			t.Errorf("%s of %s: got %v, want %q and unchanged files", c.files, c.node, err, c.want)
		}
	}
}

func TestIncompleteLastWriteIsDropped(t *testing.T) {
	lastIndex := func(dir string) uint64 {
		check(Directory(datadir.Dir(dir), discard))
		return must(raftlog.Inspect(datadir.Dir(dir).Log(), func(_, _ int64) {})).Last
	}
	dir := unpack(t, "wal")
	segments := must(filepath.Glob(filepath.Join(dir, "log/*.wal")))
	path := segments[len(segments)-1]
	check(os.Truncate(path, int64(len(bytes.TrimRight(must(os.ReadFile(path)), "\x00"))-20)))
	if got, all := lastIndex(dir), lastIndex(unpack(t, "wal")); got >= all || got < all-5 { // A write has 5 entries.
		t.Fatalf("got the last index %d of %d", got, all)
	}
}

func TestRunningNodeIsNotConverted(t *testing.T) {
	dir := unpack(t, "wal")
	lock, _, err := newConversion(vfs.Default, datadir.Dir(dir), discard).lock()
	check(err)
	defer lock.Close()
	before := fingerprint(dir)
	if err := Directory(datadir.Dir(dir), discard); err == nil || !strings.Contains(err.Error(), "in use") || fingerprint(dir) != before {
		t.Fatalf("got %v", err)
	}
}

// The command `recover refill` of the old version leaves such a directory.
func TestDirectoryWithoutData(t *testing.T) {
	dir := t.TempDir()
	check(os.Rename(filepath.Join(unpack(t, "wal"), identityFile), filepath.Join(dir, identityFile)))
	check(Directory(datadir.Dir(dir), discard))
	if id, applied := datadir.StoredNodeID(datadir.Dir(dir)), replay(t, dir).Globals().Applied; id != "a" || applied != 0 {
		t.Fatalf("got the node ID %q and the applied index %d", id, applied)
	}
}
