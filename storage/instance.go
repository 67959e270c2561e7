package storage

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

// instance is a pebble database in its own directory. Replace creates a new instance from a
// snapshot; readers finish on the old one.
type instance struct {
	name      string
	fs        vfs.FS
	dir       string
	db        *pebble.DB
	readers   sync.WaitGroup          // Add is called with Engine.mu held
	globals   atomic.Pointer[Globals] // of the last commit
	persisted atomic.Pointer[Globals] // of the last flush
	erased    erasures
	erases    eraseFiles
	busy      busyStreams
	cuts      tableCuts
	manifests manifests
	segments  keptSegments
	tails     activeTails
	names     nameFilter
	iterators iteratorPool

	isDiscarded bool // an empty instance that nothing may read; see Engine.Discard

	isStalled        atomic.Bool     // Pebble has stopped all writes.
	flushesAbandoned <-chan struct{} // see retryDelay.abandoned

	committing sync.Mutex // held by Commit and by the writes of rounds and sweeps
}

// openInstance creates a missing database unless mustExist is set.
func (e *Engine) openInstance(name string, mustExist bool) (*instance, error) {
	dir := e.cfg.FS.PathJoin(e.cfg.Dir, name)
	in := &instance{name: name, fs: e.cfg.FS, dir: dir, flushesAbandoned: e.flushDelay.abandoned}
	in.busy.countTables = func() int64 { return in.db.Metrics().Total().TablesCount }
	opts := e.options()
	opts.ErrorIfNotExists = mustExist
	opts.EventListener.WriteStallBegin = func(pebble.WriteStallBeginInfo) { in.isStalled.Store(true) }
	opts.EventListener.WriteStallEnd = func() { in.isStalled.Store(false) }
	in.cuts.install(opts, &in.busy)
	in.manifests.install(opts)
	db, err := pebble.Open(dir, opts)
	switch {
	case errors.Is(err, pebble.ErrDBDoesNotExist):
		return nil, durable.Corruptf(dir, "%s names this database, but it is missing", pointerFile)
	case err != nil:
		return nil, openError(dir, err)
	}
	in.db = db
	in.cuts.db.Store(db)
	in.segments = keptSegments{cfg: &e.cfg, dir: dir, db: db, committing: &in.committing}
	g, err := loadGlobals(db)
	if err == nil { // A database of a newer version can have other keys.
		err = cmp.Or(loadErasures(db, &in.erased), in.erases.load(e.cfg.FS, dir, &in.erased, g.Applied), in.segments.load())
	}
	if err != nil {
		return nil, errors.Join(wrapError("load the database "+dir, dir, err), db.Close())
	}
	in.globals.Store(&g)
	in.persisted.Store(&g) // there is no write-ahead log, so everything in an opened database was flushed
	return in, nil
}

// openError wraps an error of pebble.Open. Pebble has no error class for missing and truncated
// files. Therefore every error is treated as damage, except errors of the operating system, a lock
// that is held, and a newer format.
func openError(dir string, err error) error {
	var system syscall.Errno
	isSystem := errors.As(err, &system) && system != syscall.ENOENT
	switch {
	case strings.Contains(err.Error(), "unknown format major version"):
		return fmt.Errorf("open database %s: %w: %w; start the version that wrote it, or upgrade this node",
			dir, ErrNewerFormat, err)
	case isSystem, strings.Contains(err.Error(), "lock held by"):
		return fmt.Errorf("open database %s: %w", dir, err)
	case pebble.IsCorruptionError(err):
		return wrapError("open database", dir, err)
	}
	return durable.Corruptf(dir, "%v", err)
}

func (in *instance) release() { in.readers.Done() }

// close waits for the readers and closes the database. acquire must not return this instance any
// more.
func (in *instance) close() error {
	in.readers.Wait()
	return wrapError("close database "+in.dir, in.dir, in.db.Close())
}
