package storage

import (
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Purge rewrites the tables that have deleted records of an incarnation, so that the files of the
// database do not contain them any more. Existing snapshots still contain them. Purge cannot remove
// records that an open View can read; see AfterOpenViews.
func (e *Engine) Purge(ctx context.Context, incarnation uint64) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	if err := in.flush(); err != nil {
		return err
	}
	for _, prefix := range [...]byte{prefixData, prefixRowIndex, prefixRow} {
		from, to := appendIncarnation(nil, prefix, incarnation), appendIncarnationEnd(nil, prefix, incarnation)
		// A compaction that ran while a view was open can have put the records and their deletion into one table
		// of the last level. Only a new deletion makes Compact rewrite that table. It deletes no visible key.
		if in.erased.has(incarnation) {
			if err := in.db.DeleteRange(from, to, pebble.NoSync); err != nil {
				return wrapError(fmt.Sprintf("purge incarnation %d", incarnation), in.dir, err)
			}
		}
		if err := in.db.Compact(ctx, from, to, false); err != nil {
			return wrapError(fmt.Sprintf("purge incarnation %d", incarnation), in.dir, err)
		}
	}
	return nil
}

// ReplacedBytes returns the size of the spans that Batch.ReplaceRecords has received since Open.
func (e *Engine) ReplacedBytes() uint64 { return e.replaced.Load() }

// CompactRecords rewrites the tables with records if isDue returns true for their size. This removes
// replaced values.
func (e *Engine) CompactRecords(ctx context.Context, isDue func(diskBytes uint64) bool) (done bool, err error) {
	in, err := e.acquire()
	if err != nil {
		return false, err
	}
	defer in.release()
	size, err := in.db.EstimateDiskUsage([]byte{prefixData}, RecordsEnd())
	if done = err == nil && isDue(size); done {
		err = in.db.Compact(ctx, []byte{prefixData}, RecordsEnd(), true)
	}
	return done && err == nil, wrapError("compact the records", in.dir, err)
}
