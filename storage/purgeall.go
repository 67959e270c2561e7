package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/internal/durable"
	"mainstem/stream"
)

// purgedFile has the ID of the last stream.Purge that is complete on this node. It is in the directory of
// the database and not in its checkpoints, so a node that installs a snapshot purges again.
const purgedFile = "PURGED"

// unusedFilesPause is the time between two checks whether replaced files are gone.
const unusedFilesPause = 100 * time.Millisecond

// Purges returns the last purges, oldest first.
func (t Tier) Purges() ([]stream.PurgeState, error) {
	purges, _, err := getValue(t, []byte{prefixPurges}, stream.DecodePurges)
	return purges, err
}

// PutPurges sets the result of Tier.Purges.
func (b *Batch) PutPurges(purges []stream.PurgeState) {
	b.key = append(b.key[:0], prefixPurges)
	b.put(stream.AppendPurges(nil, purges))
}

// Purged returns the ID of the last purge that is complete on this node, or 0.
func (e *Engine) Purged() uint64 {
	if in := e.current.Load(); in != nil {
		return in.purged.Load()
	}
	return 0
}

// loadPurged ignores errors. Without the file, the node repeats the last purge.
func (e *Engine) loadPurged(in *instance) {
	if content, err := durable.ReadFile(e.cfg.FS, e.cfg.FS.PathJoin(in.dir, purgedFile), 8); err == nil && len(content) == 8 {
		in.purged.Store(binary.BigEndian.Uint64(content))
	}
}

// PurgeAll removes all data that is deleted now from the files of the database. It changes no visible key,
// and waits for the views and readers that can still see such data. Snapshots keep their files.
//
// complete sets the result of Purged. It has no effect if a snapshot has replaced the database meanwhile.
func (e *Engine) PurgeAll(ctx context.Context) (complete func(id uint64) error, err error) {
	purged := e.current.Load()
	if err := e.WaitForViews(ctx); err != nil {
		return nil, err
	}
	complete = func(id uint64) error {
		in, err := e.acquire()
		if err != nil {
			return err
		}
		defer in.release()
		if in != purged {
			return nil
		}
		in.purged.Store(id)
		return durable.WriteFile(e.cfg.FS, e.cfg.FS.PathJoin(in.dir, purgedFile), binary.BigEndian.AppendUint64(nil, id))
	}
	in, err := e.acquire()
	if err != nil {
		return nil, err
	}
	defer in.release()
	if err = in.compactDeleted(ctx); err == nil {
		err = e.waitForUnusedFiles(ctx, in)
	}
	if err != nil {
		return nil, wrapError("purge deleted data", in.dir, err)
	}
	return complete, nil
}

// WaitForViews waits until the views that are open now have been closed.
func (e *Engine) WaitForViews(ctx context.Context) error {
	closed := make(chan struct{})
	e.afterOpenViews(func() { close(closed) })
	select {
	case <-closed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// compactDeleted compacts the range of each table with a tombstone. Pebble drops a tombstone only together
// with the data below it, so this finds all deleted data without a list of the deleted streams. It also
// compacts the states, because the old version of a state can have a will and has no tombstone.
func (in *instance) compactDeleted(ctx context.Context) error {
	if err := in.flush(); err != nil {
		return err
	}
	from, to := StreamKeys()
	if err := in.compactTables(ctx, true, []keyRange{{from, to}}); err != nil {
		return err
	}
	// A compaction that began while a view was open can have ended during the first round.
	return in.compactTables(ctx, false, nil)
}

// compactTables compacts ranges, the tables with values that were kept for a view, and if selected, the tables
// with tombstones.
func (in *instance) compactTables(ctx context.Context, withTombstones bool, ranges []keyRange) error {
	levels, err := in.db.SSTables(pebble.WithProperties())
	if err != nil {
		return err
	}
	for _, table := range slices.Concat(levels...) {
		isPinned := table.Properties.SnapshotPinnedKeys > 0
		if !isPinned && (!withTombstones || table.Properties.NumDeletions == 0) {
			continue
		}
		first := bytes.Clone(table.Smallest.UserKey)
		ranges = append(ranges, keyRange{first, append(bytes.Clone(table.Largest.UserKey), 0)})
		if isPinned {
			if err := in.writeAgain(first); err != nil {
				return err
			}
		}
	}
	for _, r := range mergeRanges(ranges) {
		// In parallel, Pebble skips the tables of a lower level that nothing above overlaps.
		if err := in.db.Compact(ctx, r.from, r.to, true); err != nil {
			return err
		}
	}
	return nil
}

// writeAgain repeats the value or the absence of a key. Compact rewrites a table of the last level only
// after a write to its range.
func (in *instance) writeAgain(key []byte) error {
	in.committing.Lock()
	defer in.committing.Unlock()
	value, closer, err := in.db.Get(key)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return in.db.Delete(key, pebble.NoSync)
	case err != nil:
		return err
	}
	return errors.Join(in.db.Set(key, value, pebble.NoSync), closer.Close())
}

func mergeRanges(ranges []keyRange) (merged []keyRange) {
	slices.SortFunc(ranges, func(a, b keyRange) int { return bytes.Compare(a.from, b.from) })
	for _, r := range ranges {
		if last := len(merged) - 1; last < 0 || bytes.Compare(merged[last].to, r.from) < 0 {
			merged = append(merged, r)
		} else if bytes.Compare(merged[last].to, r.to) < 0 {
			merged[last].to = r.to
		}
	}
	return merged
}

// waitForUnusedFiles waits until the tables and databases that are replaced now have been deleted. That
// happens in the background after their last reader. A table that is being written ends up in use or deleted.
func (e *Engine) waitForUnusedFiles(ctx context.Context, in *instance) error {
	waiting, err := e.unusedFiles(in)
	for err == nil && len(waiting) > 0 && e.current.Load() == in {
		select {
		case <-time.After(unusedFilesPause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		var unused map[string]bool
		unused, err = e.unusedFiles(in)
		for name := range waiting {
			if !unused[name] {
				delete(waiting, name)
			}
		}
	}
	return err
}

func (e *Engine) unusedFiles(in *instance) (map[string]bool, error) {
	instances, err := e.cfg.FS.List(e.cfg.Dir)
	if err != nil {
		return nil, err
	}
	files, err := e.cfg.FS.List(in.dir)
	if err != nil {
		return nil, err
	}
	unused := map[string]bool{}
	for _, name := range slices.Concat(instances, files) {
		if _, isInstance := parseInstanceName(name); isInstance && name < in.name || strings.HasSuffix(name, tableSuffix) {
			unused[name] = true
		}
	}
	levels, err := in.db.SSTables()
	for _, table := range slices.Concat(levels...) {
		delete(unused, table.BackingSSTNum.String()+tableSuffix)
	}
	return unused, err
}
