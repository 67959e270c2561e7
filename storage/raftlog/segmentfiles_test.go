package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"
	"golang.org/x/sys/unix"

	"mainstem/test/tiers"
)

// diskUsage returns the space that the files of a directory use on the disk.
func diskUsage(t *testing.T, dir string) (bytes int64) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		var s unix.Stat_t
		if err := unix.Stat(filepath.Join(dir, entry.Name()), &s); err != nil {
			t.Fatal(err)
		}
		bytes += s.Blocks * 512
	}
	return bytes
}

// Each deletion of conflicting entries, which happens after a change of leader, starts a new
// segment.
func TestDeletedEndsUseLittleSpace(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const segment, rounds = 8 << 20, 100
	for name, restart := range map[string]bool{"without restarts": false, "with a restart after each": true} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{Dir: filepath.Join(t.TempDir(), "log"), SegmentBytes: segment}
			l := openTestLog(t, cfg)
			store(t, l, 1, 3, 3)
			for last := uint64(3); last < 3+rounds; last++ {
				store(t, l, last+1, last+2, 2)
				if err := l.DeleteRange(last+2, last+2); err != nil {
					t.Fatal(err)
				}
				if restart {
					closeLog(t, l)
					l = openTestLog(t, cfg)
				}
			}
			wantEntries(t, l, 1, 3+rounds)
			got := diskUsage(t, cfg.Dir)
			t.Logf("%d KiB on disk after %d deletions", got>>10, rounds)
			if most := int64(2*segment + rounds*16<<10); got > most {
				t.Fatalf("got %d bytes on disk, want at most %d", got, most)
			}
			closeLog(t, l)
			wantEntries(t, openTestLog(t, cfg), 1, 3+rounds)
		})
	}
}

func TestSegmentsWithLargeEntriesAreReadable(t *testing.T) {
	cfg := Config{Dir: filepath.Join(t.TempDir(), "log"), SegmentBytes: 1 << 20}
	l := openTestLog(t, cfg)
	large := string(noise(600 << 10)) // the second one makes a segment larger than its allocated size
	for i := uint64(1); i <= 9; i++ {
		if err := l.StoreLog(&raft.Log{Index: i, Term: 1, Data: []byte(large)}); err != nil {
			t.Fatal(err)
		}
	}
	closeLog(t, l)
	l = openTestLog(t, cfg)
	var entry raft.Log
	for i := uint64(1); i <= 9; i++ {
		if err := l.GetLog(i, &entry); err != nil || string(entry.Data) != large {
			t.Fatalf("entry %d: got %d bytes, %v", i, len(entry.Data), err)
		}
	}
}

// fullFS cannot create files while full is set.
type fullFS struct {
	types.VFS
	full atomic.Bool
}

func (f *fullFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	if f.full.Load() {
		return nil, &os.PathError{Op: "fallocate", Path: name, Err: syscall.ENOSPC}
	}
	return f.VFS.Create(dir, name, size)
}

// raft-wal creates the next segment in the background and only logs an error. The next write then
// fails with "sealed".
func TestErrorAfterFailedSegmentCreationHasTheCause(t *testing.T) {
	files := &fullFS{VFS: newDataSyncFS()}
	fatal := make(chan error, 10)
	cfg := Config{Dir: filepath.Join(t.TempDir(), "log"), SegmentBytes: 1 << 20, FS: files,
		Fatal: func(err error) { fatal <- err }}
	l := openTestLog(t, cfg)
	files.full.Store(true)
	entry := &raft.Log{Index: 1, Term: 1, Data: noise(2 << 20)} // fills the segment
	if err := l.StoreLog(entry); err != nil {
		t.Fatal(err)
	}
	if err := <-fatal; !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "create raft log segment") {
		t.Fatalf("got fatal error %v", err)
	}
	if err := l.StoreLog(entryAt(2)); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want the cause", err)
	}
	if len(fatal) != 0 {
		t.Fatalf("got another fatal error: %v", <-fatal)
	}
	_ = l.Close()
	files.full.Store(false)
	l = openTestLog(t, cfg)
	if last, err := l.LastIndex(); err != nil || last != 1 {
		t.Fatalf("after a restart with free space: got last index %d, %v, want 1", last, err)
	}
	store(t, l, 2, 5, 1)
}
