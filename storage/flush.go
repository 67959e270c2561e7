package storage

import (
	"errors"
	"fmt"
)

// errStopped ends the wait for a flush after Engine.Stop.
var errStopped = errors.New("the disk is full, and the node stops")

// Stop prepares for Close. Pebble repeats a flush without end while the disk is full. From now on, the calls that wait for
// such a flush fail, so that the users of the Engine can end. The Raft log still has the data.
func (e *Engine) Stop() { e.flushDelay.stop() }

// IsStuck reports whether, after Stop, Pebble holds a write back because the disk is full. Only free space ends this wait.
func (e *Engine) IsStuck() bool {
	in := e.current.Load()
	lacksSpace := e.flushDelay.failures.Load() > 0 || e.compactionDelay.failures.Load() > 0
	return in != nil && in.isStalled.Load() && lacksSpace && e.flushDelay.isStopped.Load()
}

// Flush makes all previous commits durable.
func (e *Engine) Flush() error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	return in.flush()
}

func (in *instance) flush() error {
	g := in.globals.Load() // Commit sets them after its write, so the flush includes that write.
	if err := in.awaitFlush(); err != nil {
		return wrapError("flush "+in.dir, in.dir, err)
	}
	for {
		old := in.persisted.Load()
		if g.Applied <= old.Applied || in.persisted.CompareAndSwap(old, g) {
			return nil
		}
	}
}

func (in *instance) awaitFlush() error {
	select {
	case <-in.flushesAbandoned: // Each further attempt would add a memtable, until Pebble stops all writes.
		return errStopped
	default:
	}
	flushed, err := in.db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-in.flushesAbandoned:
		return errStopped
	}
}

// Checkpoint creates a copy of the database in dir, which must not exist. The copy uses hard links.
// It has all previous commits, and possibly later ones. It is durable when Checkpoint returns nil.
func (e *Engine) Checkpoint(dir string) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	if err := in.flush(); err != nil {
		return err
	}
	superseded := e.superseded.Load()
	in.manifests.copying.RLock()
	err = in.db.Checkpoint(dir)
	in.manifests.copying.RUnlock()
	if err == nil {
		err = in.segments.linkInto(dir)
	}
	if err == nil {
		err = in.segments.checkLinked(dir)
	}
	if err == nil { // The list is read last, so it has each erase of the checkpoint.
		err = in.erases.copyTo(dir, &in.erased)
	}
	if err != nil {
		return wrapError(fmt.Sprintf("checkpoint %s into %s", in.dir, dir), in.dir, err)
	}
	e.superseded.Add(-superseded)
	return nil
}
