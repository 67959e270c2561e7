package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// The last byte of the key of a row. The mark of a hidden row precedes the row.
const (
	rowHidden  = 0
	rowContent = 1
)

// SetRow stores the row of a compacted stream at a position. nil removes it.
func (b *Batch) SetRow(incarnation, pos uint64, row *stream.Row) {
	var value []byte
	if row != nil {
		value = stream.AppendRow(nil, row)
	}
	b.putOrDelete(row != nil, appendRowKey(b.key[:0], incarnation, pos, rowContent), value)
}

// SetRowHidden stores stream.Row.HiddenFrom. It has its own key, so that the row is not written again.
func (b *Batch) SetRowHidden(incarnation, pos, from uint64) {
	b.value = appendNumbers(b.value[:0], from)
	b.putOrDelete(from != 0, appendRowKey(b.key[:0], incarnation, pos, rowHidden), b.value)
}

// IndexRow stores the positions of the row with an ID. The zero Range removes the ID from the index.
func (b *Batch) IndexRow(incarnation uint64, id stream.RowID, at stream.Range) {
	b.value = appendNumbers(b.value[:0], at.From, at.To)
	b.putOrDelete(at != stream.Range{}, appendRowIndexKey(b.key[:0], incarnation, id), b.value)
}

// FindRow returns what IndexRow has stored.
func (e *Engine) FindRow(incarnation uint64, id stream.RowID) (at stream.Range, ok bool, err error) {
	ok, err = e.getNumbers("find a row", appendRowIndexKey(nil, incarnation, id), &at.From, &at.To)
	return at, ok, err
}

// Rows calls fn with the rows of an incarnation from a position on, until fn returns false. fn must
// not retain the message.
func (e *Engine) Rows(incarnation, from uint64, fn func(stream.Row) bool) error {
	err := e.scan([]byte{prefixRow}, []byte{prefixRow + 1}, func(it *pebble.Iterator) error {
		return eachRow(it, incarnation, from, fn)
	})
	return wrapError("read rows", e.cfg.Dir, err)
}

// RowReader has the signature of Engine.Rows.
type RowReader func(incarnation, from uint64, fn func(stream.Row) bool) error

// StreamWithRows calls read with the state of a stream, or nil, and with a reader for the rows of the
// same commit. Unlike records, rows change, so a state from another commit does not describe them.
func (e *Engine) StreamWithRows(name stream.Name, read func(*stream.State, RowReader)) error {
	err := e.scan([]byte{prefixData}, []byte{prefixStream + 1}, func(it *pebble.Iterator) error {
		s, err := e.readState(it, name)
		if err == nil {
			read(s, func(incarnation, from uint64, fn func(stream.Row) bool) error {
				return wrapError("read rows", e.cfg.Dir, eachRow(it, incarnation, from, fn))
			})
		}
		return err
	})
	return wrapError("read stream "+string(name), e.cfg.Dir, err)
}

func eachRow(it *pebble.Iterator, incarnation, from uint64, fn func(stream.Row) bool) error {
	var parser RowParser
	it.SetBounds(appendRowKey(nil, incarnation, from, rowHidden), appendIncarnationEnd(nil, prefixRow, incarnation))
	return eachPair(it, func(key, value []byte) (bool, error) {
		row, isRow, err := parser.Parse(key, value)
		return err == nil && (!isRow || fn(row)), err
	})
}

// RowKeys returns a key before and a key after the keys of all rows of an incarnation.
func RowKeys(incarnation uint64) (before, after []byte) {
	return appendIncarnation(nil, prefixRow, incarnation), appendIncarnationEnd(nil, prefixRow, incarnation)
}

// RowParser decodes the pairs between the RowKeys, in the order of their keys.
type RowParser struct{ hiddenFrom uint64 }

// Parse returns isRow false for a pair that only describes the next row. The message refers to the
// memory of value.
func (p *RowParser) Parse(key, value []byte) (row stream.Row, isRow bool, err error) {
	if len(key) != dataKeyLen+1 || key[dataKeyLen] == rowHidden && len(value) != 8 {
		return row, false, fmt.Errorf("%w: row %x has the wrong length", ErrCorrupt, key)
	}
	if key[dataKeyLen] == rowHidden {
		p.hiddenFrom = binary.BigEndian.Uint64(value)
		return row, false, nil
	}
	if row, err = stream.DecodeRow(binary.BigEndian.Uint64(key[9:]), value); err != nil {
		return row, false, fmt.Errorf("%w: row %x: %w", ErrCorrupt, key, err)
	}
	row.HiddenFrom, p.hiddenFrom = p.hiddenFrom, 0
	return row, true, nil
}

func appendRowKey(b []byte, incarnation, pos uint64, part byte) []byte {
	return append(binary.BigEndian.AppendUint64(appendIncarnation(b, prefixRow, incarnation), pos), part)
}

func appendRowIndexKey(b []byte, incarnation uint64, id stream.RowID) []byte {
	return append(appendIncarnation(b, prefixRowIndex, incarnation), id[:]...)
}
