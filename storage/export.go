package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// RecordRange has the positions of the first and the last stored record of an incarnation. Records
// between them can be missing only if retention has removed them and no fork inherits them.
type RecordRange struct{ Incarnation, First, Last uint64 }

// ExportTarget receives the result of View.Export.
type ExportTarget interface {
	// Pair is called with all pairs in the order of their keys. It must not retain key and value.
	Pair(key, value []byte) error
	// Range is called for each incarnation with records, after Pair was called for its new records.
	Range(r RecordRange) error
}

// exportIteratorBytes limits the data that is read with one iterator. An iterator prevents the
// deletion of old files; a view does not.
const exportIteratorBytes = 64 << 20

// Export reads all pairs of the view. It calls exported once for each incarnation, in ascending
// order, and omits the records up to the returned position, because records never change; for the
// exceptions, see Importer.removeAgain. It does not omit other pairs, even if they are unchanged. The state of
// each stream includes its current tail; see moveToTail.
func (v *View) Export(
	ctx context.Context, exported func(incarnation uint64) (last uint64, ok bool), to ExportTarget,
) error {
	x := &exporter{view: v, exported: exported, to: to, bodies: v.instance.segments.resolver()}
	defer x.bodies.close()
	err := x.pairs(ctx, nil, []byte{prefixData})
	if err == nil {
		err = x.records(ctx)
	}
	if err == nil {
		err = x.pairs(ctx, RecordsEnd(), nil)
	}
	return wrapError("export the database", v.instance.dir, err)
}

// Globals returns the globals of the view.
func (v *View) Globals() (Globals, error) {
	g, err := loadGlobals(v.snap)
	return g, wrapError("read globals", v.instance.dir, err)
}

// TierState returns the state of the tier in the view.
func (v *View) TierState() (s stream.TierState, err error) {
	err = eachWithPrefix(v.snap, tierKey(tableState), func(_, value []byte) (_ bool, err error) {
		s, err = stream.DecodeTierState(value)
		return false, err
	})
	return s, wrapError("read the state of the tier", v.instance.dir, err)
}

type exporter struct {
	view     *View
	exported func(uint64) (uint64, bool) // see View.Export
	to       ExportTarget
	current  *RecordRange // of the incarnation whose records are being read, or nil

	bodies resolver
	state  []byte // buffer
}

