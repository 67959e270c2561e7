package storage

import "fmt"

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
	if err := in.db.Flush(); err != nil {
		return wrapError("flush "+in.dir, in.dir, err)
	}
	for {
		old := in.persisted.Load()
		if g.Applied <= old.Applied || in.persisted.CompareAndSwap(old, g) {
			return nil
		}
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
