package raftlog

import (
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"
)

// readCountingFS counts the bytes that are read from segments.
type readCountingFS struct {
	types.VFS
	bytes atomic.Int64
}

type readCountingFile struct {
	types.WritableFile
	fs *readCountingFS
}

func (c *readCountingFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := c.VFS.Create(dir, name, size)
	return readCountingFile{f, c}, err
}

func (f readCountingFile) ReadAt(p []byte, at int64) (int, error) {
	f.fs.bytes.Add(int64(len(p)))
	return f.WritableFile.ReadAt(p, at)
}

func TestAReadTakesOnlyTheBytesOfItsEntry(t *testing.T) {
	cfg, files := testConfig(t), &readCountingFS{VFS: newDataSyncFS()}
	cfg.FS = files
	l := openTestLog(t, cfg)
	const last = 100 // in three segments
	store(t, l, 1, last, 20)
	for index := uint64(1); index <= last; index++ {
		want := entryAt(index)
		files.bytes.Store(0)
		got, n, err := l.Peek(index)
		if err != nil || got.Index != index || got.Term != want.Term || got.Data != nil || n != len(want.Data) {
			t.Fatalf("got %+v with %d bytes and %v, want the header of %+v", got, n, err, want)
		}
		if read := files.bytes.Swap(0); read > frameHeaderLen+recordHeaderLen {
			t.Fatalf("Peek has read %d bytes of entry %d", read, index)
		}
		if err := l.GetLog(index, &got); err != nil || files.bytes.Load() > int64(recordLen(want)+2*frameHeaderLen) {
			t.Fatalf("GetLog has read %d bytes of entry %d: %v", files.bytes.Load(), index, err)
		}
	}
	if err := l.DeleteRange(1, last-1); err != nil {
		t.Fatal(err)
	}
	for _, index := range []uint64{1, last - 1, last + 1} {
		if _, _, err := l.Peek(index); err == nil {
			t.Errorf("Peek has found entry %d", index)
		}
	}
}

func TestFirstWithinMeasuresTheNewestEntries(t *testing.T) {
	const size, step = 10_000, 10_100 // The step includes the headers.
	cfg := testConfig(t)
	cfg.SegmentBytes = 35_000
	l := openTestLog(t, cfg)
	grow := func(first, last uint64) {
		t.Helper()
		for index := first; index <= last; index++ {
			if err := l.StoreLog(&raft.Log{Index: index, Term: 1, Data: noise(size)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	check := func(when string, first, last uint64) {
		t.Helper()
		for n := range last + 2 {
			if got, err := l.FirstWithin(n*step + size/2); err != nil || got != max(first, last+1-min(n, last)) {
				t.Fatalf("%s: room for %d of the entries %d to %d: got %d, %v", when, n, first, last, got, err)
			}
		}
	}
	grow(1, 8)
	check("at the end of a segment", 1, 8)
	grow(9, 14)
	check("within a segment", 1, 14)
	if err := l.DeleteRange(1, 5); err != nil {
		t.Fatal(err)
	}
	check("without the oldest entries", 6, 14)
	closeLog(t, l)
	l = openTestLog(t, cfg)
	check("after a restart", 6, 14)
	if err := l.DeleteRange(11, 14); err != nil {
		t.Fatal(err)
	}
	check("without the newest entries", 6, 10)
}
