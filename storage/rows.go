package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// SetRow stores the row of a compacted stream at a position. nil removes it.
func (b *Batch) SetRow(incarnation, pos uint64, row *stream.Row) {
	b.key = appendRowKey(b.key[:0], incarnation, pos)
	if row == nil {
		b.delete()
		return
	}
	b.put(stream.AppendRow(nil, row))
}

// IndexRow makes an ID refer to a row. nil removes the ID from the index.
func (b *Batch) IndexRow(incarnation uint64, id stream.RowID, row *stream.Row) {
	b.key = appendRowIndexKey(b.key[:0], incarnation, id)
	if row == nil {
		b.delete()
		return
	}
	b.end = binary.AppendUvarint(b.end[:0], row.Pos)
	b.put(b.end)
}

// Row returns the row to which an ID refers. Only the goroutine that commits may call it, because it
// reads two keys one after the other.
func (e *Engine) Row(incarnation uint64, id stream.RowID) (row stream.Row, ok bool, err error) {
	value, ok, err := e.get(appendRowIndexKey(nil, incarnation, id))
	if ok && err == nil {
		pos, _ := binary.Uvarint(value)
		key := appendRowKey(nil, incarnation, pos)
		if value, _, err = e.get(key); err == nil {
			row, err = ParseRow(key, value)
		}
	}
	return row, ok, wrapError("read a row", e.cfg.Dir, err)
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
	it.SetBounds(RowKeys(incarnation))
	for ok := it.SeekGE(appendRowKey(nil, incarnation, from)); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		if row, err := ParseRow(it.Key(), value); err != nil || !fn(row) {
			return err
		}
	}
	return it.Error()
}

// RowKeys returns a key before and a key after the keys of all rows of an incarnation.
func RowKeys(incarnation uint64) (before, after []byte) {
	return appendIncarnation(nil, prefixRow, incarnation), appendIncarnationEnd(nil, prefixRow, incarnation)
}

// ParseRow decodes the key and the value of a row. The message refers to the memory of value.
func ParseRow(key, value []byte) (stream.Row, error) {
	if len(key) != dataKeyLen {
		return stream.Row{}, fmt.Errorf("%w: row key %x has the wrong length", ErrCorrupt, key)
	}
	row, err := stream.DecodeRow(binary.BigEndian.Uint64(key[9:]), value)
	if err != nil {
		return row, fmt.Errorf("%w: row %x: %w", ErrCorrupt, key, err)
	}
	return row, nil
}

func appendRowKey(b []byte, incarnation, pos uint64) []byte {
	return binary.BigEndian.AppendUint64(appendIncarnation(b, prefixRow, incarnation), pos)
}

func appendRowIndexKey(b []byte, incarnation uint64, id stream.RowID) []byte {
	return append(appendIncarnation(b, prefixRowIndex, incarnation), id[:]...)
}
