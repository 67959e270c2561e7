package storage

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"mainstem/internal/durable"
	"mainstem/stream"
)

// Engine is the database of one node. Commit and Replace must not run at the same time. All other
// methods are safe for concurrent use.
//
// The database is in a subdirectory of Config.Dir. Replace creates the next subdirectory, and the
// file current.json names the valid one. Open removes the others, which a crash has left.
type Engine struct {
	*database
	beforeRead func() // see After; nil for none
}

// database is what an Engine shares with the results of After.
type database struct {
	cfg     Config
	cache   *pebble.Cache
	current atomic.Pointer[instance] // nil after Close
	mu      sync.Mutex               // prevents acquire while Replace or Close changes current
	closing chan struct{}            // closed by Close, after which background errors are expected
	retired errgroup.Group           // closes replaced instances when they have no more readers

	flushDelay, compactionDelay retryDelay // after one had no disk space

	replaced   atomic.Uint64 // see Backlog
	superseded atomic.Int64  // see Backlog
	pins       pins
	ahead      readAhead

	closeOnce sync.Once
	closeErr  error
}

// Open opens the database in cfg.Dir, or creates an empty one. The error wraps ErrCorrupt if the
// database is damaged.
func Open(cfg Config) (*Engine, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	e, err := open(cfg)
	if err != nil {
		return nil, fmt.Errorf("open database: %w", cfg.Metrics.countDamage(storeDatabase, err))
	}
	return e, nil
}

func open(cfg Config) (*Engine, error) {
	if err := durable.MakeDir(cfg.FS, cfg.Dir); err != nil {
		return nil, err
	}
	// The previous process may have renamed the pointer without a sync.
	if err := durable.SyncDir(cfg.FS, cfg.Dir); err != nil {
		return nil, err
	}
	name, err := loadPointer(cfg.FS, cfg.Dir)
	if err != nil {
		return nil, err
	}
	if err := removeUnused(cfg.FS, cfg.Dir, name); err != nil {
		return nil, err
	}
	if name != "" {
		if err := repeatLastWrites(cfg.FS, cfg.FS.PathJoin(cfg.Dir, name)); err != nil {
			return nil, err
		}
	}
	e := &Engine{database: &database{cfg: cfg, cache: pebble.NewCache(cfg.CacheBytes), closing: make(chan struct{})}}
	e.flushDelay.closing, e.compactionDelay.closing = e.closing, e.closing
	e.flushDelay.abandoned = make(chan struct{})
	in, err := e.openInstance(cmp.Or(name, instanceName(1)), name != "")
	if err != nil {
		e.cache.Unref()
		return nil, err
	}
	e.current.Store(in)
	if name == "" { // The first instance exists before the pointer to it.
		if err := savePointer(cfg.FS, cfg.Dir, in.name); err != nil {
			return nil, errors.Join(err, e.Close())
		}
	}
	return e, nil
}

// repeatLastWrites makes the directory of an instance durable as an earlier process has left it. Only pendingFile and the
// MANIFEST grow in place. The MANIFEST must only be readable, because pebble.Open writes a new one before it deletes a table.
func repeatLastWrites(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if oserror.IsNotExist(err) { // openInstance reports the loss.
		return nil
	}
	for i := 0; err == nil && i < len(names); i++ {
		switch path := fs.PathJoin(dir, names[i]); {
		case names[i] == pendingFile:
			err = durable.Rewrite(fs, path, 0, durable.End)
		case strings.HasPrefix(names[i], manifestPrefix):
			err = durable.Rewrite(fs, path, 0, 0)
		}
	}
	if err != nil {
		return err
	}
	return durable.SyncDir(fs, dir)
}

// Close waits for readers and closes the database. It does not flush: Raft applies the missing
// entries again at the next start. It is safe to call Close twice.
func (e *Engine) Close() error {
	e.closeOnce.Do(func() {
		close(e.closing)
		e.mu.Lock()
		in := e.current.Swap(nil)
		e.mu.Unlock()
		e.closeErr = errors.Join(in.close(), e.retired.Wait())
		e.cache.Unref()
	})
	return e.closeErr
}

// Globals returns the globals of the last commit.
func (e *Engine) Globals() Globals {
	if in := e.current.Load(); in != nil {
		return *in.globals.Load()
	}
	return Globals{}
}

// CheckFiles returns an error that wraps durable.ErrGone if the database is not in its place on the disk any more.
func (e *Engine) CheckFiles() error {
	if in := e.current.Load(); in != nil {
		// Of the files of Pebble, only the lock keeps its name. An instance is removed only after it was replaced.
		if err := durable.CheckPresent(filepath.Join(in.dir, "LOCK")); err != nil && e.current.Load() == in {
			return err
		}
	}
	return durable.CheckPresent(filepath.Join(e.cfg.Dir, pointerFile))
}

// UnflushedBytes returns the maximum number of bytes that a flush would write now.
func (e *Engine) UnflushedBytes() int64 { return int64(e.metrics().MemTable.Size) }

// ReleaseCache empties the block cache, and releases the tails of the active streams.
func (e *Engine) ReleaseCache() {
	e.cache.Reserve(int(e.cfg.CacheBytes))() // Pebble has no call for this, but a reservation displaces blocks.
	if in, err := e.acquire(); err == nil {
		defer in.release()
		if err := in.settleTails(); err != nil {
			e.cfg.Fatal(wrapError("write the notes of tails", in.dir, err))
		}
	}
}

// metrics returns the zero value while no database is open.
func (e *Engine) metrics() *pebble.Metrics {
	in, err := e.acquire()
	if err != nil {
		return new(pebble.Metrics)
	}
	defer in.release()
	return in.db.Metrics()
}

// After returns an Engine for the same database that calls wait before each read of keys, also by its
// batches. The state machine uses it to read after a commit that another goroutine runs.
func (e *Engine) After(wait func()) *Engine { return &Engine{e.database, wait} }

func (e *Engine) awaitWrites() {
	if e.beforeRead != nil {
		e.beforeRead()
	}
}

// acquire returns the current instance, which stays open until the caller calls release.
func (e *Engine) acquire() (*instance, error) {
	e.awaitWrites()
	e.mu.Lock()
	defer e.mu.Unlock()
	in := e.current.Load()
	if in == nil {
		return nil, ErrClosed
	}
	if in.isDiscarded {
		return nil, stream.ErrNoDatabase
	}
	in.readers.Add(1)
	return in, nil
}
