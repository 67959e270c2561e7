package storage

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/stream"
	"mainstem/test/tiers"
)

// noise returns the same incompressible bytes each time.
func noise(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// weighingFS counts the written bytes and the fsyncs.
type weighingFS struct {
	vfs.FS
	bytes, syncs atomic.Int64
}

type weighingFile struct {
	vfs.File
	fs *weighingFS
}

func (w *weighingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := w.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	return weighingFile{f, w}, nil
}

func (f weighingFile) Write(p []byte) (int, error) {
	f.fs.bytes.Add(int64(len(p)))
	return f.File.Write(p)
}

func (f weighingFile) Sync() error {
	f.fs.syncs.Add(1)
	return f.File.Sync()
}

// openWithMemTables opens an engine with a value for Config.MemTableBytes. The end of the test closes it.
func openWithMemTables(t *testing.T, fs vfs.FS, bytes int64) *Engine {
	t.Helper()
	cfg := testConfig(fs)
	cfg.MemTableBytes = bytes
	e, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() })
	return e
}

// A commit writes nothing to the disk, and a flush writes each byte once.
func TestCommitNeedsNoFsyncAndFlushFewBytes(t *testing.T) {
	fs := &weighingFS{FS: vfs.NewMem()}
	e := openWithMemTables(t, fs, memTableOptimum)
	random := rand.NewChaCha8([32]byte{}) // does not compress
	value := make([]byte, 256)
	fs.bytes.Store(0)
	fs.syncs.Store(0)
	b := e.NewBatch()
	appended := 0
	for n := uint64(1); n <= 500; n++ {
		for s := range uint64(32) {
			random.Read(value)
			b.PutRecord(s, n*256, value)
			appended += len(value)
		}
		if err := e.Commit(b, Globals{Applied: n, Now: stream.Time(n)}); err != nil {
			t.Fatal(err)
		}
		b.Reset()
	}
	if fs.bytes.Load() != 0 || fs.syncs.Load() != 0 {
		t.Fatalf("commits wrote %d bytes and synced %d times", fs.bytes.Load(), fs.syncs.Load())
	}
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	got := float64(fs.bytes.Load()) / float64(appended)
	t.Logf("%.3f bytes written for each appended byte", got)
	if got < 1 || got > 1.15 {
		t.Fatalf("a flush wrote %.3f bytes for each appended byte", got)
	}
}

// A flush must create tables with few streams each, so that a compaction does not rewrite the data
// of all streams.
func TestFlushCreatesTablesWithFewStreams(t *testing.T) {
	tiers.Require(t, tiers.CI)
	e := openWithMemTables(t, vfs.NewMem(), defaultMemTableBytes)
	const streams, flushes = 8, 6
	value, seen := noise(64<<10), map[string]bool{}
	b, applied, wide := e.NewBatch(), uint64(0), 0
	for flush := range flushes {
		for n := range uint64(16) {
			applied++
			for s := range uint64(streams) {
				b.PutRecord(s, applied<<16, value)
			}
			if err := e.Commit(b, Globals{Applied: applied, Now: stream.Time(n)}); err != nil {
				t.Fatal(err)
			}
			b.Reset()
		}
		if err := e.Flush(); err != nil {
			t.Fatal(err)
		}
		levels, err := e.current.Load().db.SSTables()
		if err != nil {
			t.Fatal(err)
		}
		for _, table := range levels[0] {
			name, last := table.BackingSSTNum.String(), byte(streams-1)
			if k := table.Largest.UserKey; k[0] == prefixData {
				last = k[8]
			}
			if k := table.Smallest.UserKey; !seen[name] && flush > 0 && k[0] == prefixData && last-k[8] >= streams/2 {
				wide++
			}
			seen[name] = true
		}
	}
	if wide > 1 {
		t.Fatalf("of %d tables of %d flushes, %d contain half of the streams; want at most one, of the first flush",
			len(seen), flushes, wide)
	}
}

func TestMemTablesAreSmall(t *testing.T) {
	for name, test := range map[string]struct {
		bytes, size int64
		count       int
	}{
		"the default": {32 << 20, 16 << 20, 8},
		"little":      {1 << 20, 1 << 20, 4},
		"much":        {1 << 30, 64 << 20, 64}, // limits the number of tables that a read searches
	} {
		t.Run(name, func(t *testing.T) {
			if size, count := memTables(test.bytes); size != test.size || count != test.count {
				t.Fatalf("got %d tables of %d bytes, want %d of %d", count, size, test.count, test.size)
			}
		})
	}
}

// Large appends to streams that are not busy are written by one flush and by about one compaction, in addition to
// the Raft log.
func TestCompactionsRewriteLargeAppendsAboutOnce(t *testing.T) {
	tiers.Require(t, tiers.CI)
	fs := &weighingFS{FS: vfs.NewMem()}
	e := openWithMemTables(t, fs, defaultMemTableBytes)
	const streams, commits, commitsPerFlush = 8, 700, 14
	value, db := noise(64<<10), e.current.Load().db
	for range commits / commitsPerFlush {
		appendAndFlush(t, e, commitsPerFlush, value, 0, 1, 2, 3, 4, 5, 6, 7)
	}
	got := float64(fs.bytes.Load()) / float64(streams*commits*len(value))
	t.Logf("%.2f bytes written for each appended byte", got)
	if db.Metrics().Compact.Count == 0 || got > 2.5 {
		t.Fatal("want at least one compaction, and at most 2.5 bytes")
	}
}

func TestEachBackgroundJobIsCountedAtItsStartAndItsEnd(t *testing.T) {
	calls := map[int]*atomic.Int64{1: {}, -1: {}}
	cfg := testConfig(vfs.NewMem())
	cfg.CountJob = func(delta int) { calls[delta].Add(1) }
	e := must1[*Engine](t)(Open(cfg))
	history(t, e, 1, 60)
	compactAll(t, e)
	check(t, e.Close())
	if began, ended := calls[1].Load(), calls[-1].Load(); began < 2 || ended != began {
		t.Fatalf("%d jobs began and %d ended, want at least a flush and a compaction", began, ended)
	}
}
