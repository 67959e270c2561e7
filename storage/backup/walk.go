package backup

import (
	"context"
	"errors"
)

// Walk calls use for each pair of the database at the time of the backup, sorted by key. It starts
// after a given key, or at the beginning if after is nil. Walk returns an error if a record is
// missing. The slices are valid during the call.
//
// The pairs can include a few records that were trimmed since the base backup. No state refers to
// them, and the database removes them with their stream.
func (c *Chain) Walk(ctx context.Context, after []byte, use func(key, value []byte) error) (err error) {
	all := append(c.newRecordCursors(), newCursor(c.store, c.Manifest(), State))
	defer func() { err = errors.Join(err, all.close()) }()
	if err := all.seek(ctx, after, nil); err != nil {
		return err
	}
	check, err := c.newRecordCheck(ctx, after)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, check.ranges.close()) }()
	for {
		next := all.first()
		if next == nil {
			return check.end(ctx)
		}
		needed, err := check.pair(ctx, next)
		if err != nil {
			return err
		}
		if needed {
			if err := use(next.key, next.value); err != nil {
				return err
			}
		}
		if err := next.next(ctx); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}
