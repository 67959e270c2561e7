package storage

import (
	"cmp"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// Headers finds records in one state of the database. Callers use only the header of a record, and only
// until the next call.
type Headers struct{ it *pebble.Iterator }

// ReadHeaders calls fn with the current state of the database. All searches of fn share one iterator.
func (e *Engine) ReadHeaders(fn func(Headers) error) error {
	var fnErr error
	err := e.lookUp([]byte{prefixData}, []byte{prefixData + 1}, func(it *pebble.Iterator) error {
		fnErr = fn(Headers{it})
		return nil
	})
	return cmp.Or(wrapError("search records", e.cfg.Dir, err), fnErr)
}

// At returns the record that begins at pos. It is much cheaper than a range seek, because the Bloom filters rule out
// the other tables.
func (h Headers) At(incarnation, pos uint64) (r stream.Record, ok bool, err error) {
	var key [dataKeyLen]byte
	h.it.SetBounds([]byte{prefixData}, []byte{prefixData + 1})
	if !h.it.SeekPrefixGE(appendDataKey(key[:0], incarnation, pos)) {
		return r, false, h.it.Error()
	}
	r, err = currentRecord(h.it, withoutBodies)
	return r, err == nil, err
}

// LastStart returns where the last record of a stream probably begins. It reads no data. ok is false if that is unknown.
func (e *Engine) LastStart(h Headers, name stream.Name, s *stream.State) (pos uint64, ok bool, err error) {
	t, err := e.tailHint(h.it, name)
	return t.Start, t.Incarnation == s.Incarnation && t.End == s.End, wrapError("search records", e.cfg.Dir, err)
}

// nearRecordBytes is the distance within which Containing searches first. With narrow bounds, Pebble skips the
// tables of all levels that have other parts of the stream.
const nearRecordBytes = 128 << 10

// Containing returns the record that contains the byte after pos.
func (h Headers) Containing(incarnation, pos uint64) (r stream.Record, ok bool, err error) {
	if r, ok, err = h.At(incarnation, pos); ok || err != nil { // Most offsets are the start of a record.
		return r, ok, err
	}
	var low, high [dataKeyLen]byte
	upper := appendDataKey(high[:0], incarnation, pos+1)
	h.it.SetBounds(appendDataKey(low[:0], incarnation, pos-min(pos, nearRecordBytes)), upper)
	if ok = h.it.Last(); !ok && h.it.Error() == nil && pos > nearRecordBytes {
		h.it.SetBounds(appendDataKey(low[:0], incarnation, 0), upper)
		ok = h.it.Last()
	}
	if !ok {
		return r, false, h.it.Error()
	}
	r, err = currentRecord(h.it, withoutBodies)
	return r, err == nil && pos < r.End(), err
}

// Each calls fn with the records that begin at or after pos, until fn returns false.
func (h Headers) Each(incarnation, pos uint64, fn func(*stream.Record) bool) error {
	h.it.SetBounds(appendDataKey(nil, incarnation, pos), appendIncarnationEnd(nil, prefixData, incarnation))
	for ok := h.it.First(); ok; ok = h.it.Next() {
		if r, err := currentRecord(h.it, withoutBodies); err != nil || !fn(&r) {
			return err
		}
	}
	return h.it.Error()
}

// currentRecord returns the record at the position of it. convert is withoutBodies or resolver.resolve.
func currentRecord(it *pebble.Iterator, convert func(stored []byte) ([]byte, error)) (r stream.Record, err error) {
	at, err := parseDataKey(it.Key())
	if err != nil {
		return r, err
	}
	value, err := it.ValueAndErr()
	if err == nil {
		value, err = convert(value)
	}
	if err != nil {
		return r, err
	}
	return parseRecord(at.Incarnation, at.First, value)
}

func parseRecord(incarnation, start uint64, value []byte) (stream.Record, error) {
	r, err := stream.ParseRecord(start, value)
	if err != nil {
		return r, fmt.Errorf("%w: record at %d of incarnation %d: %w", ErrCorrupt, start, incarnation, err)
	}
	return r, nil
}
