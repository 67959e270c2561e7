package storage

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/test/tiers"
)

// appendAndFlush appends value count times to each incarnation, flushes, and waits for the compactions.
func appendAndFlush(t *testing.T, e *Engine, count int, value []byte, incarnations ...uint64) {
	t.Helper()
	b := e.NewBatch()
	for range count {
		n := e.Globals().Applied + 1
		for _, incarnation := range incarnations {
			b.PutRecord(incarnation, n*uint64(len(value)), value)
		}
		if err := e.Commit(b, Globals{Applied: n}); err != nil {
			t.Fatal(err)
		}
		b.Reset()
	}
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	for e.current.Load().db.Metrics().Compact.NumInProgress > 0 { // Results must not depend on their speed.
		time.Sleep(time.Millisecond)
	}
}

// Without tables of their own, these streams need 3.1 bytes, and the number grows with the data.
func TestTheDataOfBusyStreamsIsRewrittenAtMostOnce(t *testing.T) {
	tiers.Require(t, tiers.CI)
	fs := &weighingFS{FS: vfs.NewMem()}
	e := openWithMemTables(t, fs, defaultMemTableBytes)
	value := slices.Concat(noise(8<<10), make([]byte, 56<<10)) // The zeros save memory.
	const flushes, records = 80, 24
	for range flushes {
		appendAndFlush(t, e, records, value, 1, 2, 3, 5, 8, 13, 21, 34)
	}
	m := e.current.Load().db.Metrics()
	got := float64(fs.bytes.Load()) / float64(m.Total().TablesSize)
	t.Logf("%.2f bytes written for each stored byte", got)
	if m.Compact.Count == 0 || got > 2.15 {
		t.Fatal("want at least one compaction, and at most 2.15 bytes")
	}
}

func TestOnlyBusyStreamsEndATable(t *testing.T) {
	const busy = 5
	first, after := RecordKeys(busy)
	for name, test := range map[string]struct {
		records, size, flushes int
		tables                 int64
		start, want            []byte
	}{
		"before the stream": {1, busyBytes, 1, 0, appendDataKey(nil, busy-1, 7), first},
		"at its first key":  {1, busyBytes, 1, 0, first, after},
		"in the stream":     {1, busyBytes, 1, 0, appendDataKey(nil, busy, 7), after},
		"after the stream":  {1, busyBytes, 1, 0, after, nil},
		"too little data":   {1, busyBytes - 1, 1, 0, first, nil},
		"small records":     {busyBytes, countedRecordMin - 1, 1, 0, first, nil},
		"no longer busy":    {1, busyBytes, 2, 0, first, nil},
		"one smaller flush": {2, busyBytes, 2, 0, first, after},
		"many tables":       {1, busyBytes, 1, databaseTablesMax - 1, first, after},
		"too many tables":   {1, busyBytes, 1, databaseTablesMax, first, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := busyStreams{countTables: func() int64 { return test.tables }}
			for range test.records {
				s.addRecord(busy, test.size)
			}
			for range test.flushes {
				s.beginFlush()
			}
			if got := s.tableEnd(test.start); !bytes.Equal(got, test.want) {
				t.Fatalf("got %x, want %x", got, test.want)
			}
		})
	}
}

func TestCountsOfIdleStreamsAreRemoved(t *testing.T) {
	var s busyStreams
	for incarnation := range uint64(100) {
		s.addRecord(incarnation, 4*countedRecordMin)
	}
	for range 3 {
		s.beginFlush()
	}
	if len(s.counts) > 0 {
		t.Fatalf("got %d counts, want none", len(s.counts))
	}
}

func TestPurgeRemovesTheTablesOfABusyStream(t *testing.T) {
	fs := vfs.NewMem()
	e := openWithMemTables(t, fs, defaultMemTableBytes)
	secret := noise(64 << 10)
	for range 3 {
		appendAndFlush(t, e, 40, secret, 2)
		appendAndFlush(t, e, 40, make([]byte, len(secret)), 1, 3)
	}
	if !tablesContain(t, fs, e.current.Load().dir, secret[:64]) {
		t.Fatal("the test does not find the data before the purge")
	}
	b := e.NewBatch()
	if err := b.DropIncarnation(2); err != nil {
		t.Fatal(err)
	}
	if err := e.Commit(b, e.Globals()); err != nil {
		t.Fatal(err)
	}
	reclaim(t, e)
	if tablesContain(t, fs, e.current.Load().dir, secret[:64]) {
		t.Fatal("a table still has the data")
	}
}

func TestPurgeRemovesTheOldValueOfTheFirstRecordOfATable(t *testing.T) {
	fs := vfs.NewMem()
	e := openWithMemTables(t, fs, defaultMemTableBytes)
	content := noise(64 << 10)
	put := func(pos uint64, value []byte) {
		b := e.NewBatch()
		b.PutRecord(2, pos, value)
		if err := errors.Join(e.Commit(b, e.Globals()), e.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	e.current.Load().busy.addRecord(2, 1<<30) // The stream gets its own tables.
	put(0, content[:64])
	put(64, content[64:])
	view := must1[*View](t)(e.View())
	put(0, make([]byte, 64))
	compactAll(t, e)
	check(t, view.Close())
	reclaim(t, e)
	check(t, e.Checkpoint("snapshot"))
	old, next := tablesContain(t, fs, "snapshot", content[:64]), tablesContain(t, fs, "snapshot", content[64:128])
	if old || !next {
		t.Fatalf("got the old value: %v, and the next record: %v; want only the next record", old, next)
	}
}

func tablesContain(t *testing.T, fs vfs.FS, dir string, data []byte) bool {
	return slices.ContainsFunc(must1[[]string](t)(fs.List(dir)), func(name string) bool {
		f, err := fs.Open(fs.PathJoin(dir, name))
		if err != nil { // Pebble deletes files in the background.
			return false
		}
		defer f.Close()
		return strings.HasSuffix(name, tableSuffix) && bytes.Contains(must1[[]byte](t)(io.ReadAll(f)), data)
	})
}
