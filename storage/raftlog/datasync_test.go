package raftlog

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
)

// recordingFS records the ranges that are written to segments.
type recordingFS struct {
	types.VFS
	mu     sync.Mutex
	writes [][2]int64 // start, end
}

type recordingFile struct {
	types.WritableFile
	fs *recordingFS
}

func (r *recordingFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := r.VFS.Create(dir, name, size)
	return recordingFile{f, r}, err
}

func (f recordingFile) WriteAt(p []byte, at int64) (int, error) {
	f.fs.mu.Lock()
	f.fs.writes = append(f.fs.writes, [2]int64{at, at + int64(len(p))})
	f.fs.mu.Unlock()
	return f.WritableFile.WriteAt(p, at)
}

// Nearly every small write replaces zeros, and zeros never replace an entry.
func TestSmallWritesReplaceZeros(t *testing.T) {
	const segment, size, stores = 2 << 20, 5000, 350 // most of a segment
	files := &recordingFS{VFS: newDataSyncFS()}
	cfg := Config{Dir: filepath.Join(t.TempDir(), "log"), SegmentBytes: segment, FS: files}
	l := openTestLog(t, cfg)
	for i := uint64(1); i <= stores; i++ {
		data := make([]byte, size)
		for k := range data {
			data[k] = byte(i)
		}
		if err := l.StoreLog(&raft.Log{Index: i, Term: 1, Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	prepared, unprepared, end := int64(0), 0, int64(0)
	for _, w := range files.writes {
		if w[0] != end {
			t.Fatalf("a write at %d, want %d, the end of the data", w[0], end)
		}
		if isZeros := w[1]-w[0] == zeroBytes; !isZeros {
			if end = w[1]; end > prepared {
				unprepared++
			}
		}
		prepared = max(prepared, w[1])
	}
	if most := 2 + stores*(size+200)/zeroBytes; unprepared > most {
		t.Errorf("%d of %d writes needed new blocks, want at most %d", unprepared, stores, most)
	}
	info, err := os.Stat(onlySegment(t, cfg.Dir))
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() != segment {
		t.Errorf("the segment has %d bytes, want %d", info.Size(), segment)
	}
	closeLog(t, l)
	l = openTestLog(t, Config{Dir: cfg.Dir, SegmentBytes: segment})
	var entry raft.Log
	for i := uint64(1); i <= stores; i++ {
		err := l.GetLog(i, &entry)
		isOther := func(b byte) bool { return b != byte(i) }
		if err != nil || len(entry.Data) != size || slices.ContainsFunc(entry.Data, isOther) {
			t.Fatalf("entry %d: got %d bytes, %v", i, len(entry.Data), err)
		}
	}
}

// The first Sync must also make the size and the directory entry durable.
func TestFirstSyncOfSegmentIsFsync(t *testing.T) {
	if !hasFdatasync {
		t.Skip("this operating system has no fdatasync")
	}
	dir := t.TempDir()
	inner := &fsyncFS{VFS: walfs.New()}
	fs := dataSyncFS{inner}
	for name, open := range map[string]func() (types.WritableFile, error){
		"created":  func() (types.WritableFile, error) { return fs.Create(dir, "a", 1<<20) },
		"reopened": func() (types.WritableFile, error) { return fs.OpenWriter(dir, "b") },
	} {
		t.Run(name, func(t *testing.T) {
			if err := os.WriteFile(filepath.Join(dir, "b"), make([]byte, 1<<20), 0o600); err != nil {
				t.Fatal(err)
			}
			f, err := open()
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			before := inner.fsyncs.Load()
			for range 3 {
				if err := f.Sync(); err != nil {
					t.Fatal(err)
				}
			}
			if got := inner.fsyncs.Load() - before; got != 1 {
				t.Fatalf("got %d fsyncs for three calls of Sync, want 1", got)
			}
		})
	}
}

// fsyncFS counts the fsyncs. It does not count fdatasync.
type fsyncFS struct {
	types.VFS
	fsyncs atomic.Int64
}

func (s *fsyncFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := s.VFS.Create(dir, name, size)
	return fsyncFile{f, s}, err
}

func (s *fsyncFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := s.VFS.OpenWriter(dir, name)
	return fsyncFile{f, s}, err
}

type fsyncFile struct {
	types.WritableFile
	fs *fsyncFS
}

func (f fsyncFile) Sync() error {
	f.fs.fsyncs.Add(1)
	return f.WritableFile.Sync()
}

func (f fsyncFile) SyscallConn() (syscall.RawConn, error) {
	return f.WritableFile.(syscall.Conn).SyscallConn()
}
