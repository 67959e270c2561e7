package storage

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/backoff"
	"mainstem/internal/durable"
)

const (
	// retryDelayMin is the delay after the first flush or compaction that failed because the disk
	// is full. The delay doubles after each further failure, up to retryDelayMax.
	retryDelayMin = time.Second
	retryDelayMax = time.Minute
	// stuckFailures is the number of failures in a row after which a Round stops waiting for its compactions.
	stuckFailures = 3
	// compactionStride is the number of bytes after which a compaction checks the free disk space
	// again.
	compactionStride = 1 << 20
	// tableBufferBytes saves the system call that Pebble would make for each block.
	tableBufferBytes = 64 << 10
)

// The categories that pebble uses when it creates files.
const (
	compactionCategory = vfs.DiskWriteCategory("pebble-compaction")
	flushCategory      = vfs.DiskWriteCategory("pebble-memtable-flush")
	manifestCategory   = vfs.DiskWriteCategory("pebble-manifest")
)

// errNoSpace is wrapped by errors about tables that were not written because the disk is full.
// Pebble removes the incomplete table and can retry, because the data still exists: in memory and
// in the Raft log, or in the tables that a compaction reads.
var errNoSpace = errors.New("no disk space for a new table; it will be retried")

// tableFS is the file system for pebble. It stops a compaction before it takes the space that appends need. After a
// flush or a compaction had no space, it delays the next one. The delay comes before the first file, so that the
// incomplete tables are gone meanwhile.
type tableFS struct {
	vfs.FS
	mayCompact           func() bool
	flushes, compactions *retryDelay
}

// retryDelay delays retries of flushes or of compactions.
type retryDelay struct {
	closing  <-chan struct{}
	failures atomic.Int32 // since the last success
	isDue    atomic.Bool  // no job has waited since the last failure

	giveUp atomic.Pointer[context.CancelCauseFunc] // see unlessStuck

	isStopped atomic.Bool
	abandoned chan struct{} // closed when a job lacks space at or after stop
	abandon   sync.Once
}

// stop closes abandoned as soon as a job lacks space.
func (r *retryDelay) stop() {
	r.isStopped.Store(true)
	r.abandonIfDue()
}

func (r *retryDelay) abandonIfDue() {
	if r.isStopped.Load() && r.failures.Load() > 0 {
		r.abandon.Do(func() { close(r.abandoned) })
	}
}

// unlessStuck runs compact, and ends it with errNoSpace if compactions fail repeatedly. Pebble prefers its own
// compactions and retries them without end, so a requested one would not start while the disk is full.
func (r *retryDelay) unlessStuck(ctx context.Context, compact func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.giveUp.Store(&cancel)
	err := compact(ctx)
	if errors.Is(err, context.Canceled) {
		return context.Cause(ctx)
	}
	return err
}

// reset also ends a running wait.
func (r *retryDelay) reset() { r.failures.Store(0) }

// fail counts a failure, and wraps errNoSpace.
func (r *retryDelay) fail(cause error) error {
	if failures, giveUp := r.failures.Add(1), r.giveUp.Load(); failures >= stuckFailures && giveUp != nil {
		(*giveUp)(errNoSpace)
	}
	r.isDue.Store(true)
	r.abandonIfDue()
	return fmt.Errorf("%w: %w", errNoSpace, cause)
}

// check calls fail if err means that the disk is full.
func (r *retryDelay) check(err error) error {
	if err == nil || !durable.IsNoSpace(err) {
		return err
	}
	return r.fail(err)
}

// wait must be called without the lock of pebble.
func (r *retryDelay) wait() {
	if !r.isDue.Swap(false) {
		return
	}
	left := backoff.Policy{Min: retryDelayMin, Max: retryDelayMax}.After(int(r.failures.Load()))
	for ; left > 0 && r.failures.Load() > 0; left -= retryDelayMin {
		select {
		case <-time.After(retryDelayMin):
		case <-r.closing:
			return
		}
	}
}

// Create implements vfs.FS.
func (fs tableFS) Create(name string, c vfs.DiskWriteCategory) (_ vfs.File, err error) {
	f := &tableFile{delay: fs.flushes, unchecked: compactionStride}
	switch c {
	case compactionCategory:
		f.delay, f.mayContinue = fs.compactions, fs.mayCompact
	case flushCategory:
	case manifestCategory:
		return fs.createDurably(name, c)
	default:
		if strings.HasPrefix(fs.PathBase(name), manifestMarkerPrefix) {
			return fs.createDurably(name, c)
		}
		return fs.FS.Create(name, c)
	}
	f.delay.wait()
	if f.File, err = fs.FS.Create(name, c); err != nil {
		return nil, f.delay.check(err)
	}
	f.buffer = bufio.NewWriterSize(f.File, tableBufferBytes)
	return f, nil
}

// createDurably also syncs the directory. Pebble creates a MANIFEST and its marker, and removes the old marker, with one
// sync at the end. A power cut could otherwise leave a marker without its MANIFEST, or no marker.
func (fs tableFS) createDurably(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncDir(fs.FS, fs.PathDir(name)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Unwrap implements vfs.FS.
func (fs tableFS) Unwrap() vfs.FS { return fs.FS }

// tableFile is a new table. One goroutine writes it. Pebble syncs every table that it keeps, which also flushes the buffer.
type tableFile struct {
	vfs.File
	buffer      *bufio.Writer
	delay       *retryDelay
	mayContinue func() bool // nil for a flush
	unchecked   int         // bytes since the last call of mayContinue
}

func (f *tableFile) Write(p []byte) (int, error) {
	f.unchecked += len(p)
	if f.mayContinue != nil && f.unchecked >= compactionStride {
		f.unchecked = 0
		if !f.mayContinue() {
			return 0, f.delay.fail(errors.New("the remaining space is reserved for appends"))
		}
	}
	n, err := f.buffer.Write(p)
	return n, f.delay.check(err)
}

func (f *tableFile) Preallocate(at, length int64) error {
	return f.delay.check(f.File.Preallocate(at, length))
}

func (f *tableFile) Sync() error     { return f.afterFlush(f.File.Sync) }
func (f *tableFile) SyncData() error { return f.afterFlush(f.File.SyncData) }

func (f *tableFile) SyncTo(length int64) (full bool, err error) {
	err = f.afterFlush(func() (err error) {
		full, err = f.File.SyncTo(length)
		return err
	})
	return full, err
}

func (f *tableFile) afterFlush(sync func() error) error {
	err := f.buffer.Flush()
	if err == nil {
		err = sync()
	}
	return f.delay.check(err)
}
