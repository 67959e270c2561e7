package fsm

import (
	"mainstem/stream"
)

// largeRecordBytes is the size of a record from which its stream gets State.WrittenAt. Pebble loads
// a whole record to return its header. A smaller record costs about as much as any other block.
const largeRecordBytes = 64 << 10

// setWrittenAt updates State.WrittenAt of the streams to which the current command appends.
func (t *transaction) setWrittenAt() {
	for i := range t.change.Writes {
		w := &t.change.Writes[i]
		start := w.Pos
		if r := t.findRecord(w.Incarnation); r >= 0 {
			start = t.records[r].start
		}
		for j := range t.change.Streams {
			s := &t.change.Streams[j].State
			if s.Incarnation != w.Incarnation {
				continue
			}
			if s.WrittenAt != 0 || t.level >= stream.BoundsFeatureLevel && s.End-start >= largeRecordBytes {
				s.WrittenAt = w.Append.At
			}
		}
	}
}

// LastWrite returns the time of the append that ends at the tail of a stream. It returns 0 if there is no such
// append, or if its data was removed.
func (m *Machine) LastWrite(tail stream.Offset) (at stream.Time, err error) {
	err = m.appendBefore(tail, func(_, end uint64, t stream.Time) {
		if end == tail.Pos {
			at = t
		}
	})
	return at, err
}

// AppendStart returns the start of the append that contains the byte before o, or 0 if its data was removed.
func (m *Machine) AppendStart(o stream.Offset) (pos uint64, err error) {
	err = m.appendBefore(o, func(start, _ uint64, _ stream.Time) { pos = start })
	return pos, err
}

// appendBefore calls found with the append that contains the byte before o, if it is stored.
func (m *Machine) appendBefore(o stream.Offset, found func(start, end uint64, at stream.Time)) error {
	if o.Pos == 0 {
		return nil
	}
	return m.reportCorruption(withHeader(m.engine, o.Incarnation, o.Pos-1, func(r *stream.Record) {
		r.EachAppend(func(start, end uint64, at stream.Time) bool {
			if start < o.Pos && o.Pos <= end {
				found(start, end, at)
			}
			return end < o.Pos
		})
	}))
}
