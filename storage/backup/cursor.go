package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sort"

	"mainstem/storage"
)

// cursor reads the pairs of one kind in one backup, sorted by key.
type cursor struct {
	store    Store
	backup   Manifest
	objects  []Object
	unopened int    // index of the next object
	end      []byte // reading stops before this key; nil for no limit

	object     *objectReader // nil if none is open
	pairs      pairReader
	count      uint64 // of pairs read from object
	key, value []byte // of the current pair; key is nil at the end
	lastRead   []byte // key, also if it is not before end
	previous   []byte // the key before lastRead
}

func newCursor(store Store, m Manifest, kind Kind) *cursor {
	return &cursor{store: store, backup: m, objects: m.objectsOf(kind)}
}

// openCursor returns a new cursor after a seek.
func openCursor(ctx context.Context, store Store, m Manifest, kind Kind, after, end []byte) (*cursor, error) {
	c := newCursor(store, m, kind)
	if err := c.seek(ctx, after, end); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// seek moves to the first pair whose key is greater than after and less than end. Either may be nil. It does not open
// objects without such pairs, and continues in the open object unless it has passed the pair.
func (c *cursor) seek(ctx context.Context, after, end []byte) (err error) {
	first := sort.Search(len(c.objects), func(i int) bool { return after == nil || bytes.Compare(c.objects[i].Last, after) > 0 })
	if c.end = end; c.object != nil && c.unopened == first+1 && bytes.Compare(c.previous, after) <= 0 {
		c.stopAtEnd()
	} else if err = c.close(); err == nil {
		c.unopened, c.lastRead = first, nil
		err = c.next(ctx)
	}
	for err == nil && c.key != nil && bytes.Compare(c.key, after) <= 0 {
		err = c.next(ctx)
	}
	return err
}

// next moves to the next pair.
func (c *cursor) next(ctx context.Context) error {
	c.previous = append(c.previous[:0], c.lastRead...)
	for c.key = nil; ; {
		if c.object == nil {
			if c.unopened == len(c.objects) || !c.isBeforeEnd(c.objects[c.unopened].First) {
				return nil
			}
			o, err := openObjectReader(ctx, c.store, c.backup, c.objects[c.unopened])
			if err != nil {
				return err
			}
			c.object, c.unopened, c.count = o, c.unopened+1, 0
			c.pairs.r = o.plain
		}
		var err error
		c.lastRead, c.value, err = c.pairs.next()
		if err == io.EOF {
			if err := c.endObject(); err != nil {
				return err
			}
			continue
		}
		if err != nil {
			return c.object.explain(err)
		}
		c.count++
		if len(c.previous) > 0 && bytes.Compare(c.lastRead, c.previous) <= 0 {
			return damaged(c.object.name, "key %x comes after key %x", c.lastRead, c.previous)
		}
		c.stopAtEnd()
		return nil
	}
}

func (c *cursor) stopAtEnd() {
	if c.key = c.lastRead; !c.isBeforeEnd(c.key) {
		c.key = nil
	}
}

func (c *cursor) isBeforeEnd(key []byte) bool { return c.end == nil || bytes.Compare(key, c.end) < 0 }

// endObject verifies and closes the open object after its last pair.
func (c *cursor) endObject() error {
	o := c.object
	err := o.verify()
	if err == nil && c.count != o.want.Pairs {
		err = damaged(o.name, "it has %d pairs, and %d were written", c.count, o.want.Pairs)
	}
	return errors.Join(err, c.close())
}

// close releases the cursor. It can be called at any time and more than once.
func (c *cursor) close() error {
	if c.object == nil {
		return nil
	}
	o := c.object
	c.object = nil
	return o.close()
}

// decodeRange decodes the current pair of a cursor over ranges.
func (c *cursor) decodeRange() (storage.RecordRange, error) {
	r, err := decodeRange(c.key, c.value)
	if err != nil {
		return r, damaged(c.backup.ID, "%v", err)
	}
	return r, nil
}

// cursors reads the pairs of several backups, sorted by key.
type cursors []*cursor

// first returns the cursor with the smallest key, or nil at the end of all.
func (all cursors) first() (first *cursor) {
	for _, c := range all {
		if c.key != nil && (first == nil || bytes.Compare(c.key, first.key) < 0) {
			first = c
		}
	}
	return first
}

func (all cursors) close() (err error) {
	for _, c := range all {
		err = errors.Join(err, c.close())
	}
	return err
}

func (all cursors) seek(ctx context.Context, after, end []byte) (err error) {
	for i := 0; err == nil && i < len(all); i++ {
		err = all[i].seek(ctx, after, end)
	}
	return err
}

// newRecordCursors returns cursors for the records of all backups of the chain. They need a seek.
func (c *Chain) newRecordCursors() (all cursors) {
	for _, m := range c.backups {
		all = append(all, newCursor(c.store, m, Records))
	}
	return all
}
