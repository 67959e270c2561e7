package storage

import (
	"context"
	"fmt"
)

// Purge rewrites the tables that have deleted records of an incarnation, so that the files of the
// database do not contain them any more. Existing snapshots still contain them.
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
