package storage

import (
	"encoding/binary"
	"fmt"
	"slices"

	"mainstem/stream"
)

// numberTableRecordsMax is the number of records in one numberTable. A change of this value requires a
// new feature level.
const numberTableRecordsMax = 256

// numberTable has the numbers of the messages in adjacent records whose headers have none. Records never
// change, because backups and objects depend on that. A table needs none of its records, so a trim or an
// erase can remove any of them. Its key has the end of the last record.
//
//	start | number of the first message | for each record {length, number of messages}
type numberTable struct {
	incarnation, end uint64
	records          int
	value            []byte
}

// AddNumbers stores that a record begins with the message first. The records of an incarnation must be
// added in order. StageNumbers must follow the last call.
func (b *Batch) AddNumbers(incarnation uint64, r *stream.Record, first uint64) {
	last := len(b.numbers) - 1
	if last < 0 || b.numbers[last].incarnation != incarnation || b.numbers[last].end != r.Start ||
		b.numbers[last].records == numberTableRecordsMax {
		value := binary.AppendUvarint(binary.AppendUvarint(nil, r.Start), first)
		b.numbers, last = append(b.numbers, numberTable{incarnation: incarnation, value: value}), last+1
	}
	t := &b.numbers[last]
	t.value = binary.AppendUvarint(binary.AppendUvarint(t.value, r.End()-r.Start), r.Messages())
	t.end, t.records = r.End(), t.records+1
}

// StageNumbers writes the tables of AddNumbers to the batch. It is called once for each commit.
func (b *Batch) StageNumbers() {
	for _, t := range b.numbers {
		b.put(appendNumbersKey(b.key[:0], t.incarnation, t.end), t.value)
	}
}

// FreeNumbers removes the tables of an incarnation that end at or before pos.
func (b *Batch) FreeNumbers(incarnation, pos uint64) error {
	b.dropNewNumbers(incarnation, pos)
	keys := keyRange{appendNumbersKey(nil, incarnation, 0), appendNumbersKey(nil, incarnation, pos+1)}
	return wrapError("free the numbers of records", b.engine.cfg.Dir, b.deleteStored(keys))
}

// HasNumbers reports whether the database has a table. Only records from before stream.PositionsFeatureLevel need one.
func (e *Engine) HasNumbers() (has bool, err error) {
	err = e.each("find the numbers of records", []byte{prefixNumbers}, []byte{prefixNumbers + 1}, func(_, _ []byte) (bool, error) {
		has = true
		return false, nil
	})
	return has, err
}

// dropNewNumbers removes the tables in this batch that end at or before pos.
func (b *Batch) dropNewNumbers(incarnation, pos uint64) {
	b.numbers = slices.DeleteFunc(b.numbers, func(t numberTable) bool {
		if t.incarnation != incarnation || t.end > pos {
			return false
		}
		b.delete(appendNumbersKey(b.key[:0], incarnation, t.end))
		return true
	})
}

// RecordIndex is like Engine.RecordIndex, and includes the tables in the batch.
func (b *Batch) RecordIndex(incarnation, start uint64) (first stream.Index, err error) {
	for _, t := range b.numbers {
		if t.incarnation == incarnation && start < t.end {
			if first, err = findNumber(t.value, start); err != nil || first.IsSet() {
				return first, err
			}
		}
	}
	return b.engine.RecordIndex(incarnation, start)
}

// RecordIndex returns the number of the first message of a record whose header has none. The result is not
// set if no table has the record.
func (e *Engine) RecordIndex(incarnation, start uint64) (first stream.Index, err error) {
	lower, upper := appendNumbersKey(nil, incarnation, start+1), appendIncarnationEnd(nil, prefixNumbers, incarnation)
	err = e.each("read the number of a record", lower, upper, func(_, table []byte) (_ bool, err error) {
		first, err = findNumber(table, start)
		return false, err
	})
	return first, err
}

// findNumber searches an encoded table. Its first pair advances from position 0 to the first record.
func findNumber(table []byte, start uint64) (stream.Index, error) {
	for pos, number := uint64(0), uint64(0); len(table) > 0; {
		var length, messages uint64
		if !cutNumbers(&table, &length, &messages) {
			return stream.Index{}, fmt.Errorf("%w: a table of message numbers is malformed", ErrCorrupt)
		}
		if pos, number = pos+length, number+messages; pos == start {
			return stream.IndexOf(number), nil
		}
	}
	return stream.Index{}, nil
}

// cutNumbers decodes numbers from the start of b, and removes them.
func cutNumbers(b *[]byte, numbers ...*uint64) (ok bool) {
	for _, n := range numbers {
		var size int
		if *n, size = binary.Uvarint(*b); size <= 0 {
			return false
		}
		*b = (*b)[size:]
	}
	return true
}

func appendNumbersKey(b []byte, incarnation, end uint64) []byte {
	return binary.BigEndian.AppendUint64(appendIncarnation(b, prefixNumbers, incarnation), end)
}

// Numbering is the progress of the passes over all streams that give numbers to those without.
type Numbering struct {
	IsStarted  bool
	IsComplete bool
	Again      bool        // a stream without numbers was created during this pass, so another one must follow
	After      stream.Name // the last name that the pass has visited

	// The stream whose records are being counted: the one after After, or one of its sources.
	Current          stream.Name
	Incarnation      uint64 // 0 before the count has begun
	Pos, NextMessage uint64 // of the next record
}

func (n Numbering) appendTo(b []byte) []byte {
	var flags uint64
	if n.IsComplete {
		flags |= 1
	}
	if n.Again {
		flags |= 2
	}
	for _, v := range [...]uint64{flags, n.Incarnation, n.Pos, n.NextMessage, uint64(len(n.After)), uint64(len(n.Current))} {
		b = binary.AppendUvarint(b, v)
	}
	return append(append(b, n.After...), n.Current...)
}

func parseNumbering(b []byte) (n Numbering, rest []byte, err error) {
	var flags, after, current uint64
	if !cutNumbers(&b, &flags, &n.Incarnation, &n.Pos, &n.NextMessage, &after, &current) ||
		after > uint64(len(b)) || current > uint64(len(b))-after {
		return n, nil, fmt.Errorf("%w: the progress of the numbering is malformed", ErrCorrupt)
	}
	n.IsStarted, n.IsComplete, n.Again = true, flags&1 != 0, flags&2 != 0
	n.After, n.Current = stream.Name(b[:after]), stream.Name(b[after:][:current])
	return n, b[after+current:], nil
}
