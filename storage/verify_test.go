package storage

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/internal/durable"
)

func noPace(context.Context, int) error { return nil }

// flipBit inverts a bit of a file. It does not replace the file, because it can be open.
func flipBit(t testing.TB, fs vfs.FS, path string, at int) (restore func()) {
	t.Helper()
	original, err := durable.ReadFile(fs, path, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	damaged := slices.Clone(original)
	damaged[at] ^= 0x10
	put := func(data []byte) {
		f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt(slices.Clone(data), 0); err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	put(damaged)
	return func() { put(original) }
}

// Reads use the block cache and do not detect a damaged file. Verify does.
func TestVerifyIgnoresTheBlockCache(t *testing.T) {
	fs := vfs.NewMem()
	e := openTest(t, fs)
	history(t, e, 1, 60)
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	if _, err := e.Checksum(t.Context()); err != nil { // fills the cache
		t.Fatal(err)
	}
	if err := e.Verify(t.Context(), noPace); err != nil {
		t.Fatal(err)
	}
	_, tables, err := e.tables()
	if err != nil || len(tables) == 0 {
		t.Fatalf("tables %v, %v", tables, err)
	}
	tried, missed := 0, 0
	for _, path := range pathsWith(files(t, fs, "data/database"), tableSuffix) {
		if !slices.Contains(tables, fs.PathBase(path)) {
			continue
		}
		info, err := fs.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		for at := 0; at < int(info.Size()); at += 1 + int(info.Size())/100 {
			restore := flipBit(t, fs, path, at)
			tried++
			err := e.Verify(t.Context(), noPace)
			restore()
			if err == nil {
				missed++ // unused bytes in the footer
			} else if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), fs.PathBase(path)) {
				t.Fatalf("byte %d of %s: got %v", at, path, err)
			}
		}
	}
	if tried < 90 || missed > 3 {
		t.Fatalf("missed %d flips of %d", missed, tried)
	}
}

func TestVerifyCallsPaceForAllBytes(t *testing.T) {
	fs := vfs.NewMem()
	e := openTest(t, fs)
	history(t, e, 1, 60)
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	read := 0
	if err := e.Verify(t.Context(), func(_ context.Context, n int) error { read += n; return nil }); err != nil {
		t.Fatal(err)
	}
	var onDisk int64
	for _, path := range pathsWith(files(t, fs, "data/database"), tableSuffix) {
		info, err := fs.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		onDisk += info.Size()
	}
	if int64(read) < onDisk*9/10 {
		t.Fatalf("got pace for %d bytes of %d", read, onDisk)
	}
	enough := errors.New("enough")
	err := e.Verify(t.Context(), func(context.Context, int) error { return enough })
	if !errors.Is(err, enough) || errors.Is(err, ErrCorrupt) {
		t.Fatalf("got %v", err)
	}
}

func TestVerifyDetectsMissingTable(t *testing.T) {
	fs := vfs.NewMem()
	e := openTest(t, fs)
	history(t, e, 1, 60)
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	dir, tables, err := e.tables()
	if err != nil {
		t.Fatal(err)
	}
	if err := fs.Remove(fs.PathJoin(dir, tables[0])); err != nil {
		t.Fatal(err)
	}
	if err := e.Verify(t.Context(), noPace); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), tables[0]) {
		t.Fatalf("got %v", err)
	}
}

// A compaction can remove a table before Verify reads it.
func TestVerifyIgnoresTablesThatCompactionsRemove(t *testing.T) {
	fs := vfs.NewMem()
	e := openTest(t, fs)
	history(t, e, 1, 60)
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	compacted := false
	err := e.Verify(t.Context(), func(context.Context, int) error {
		if compacted {
			return nil
		}
		compacted = true
		history(t, e, 61, 120)
		if err := e.Flush(); err != nil {
			return err
		}
		c := e.current.Load()
		return c.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false)
	})
	if err != nil || !compacted {
		t.Fatalf("got %v, %v", err, compacted)
	}
}

func TestVerifyDetectsFlipsInSnapshots(t *testing.T) {
	fs := vfs.NewMem()
	e := openTest(t, fs)
	history(t, e, 1, 60)
	s, err := OpenSnapshots(SnapshotsConfig{Dir: "data/snapshots", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Verify(t.Context(), noPace); err != nil {
		t.Fatalf("without a snapshot: got %v", err)
	}
	sink, err := s.Create(raft.SnapshotVersionMax, 60, 9, raft.Configuration{}, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.(*SnapshotSink).Adopt(e.Checkpoint); err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Verify(t.Context(), noPace); err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{tableSuffix, snapshotMetaFile} {
		path := pathsWith(files(t, fs, "data/snapshots"), part)[0]
		restore := flipBit(t, fs, path, 40)
		err := s.Verify(t.Context(), noPace)
		if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), fs.PathBase(path)) {
			t.Fatalf("%s: got %v", path, err)
		}
		restore()
	}
}

func TestVerifyContinuesInANewerSnapshot(t *testing.T) {
	fs := vfs.NewMem()
	e, s := openTest(t, fs), openTestSnapshots(t, fs, "data/snapshots")
	for i := range uint64(2) { // Each snapshot flushes one table.
		commit(t, e, i+1, func(b *Batch) { b.PutRecord(1, i, []byte("x")) })
		take(t, s, e)
	}
	// verify returns the number of snapshots on the disk during each read.
	verify := func(atFirstRead func()) (snapshots []int) {
		err := s.Verify(t.Context(), func(context.Context, int) error {
			if len(snapshots) == 0 {
				atFirstRead()
			}
			snapshots = append(snapshots, len(listed(t, s)))
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return snapshots
	}
	reads := len(verify(func() {}))
	if got := verify(func() { take(t, s, e) }); len(got) != reads || got[0] != 2 || got[reads-1] != 1 {
		t.Fatalf("got %v, want %d reads, the last one without the old snapshot", got, reads)
	}
	got := verify(func() {
		compactAll(t, e)
		take(t, s, e)
	})
	if len(got) >= reads {
		t.Fatalf("got %d reads, want none for the table that the compaction has removed", len(got))
	}
}