// pairs exports the pairs that are not records, from one key up to another.
func (x *exporter) pairs(ctx context.Context, from, to []byte) error {
	for more := true; more; {
		more = false
		err := x.iterate(ctx, from, to, func(it *pebble.Iterator) (err error) {
			var tails tailReader
			defer func() { err = errors.Join(err, tails.close()) }()
			for ok, read := it.First(), 0; skipLocal(it, ok); ok = it.Next() {
				if read >= exportIteratorBytes {
					from, more = bytes.Clone(it.Key()), true
					return nil
				}
				value, err := it.ValueAndErr()
				if err == nil {
					value, err = x.withTail(it, value, &tails)
				}
				if err == nil {
					err = x.to.Pair(it.Key(), value)
				}
				if err != nil {
					return err
				}
				read += len(it.Key()) + len(value)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// withTail returns the state of a stream with its current tail, and other values unchanged.
func (x *exporter) withTail(it *pebble.Iterator, value []byte, tails *tailReader) ([]byte, error) {
	name, ok := ParseStreamKey(it.Key())
	if !ok {
		return value, nil
	}
	s, err := decodeState(stream.Name(name), value)
	if err != nil {
		return nil, err
	}
	if _, err := tails.move(it, s); err != nil {
		return nil, err
	}
	x.state = stream.AppendState(x.state[:0], s.SkipErased(x.view.instance.erased.end))
	return x.state, nil
}

// iterate calls fn with a new iterator.
func (x *exporter) iterate(ctx context.Context, from, to []byte, fn func(*pebble.Iterator) error) error {
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	return iterate(x.view.snap, from, to, fn)
}

// records exports the records of all incarnations.
func (x *exporter) records(ctx context.Context) error {
	from, upper := []byte{prefixData}, []byte{prefixData + 1}
	for from != nil {
		err := x.iterate(ctx, from, upper, func(it *pebble.Iterator) (err error) {
			from, err = x.someRecords(ctx, it, from)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// someRecords exports up to exportIteratorBytes of records, beginning at a key. It returns the key
// at which the next call must continue, or nil after the last record.
func (x *exporter) someRecords(ctx context.Context, it *pebble.Iterator, from []byte) (next []byte, err error) {
	read := 0
	for ok := it.SeekGE(from); ok; {
		if read >= exportIteratorBytes {
			return append([]byte(nil), it.Key()...), nil
		}
		at, err := parseDataKey(it.Key())
		if err != nil {
			return nil, err
		}
		if x.current == nil || x.current.Incarnation != at.Incarnation {
			if err := x.endIncarnation(ctx); err != nil {
				return nil, err
			}
			x.current = &at
			if last, known := x.exported(at.Incarnation); known && last >= at.First {
				at.Last = last
				ok = it.SeekGE(appendDataKey(nil, at.Incarnation, last+1))
				continue
			}
		}
		value, err := x.bodies.replicatedValue(it)
		if err != nil {
			return nil, err
		}
		if err := x.to.Pair(it.Key(), value); err != nil {
			return nil, err
		}
		x.current.Last = at.First
		read += len(value)
		ok = it.Next()
	}
	if err := it.Error(); err != nil {
		return nil, err
	}
	return nil, x.endIncarnation(ctx)
}

// endIncarnation reports the current incarnation, if there is one.
func (x *exporter) endIncarnation(ctx context.Context) error {
	if x.current == nil {
		return nil
	}
	r := *x.current
	x.current = nil
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	return x.to.Range(r)
}

func parseDataKey(key []byte) (r RecordRange, err error) {
	incarnation, pos, ok := ParseRecordKey(key)
	if !ok {
		return r, fmt.Errorf("%w: record key %x has the wrong length", ErrCorrupt, key)
	}
	return RecordRange{Incarnation: incarnation, First: pos}, nil
}

// RecordKeys returns a key before and a key after the keys of all records of an incarnation.
func RecordKeys(incarnation uint64) (before, after []byte) {
	return appendIncarnation(nil, prefixData, incarnation), appendIncarnationEnd(nil, prefixData, incarnation)
}

// RecordsEnd returns a key after the keys of all records.
func RecordsEnd() []byte { return []byte{prefixData + 1} }

// ParseRecordKey returns ok false for a key that does not belong to a record.
func ParseRecordKey(key []byte) (incarnation, pos uint64, ok bool) {
	if len(key) != dataKeyLen || key[0] != prefixData {
		return 0, 0, false
	}
	return binary.BigEndian.Uint64(key[1:]), binary.BigEndian.Uint64(key[9:]), true
}

// StreamKeys returns a key before and a key after the keys of all streams.
func StreamKeys() (before, after []byte) { return []byte{prefixStream}, []byte{prefixStream + 1} }

// ParseStreamKey returns ok false for a key that does not belong to a stream.
func ParseStreamKey(key []byte) (name string, ok bool) {
	if len(key) < 2 || key[0] != prefixStream {
		return "", false
	}
	return string(key[1:]), true
}

// ExtentKeys returns a key before the extents that end after a position, and a key after all extents.
func ExtentKeys(incarnation, pos uint64) (before, after []byte) {
	return tierKey(tableExtents, incarnation, pos), tierKey(tableExtents + 1)
}

// ObjectKeys returns a key before and a key after the keys of all objects of the tier.
func ObjectKeys() (before, after []byte) { return tierKey(tableObjects), tierKey(tableObjects + 1) }
