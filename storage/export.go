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

// Export reads all pairs of the view. If exported is not nil, Export omits the records of an incarnation up to the
// position that it returns, because records never change; for the exceptions, see Importer.removeAgain. It does not omit other
// pairs, even if they are unchanged. The state of each stream includes its current tail; see streams.go.
func (v *View) Export(
	ctx context.Context, exported func(incarnation uint64) (last uint64, ok bool), to ExportTarget,
) error {
	x := &exporter{view: v, exported: exported, to: to, bodies: v.instance.segments.resolver()}
	defer x.bodies.close()
	return wrapError("export the database", v.instance.dir, x.run(ctx))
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

func (x *exporter) run(ctx context.Context) error {
	if x.exported == nil || !x.view.reached.notesTails() {
		return x.pairs(ctx, keyRange{from: []byte{0}})
	}
	if err := x.pairs(ctx, keyRange{[]byte{0}, []byte{prefixData}}); err != nil {
		return err
	}
	if err := x.newRecords(ctx, plannedMax); err != nil {
		return err
	}
	return x.pairs(ctx, keyRange{from: RecordsEnd()})
}

// pairs exports a range of keys that divides no incarnation.
func (x *exporter) pairs(ctx context.Context, keys keyRange) (err error) {
	for from := keys.from; from != nil && err == nil; {
		err = iterate(x.view.snap, from, keys.to, func(it *pebble.Iterator) (err error) {
			from, err = x.somePairs(ctx, it)
			return err
		})
	}
	return err
}

// somePairs exports up to exportIteratorBytes. It returns the key at which the next call must continue, or nil after
// the last one.
func (x *exporter) somePairs(ctx context.Context, it *pebble.Iterator) (next []byte, err error) {
	tails := x.view.instance.newTailReader(it, x.view.reached)
	defer func() { err = errors.Join(err, tails.close()) }()
	for ok, read := it.First(), 0; skipLocal(it, ok); {
		if read >= exportIteratorBytes || ctx.Err() != nil {
			return bytes.Clone(it.Key()), context.Cause(ctx)
		}
		skipTo, err := x.advance(it.Key())
		if err != nil {
			return nil, err
		}
		if skipTo != nil {
			ok = it.SeekGE(skipTo)
			continue
		}
		value, err := x.bodies.replicatedValue(it)
		if err == nil {
			value, err = x.withTail(it, value, tails)
		}
		if err == nil {
			err = x.to.Pair(it.Key(), value)
		}
		if err != nil {
			return nil, err
		}
		read += len(it.Key()) + len(value)
		ok = it.Next()
	}
	if err := it.Error(); err != nil {
		return nil, err
	}
	return nil, x.endIncarnation()
}

// advance updates the current incarnation for the next key. If an earlier export has the key, it returns the key
// after the records of that export.
func (x *exporter) advance(key []byte) (skipTo []byte, err error) {
	if key[0] != prefixData {
		return nil, x.endIncarnation()
	}
	at, err := parseDataKey(key)
	if err != nil {
		return nil, err
	}
	if x.current == nil || x.current.Incarnation != at.Incarnation {
		if err := x.endIncarnation(); err != nil {
			return nil, err
		}
		x.current = new(at)
		if last, known := x.lastExported(at.Incarnation); known && last >= at.First {
			x.current.Last = last
			return appendDataKey(nil, at.Incarnation, last+1), nil
		}
	}
	x.current.Last = at.First
	return nil, nil
}

func (x *exporter) lastExported(incarnation uint64) (last uint64, ok bool) {
	if x.exported == nil {
		return 0, false
	}
	return x.exported(incarnation)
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
	if s.WrittenAt == 0 || x.view.reached.notesTails() { // The next planExport needs a note for each stream.
		t, err := tails.find(stream.Name(name), s)
		if err != nil {
			return nil, err
		}
		t.moveState(s)
	}
	x.state = stream.AppendState(x.state[:0], s.SkipErased(x.view.instance.erased.end))
	return x.state, nil
}

// endIncarnation reports the current incarnation, if there is one.
func (x *exporter) endIncarnation() error {
	if x.current == nil {
		return nil
	}
	r := *x.current
	x.current = nil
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
