package storage

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"mainstem/internal/faultfs"
)

// failingSyncs counts the fsyncs of files and directories, and lets one of them fail.
type failingSyncs struct {
	mu    sync.Mutex
	count int
	when  int // number of the fsync that fails; 0 for none
	with  error
	path  string // of the failed fsync
	fatal chan error
}

func failSync(when int, with error) *failingSyncs {
	return &failingSyncs{when: when, with: with, fatal: make(chan error, 10)}
}

func (f *failingSyncs) fs(mem *vfs.MemFS) vfs.FS {
	return faultfs.Hook(mem, func(op errorfs.Op) error {
		switch op.Kind {
		case errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo:
		default:
			return nil
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.count++; f.count != f.when {
			return nil
		}
		f.path = op.Path
		return fmt.Errorf("sync %s: %w", op.Path, f.with)
	})
}

// onFatal does not return, like a function that ends the process. Otherwise pebble would panic
// after some errors.
func (f *failingSyncs) onFatal(err error) {
	f.fatal <- err
	select {}
}

// run executes all operations that sync: it creates a database, flushes it, creates snapshots and
// replaces the database. It ignores errors.
func (f *failingSyncs) run(t *testing.T) {
	fs := f.fs(vfs.NewMem())
	cfg := testConfig(fs)
	cfg.Fatal = f.onFatal
	e, err := Open(cfg)
	if err != nil {
		return
	}
	defer e.Close()
	b := e.NewBatch()
	b.PutStream("s", []byte("state"))
	if err := e.Commit(b, globalsAt(9)); err != nil {
		t.Fatal(err)
	}
	snapshots, err := OpenSnapshots(SnapshotsConfig{Dir: "data/snapshots", FS: fs, Fatal: f.onFatal})
	if err != nil {
		return
	}
	for index := uint64(9); index < 11; index++ { // the second snapshot replaces the first
		sink, err := snapshots.Create(1, index, 3, testConfiguration, 2, nil)
		if err != nil {
			return
		}
		if sink.(*SnapshotSink).Adopt(e.Checkpoint) != nil || sink.Close() != nil {
			return
		}
	}
	list, err := snapshots.List()
	if err != nil {
		t.Fatal(err)
	}
	_, r, err := snapshots.Open(list[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	_ = e.Replace(r.(*SnapshotReader).Checkpoint())
}

func TestEveryFailedFsyncIsFatal(t *testing.T) {
	complete := failSync(0, nil)
	complete.run(t)
	if complete.count < 20 || len(complete.fatal) != 0 {
		t.Fatalf("got %d fsyncs and %d fatal errors without a failure", complete.count, len(complete.fatal))
	}
	t.Logf("%d fsyncs", complete.count)
	for when := 1; when <= complete.count; when++ {
		f, done := failSync(when, syscall.EIO), make(chan struct{})
		go func() {
			defer close(done)
			f.run(t)
		}()
		select {
		case err := <-f.fatal:
			if !errors.Is(err, syscall.EIO) {
				t.Errorf("fsync %d, of %s, failed: got fatal error %v", when, f.path, err)
			}
		case <-done:
			if f.path != "" {
				t.Errorf("fsync %d, of %s, failed without a fatal error", when, f.path)
			}
		}
	}
}

func TestFullDiskFailsOnlyTheSnapshot(t *testing.T) {
	mem := vfs.NewMem()
	var full bool
	fs := faultfs.Hook(mem, func(op errorfs.Op) error {
		isRemoval := op.Kind == errorfs.OpRemove || op.Kind == errorfs.OpRemoveAll
		if full && strings.Contains(op.Path, "snapshots") && !isRemoval {
			return syscall.ENOSPC
		}
		return nil
	})
	f := failSync(0, nil)
	cfg := testConfig(fs)
	cfg.Fatal = f.onFatal
	e, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	history(t, e, 1, 20)
	snapshots, err := OpenSnapshots(SnapshotsConfig{Dir: "data/snapshots", FS: fs, Fatal: f.onFatal})
	if err != nil {
		t.Fatal(err)
	}
	sink := createSink(t, snapshots, 20)
	full = true
	if err := sink.Adopt(e.Checkpoint); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want no space", err)
	}
	if err := sink.Cancel(); err != nil {
		t.Fatal(err)
	}
	full = false
	if len(f.fatal) != 0 {
		t.Fatalf("got fatal error %v", <-f.fatal)
	}
	take(t, snapshots, e)
	if got := len(listed(t, snapshots)); got != 1 {
		t.Fatalf("got %d snapshots with space again", got)
	}
}

// If a flush or a compaction fails because the disk is full, no data is lost, and pebble retries.
func TestFlushAndCompactionAreRetriedOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		for _, category := range []vfs.DiskWriteCategory{compactionCategory, flushCategory} {
			tries := make(chan time.Time, 1000)
			fs := refusing{vfs.NewMem(), func(c vfs.DiskWriteCategory) error {
				if c != category || !full.Load() {
					return nil
				}
				tries <- time.Now()
				return syscall.ENOSPC
			}}
			f := failSync(0, nil)
			cfg := testConfig(fs)
			cfg.Fatal = f.onFatal
			e, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			full.Store(true)
			applied := uint64(0)
			for len(tries) == 0 { // until there are enough tables for a compaction
				if applied > 1000 {
					t.Fatalf("no %s was started", category)
				}
				history(t, e, applied+1, applied+5)
				applied += 5
				flushed := make(chan error, 1)
				go func() { flushed <- e.Flush() }()
				synctest.Wait()
				if category == compactionCategory {
					if err := <-flushed; err != nil {
						t.Fatal(err)
					}
				}
			}
			first, second, third := <-tries, <-tries, <-tries
			if a, b := second.Sub(first), third.Sub(second); a < retryDelayMin || b < 2*retryDelayMin {
				t.Fatalf("%s: retried after %v and %v", category, a, b)
			}
			if got := wantHistory(t, e); got != applied {
				t.Fatalf("got entries to %d, want %d", got, applied)
			}
			full.Store(false)
			time.Sleep(2 * retryDelayMax)
			if category == compactionCategory && merged(e) == 0 {
				t.Fatal("no compaction after the disk has space again")
			}
			if err := e.Flush(); err != nil {
				t.Fatal(err)
			}
			if got := wantHistory(t, e); got != applied || e.Persisted() != e.Globals() || len(f.fatal) != 0 {
				t.Fatalf("got entries to %d, want %d; persisted %+v, %d fatal errors",
					got, applied, e.Persisted(), len(f.fatal))
			}
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// merged returns the number of tables that compactions have created.
func merged(e *Engine) (tables int64) {
	for _, level := range e.current.Load().db.Metrics().Levels[1:] {
		tables += int64(level.TablesCount)
	}
	return tables
}

// Compactions must leave space for the Raft log and for flushes.
func TestCompactionsStopWithoutSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls, allowed atomic.Int64
		cfg := testConfig(vfs.NewMem())
		cfg.Room = func(bool) int64 {
			calls.Add(1)
			return allowed.Load() << 30
		}
		e, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		for applied := uint64(0); calls.Load() == 0; applied += 5 {
			if applied > 1000 {
				t.Fatal("no compaction was started")
			}
			history(t, e, applied+1, applied+5)
			if err := e.Flush(); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		time.Sleep(retryDelayMax)
		if got := merged(e); got != 0 {
			t.Fatalf("got %d merged tables, want none", got)
		}
		allowed.Store(1)
		time.Sleep(2 * retryDelayMax)
		if merged(e) == 0 {
			t.Fatal("got no merged tables")
		}
		wantHistory(t, e)
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// refusing is a file system that can refuse to create files of a category.
type refusing struct {
	vfs.FS
	refuse func(vfs.DiskWriteCategory) error
}

func (r refusing) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := r.refuse(c); err != nil {
		return nil, err
	}
	return r.FS.Create(name, c)
}
