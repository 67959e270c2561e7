package storage

import (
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
	err := e.scan([]byte{prefixData}, []byte{prefixData + 1}, func(it *pebble.Iterator) error {
		fnErr = fn(Headers{it})
		return nil
	})
	if err != nil {
		return wrapError("search records", e.cfg.Dir, err)
	}
	return fnErr
}

// Containing returns the record that contains the byte after pos.
func (h Headers) Containing(incarnation, pos uint64) (r stream.Record, ok bool, err error) {
	var key [dataKeyLen]byte
	if !h.it.SeekLT(appendDataKey(key[:0], incarnation, pos+1)) || !h.isRecordOf(incarnation) {
		return r, false, h.it.Error()
	}
	r, err = currentHeader(h.it)
	return r, err == nil && pos < r.End(), err
}

// Each calls fn with the records that begin at or after pos, until fn returns false.
func (h Headers) Each(incarnation, pos uint64, fn func(*stream.Record) bool) error {
	var key [dataKeyLen]byte
	for ok := h.it.SeekGE(appendDataKey(key[:0], incarnation, pos)); ok && h.isRecordOf(incarnation); ok = h.it.Next() {
		if r, err := currentHeader(h.it); err != nil || !fn(&r) {
			return err
		}
	}
	return h.it.Error()
}

func (h Headers) isRecordOf(incarnation uint64) bool {
	found, _, ok := ParseRecordKey(h.it.Key())
	return ok && found == incarnation
}

// currentHeader returns the record at the position of it, for a caller that does not use its data.
func currentHeader(it *pebble.Iterator) (r stream.Record, err error) {
	at, err := parseDataKey(it.Key())
	if err != nil {
		return r, err
	}
	value, err := it.ValueAndErr()
	if err == nil {
		value, err = withoutBodies(value)
	}
	if err != nil {
		return r, err
	}
	if r, err = stream.ParseRecord(at.First, value); err != nil {
		return r, fmt.Errorf("%w: record at %d of incarnation %d: %w", ErrCorrupt, at.First, at.Incarnation, err)
	}
	return r, nil
}
