package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
)

func TestLogKeepsEntriesWhenReopened(t *testing.T) {
	cfg := testConfig(t)
	l := openTestLog(t, cfg)
	wantEntries(t, l, 0, 0)
	store(t, l, 5, 300, 7) // in several segments
	wantEntries(t, l, 5, 300)
	if err := l.DeleteRange(5, 99); err != nil {
		t.Fatal(err)
	}
	wantEntries(t, l, 100, 300)
	for range 3 {
		closeLog(t, l)
		l = openTestLog(t, cfg)
		wantEntries(t, l, 100, 300)
	}
	store(t, l, 301, 310, 3)
	wantEntries(t, l, 100, 310)
}

// Raft deletes entries at the end that conflict with the log of the leader.
func TestLogIsReadableAfterItsEndWasDeleted(t *testing.T) {
	cfg := testConfig(t)
	l := openTestLog(t, cfg)
	store(t, l, 1, 20, 4)
	for round := range 3 {
		last := uint64(18 - 5*round)
		if err := l.DeleteRange(last+1, last+100); err != nil {
			t.Fatal(err)
		}
		wantEntries(t, l, 1, last)
		closeLog(t, l)
		l = openTestLog(t, cfg)
		wantEntries(t, l, 1, last)
		store(t, l, last+1, last+2, 1)
		wantEntries(t, l, 1, last+2)
	}
}

// raft-wal v0.4.0 deletes the end of the log only in the metadata, and writes no index.
func TestSegmentWithoutIndexIsReadable(t *testing.T) {
	cfg := testConfig(t)
	l := openTestLog(t, cfg)
	store(t, l, 1, 20, 4)
	crash(t, l)
	state, _ := l.meta.Load(cfg.Dir)
	last := &state.Segments[len(state.Segments)-1]
	last.SealTime, last.MaxIndex = time.Now(), 18
	if err := l.meta.CommitState(withNextSegment(state, *last, cfg.SegmentBytes)); err != nil {
		t.Fatal(err)
	}
	l = openTestLog(t, cfg)
	wantEntries(t, l, 1, 18)
	store(t, l, 19, 30, 1)
	wantEntries(t, l, 1, 30)
}

// raft-wal starts the next segment in the background after the write that fills a segment. A
// deletion must wait for this. With one processor and no system call between the write and the
// deletion, the deletion comes first.
func TestDeletionWaitsForTheNextSegment(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for name, c := range map[string]struct{ from, next, first uint64 }{
		"conflict at the end":        {from: 102, next: 102, first: 100},
		"whole log after a snapshot": {from: 100, next: 500, first: 500},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t)
			l := openTestLog(t, cfg)
			store(t, l, 100, 101, 1)
			filling := entryAt(102)
			filling.Data, l.codec.first = noise(cfg.SegmentBytes), 102
			// These are the steps of StoreLog and DeleteRange, with the write of the bounds first.
			err := errors.Join(l.meta.beforeDelete(c.from, 102, 100, 102), l.wal.StoreLog(filling),
				l.wal.DeleteRange(c.from, 102))
			if err != nil {
				t.Fatal(err)
			}
			store(t, l, c.next, c.next+2, 1)
			wantEntries(t, l, c.first, c.next+2)
			closeLog(t, l)
			wantEntries(t, openTestLog(t, cfg), c.first, c.next+2)
		})
	}
}

func TestEmptiedLogCanContinueAtAnyIndex(t *testing.T) {
	cfg := testConfig(t)
	l := openTestLog(t, cfg)
	store(t, l, 1, 50, 4)
	if err := l.DeleteRange(1, 50); err != nil {
		t.Fatal(err)
	}
	closeLog(t, l)
	l = openTestLog(t, cfg)
	wantEntries(t, l, 0, 0)
	store(t, l, 1000, 1100, 4)
	wantEntries(t, l, 1000, 1100)
	closeLog(t, l)
	wantEntries(t, openTestLog(t, cfg), 1000, 1100)
}

