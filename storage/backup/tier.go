package backup

import (
	"context"
	"errors"
	"fmt"

	"mainstem/storage"
	"mainstem/stream"
)

// tierProblemsMax is the number of unreadable objects after which Verify stops.
const tierProblemsMax = 10

// ExtentReader returns the verified data of an extent. owner is the owner of its object.
type ExtentReader func(ctx context.Context, owner string, e stream.Extent) ([]byte, error)

// WithTier returns a chain that can read archived data.
func (c *Chain) WithTier(ctx context.Context, read ExtentReader) (_ *Chain, err error) {
	before, end := storage.ObjectKeys()
	objects, err := openCursor(ctx, c.store, c.Manifest(), State, before, end)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, objects.close()) }()
	with := *c
	with.readExtent, with.owners = read, map[stream.ObjectID]string{}
	for ; objects.key != nil && err == nil; err = objects.next(ctx) {
		o, err := stream.DecodeObject(objects.value)
		if err != nil {
			return nil, damaged(c.Manifest().ID, "object of the tier: %v", err)
		}
		with.owners[o.ID] = o.Owner
	}
	return &with, err
}

// ExplainHold adds advice to an error after which the hold of the backup remains.
func (h Header) ExplainHold(err error) error {
	if h.Hold == "" {
		return err
	}
	return errors.Join(err, fmt.Errorf("if the backup does not exist, run `mainstem tier release %s`", h.Hold))
}

// verifyExtents reads all extents, and returns the number of bytes that streams use.
func (c *Chain) verifyExtents(ctx context.Context) (bytes uint64, err error) {
	a := archivedData{chain: c, extents: newCursor(c.store, c.Manifest(), State)}
	defer func() { err = errors.Join(err, a.extents.close()) }()
	var problems error
	for failed := map[stream.ObjectID]bool{}; len(failed) < tierProblemsMax; {
		if ok, err := a.next(ctx, stream.Span{}); err != nil || !ok {
			return bytes, errors.Join(problems, err)
		}
		if e := a.extent; !failed[e.Object] {
			if _, err := c.readExtent(ctx, c.owners[e.Object], e); err != nil {
				problems, failed[e.Object] = errors.Join(problems, err), true
			}
			bytes += e.UsedBytes
		}
	}
	return bytes, errors.Join(problems, errors.New("the remaining archived data was not checked"))
}

// archivedData reads extents in ascending order. It uses the tables of the newest backup, because an
// extent can have moved since the backup that has its records.
type archivedData struct {
	chain    *Chain
	extents  *cursor
	hasBegun bool
	extent   stream.Extent
	data     []byte // of extent; nil if it was not read
}

// load returns the data of a record. All calls must use the same incarnation.
func (a *archivedData) load(ctx context.Context, s stream.Span) (_ []byte, err error) {
	c := a.chain
	if c.readExtent == nil {
		return nil, fmt.Errorf("the data at position %d is archived; set --tier-url to the tier.url of the cluster",
			s.From)
	}
	for ok := true; ok && a.extent.To <= s.From; {
		if ok, err = a.next(ctx, s); err != nil {
			return nil, err
		}
	}
	e := a.extent
	if e.Incarnation != s.Incarnation || e.From > s.From || e.To < s.To {
		return nil, damaged(c.Manifest().ID, "incarnation %d has no extent at position %d", s.Incarnation, s.From)
	}
	if a.data == nil {
		if a.data, err = c.readExtent(ctx, c.owners[e.Object], e); err != nil {
			return nil, err
		}
	}
	return a.data[s.From-e.From : s.To-e.From], nil
}

// next moves to the next extent. The first call skips the extents before a span.
func (a *archivedData) next(ctx context.Context, first stream.Span) (ok bool, err error) {
	m := a.chain.Manifest()
	if !a.hasBegun {
		before, end := storage.ExtentKeys(first.Incarnation, first.From)
		a.hasBegun, err = true, a.extents.seek(ctx, before, end)
	} else {
		err = errors.Join(ctx.Err(), a.extents.next(ctx))
	}
	if err != nil || a.extents.key == nil {
		return false, err
	}
	a.data = nil
	if a.extent, err = stream.DecodeExtent(a.extents.value); err != nil {
		return false, damaged(m.ID, "extent of the tier: %v", err)
	}
	return true, nil
}