// After a crash between the last write to a segment and the creation of the next one, raft-wal
// cannot write to the last segment.
func TestLogContinuesAfterCrashBetweenSegments(t *testing.T) {
	cfg := testConfig(t)
	l := openTestLog(t, cfg)
	store(t, l, 1, 1, 1)
	before, err := os.ReadFile(filepath.Join(cfg.Dir, metaFileName))
	if err != nil {
		t.Fatal(err)
	}
	path, last := onlySegment(t, cfg.Dir), uint64(1)
	for !isSealed(t, path) {
		last++
		store(t, l, last, last, 1)
	}
	crash(t, l)
	// The crash happens before the metadata contains the next segment, whose file is created only afterwards.
	if err := os.WriteFile(filepath.Join(cfg.Dir, metaFileName), before, 0o600); err != nil {
		t.Fatal(err)
	}
	segments, _ := filepath.Glob(filepath.Join(cfg.Dir, "*"+segmentSuffix)) // The pattern is valid.
	for _, next := range segments[1:] {
		if err := os.Remove(next); err != nil {
			t.Fatal(err)
		}
	}
	l = openTestLog(t, cfg)
	wantEntries(t, l, 1, last)
	store(t, l, last+1, last+50, 1)
	wantEntries(t, l, 1, last+50)
}

func isSealed(t *testing.T, path string) bool {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	scan, _, err := scanFile(f)
	if err != nil {
		t.Fatal(err)
	}
	return scan.indexStart != 0
}

func TestInvalidConfigIsRejected(t *testing.T) {
	for name, cfg := range map[string]Config{
		"no directory": {},
		"segment size": {Dir: "x", SegmentBytes: -1},
	} {
		if _, err := Open(cfg); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestLogContinuesAfterTooLargeEntry(t *testing.T) {
	l := openTestLog(t, testConfig(t))
	if err := l.StoreLog(&raft.Log{Index: 1, Data: make([]byte, recordBytesMax)}); err == nil {
		t.Fatal("accepted")
	}
	store(t, l, 1, 2, 1)
	wantEntries(t, l, 1, 2)
}

func TestEachStoreIsSynced(t *testing.T) {
	files := &countingFS{VFS: newDataSyncFS()}
	registry := prometheus.NewRegistry()
	l := openTestLog(t, Config{Dir: filepath.Join(t.TempDir(), "log"), FS: files, Metrics: NewMetrics(registry)})
	for i := uint64(1); i <= 10; i++ {
		store(t, l, i, i, 1)
		if got := files.syncs.Load(); got != int64(i) {
			t.Fatalf("after %d writes: got %d fsyncs", i, got)
		}
	}
	if got := observations(t, registry, "mainstem_fsync_seconds"); got != 10 {
		t.Fatalf("got %d observations, want 10", got)
	}
}

// observations returns the sum of the counts of a histogram over its labels.
func observations(t *testing.T, registry *prometheus.Registry, name string) (n uint64) {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.GetMetric() {
			n += m.GetHistogram().GetSampleCount()
		}
	}
	return n
}

func TestLogRejectsWritesAfterFailedFsync(t *testing.T) {
	files := &countingFS{VFS: newDataSyncFS()}
	var fatal []error
	l := openTestLog(t, Config{
		Dir: filepath.Join(t.TempDir(), "log"), FS: files,
		Fatal: func(err error) { fatal = append(fatal, err) },
	})
	store(t, l, 1, 3, 1)
	files.fail.Store(true)
	if err := l.StoreLog(entryAt(4)); !errors.Is(err, errDisk) {
		t.Fatalf("got %v", err)
	}
	files.fail.Store(false)
	for range 2 {
		if err := l.StoreLog(entryAt(4)); !errors.Is(err, errDisk) {
			t.Fatalf("after the disk works again: got %v", err)
		}
	}
	if err := l.DeleteRange(1, 2); !errors.Is(err, errDisk) {
		t.Fatalf("got %v", err)
	}
	if len(fatal) != 1 || !errors.Is(fatal[0], errDisk) {
		t.Fatalf("got fatal errors %v", fatal)
	}
	if last, err := l.LastIndex(); err != nil || last != 3 {
		t.Fatalf("got last index %d, %v", last, err)
	}
}
