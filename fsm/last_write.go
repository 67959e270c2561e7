package fsm

import (
	"mainstem/storage"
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

// lastRecord is the part of a storage.Tail that the state does not have.
type lastRecord struct {
	incarnation uint64 // 0 if the stream has no new record
	start       uint64
	at          stream.Time
}

// setLastRecord is called for each append of the current command, with the start of its record.
func (t *transaction) setLastRecord(w stream.Write, start uint64) {
	for _, changed := range t.previous {
		if s := changed.stream; s.current != nil && s.current.Incarnation == w.Incarnation {
			s.lastRecord = lastRecord{w.Incarnation, start, w.Append.At}
			t.streams.noteAppend(s, &w, start)
		}
	}
}

// stageTail passes the tail of a changed stream to the batch, which notes it for walks.
func (t *transaction) stageTail(s *cachedStream) {
	before, now, last := s.growth.from, s.current, s.lastRecord
	s.lastRecord = lastRecord{}
	if now == nil {
		return
	}
	isNew := before == nil || before.Incarnation != now.Incarnation
	switch {
	case last.incarnation == now.Incarnation:
		t.batch.PutTail(s.name, storage.Tail{
			Incarnation: now.Incarnation, Start: last.start, End: now.End, Next: now.NextIndex, At: last.at,
		})
	case isNew && now.End == now.OwnStart: // Otherwise, a deleted stream has moved here with its records.
		t.batch.PutTail(s.name, storage.Tail{Incarnation: now.Incarnation})
	}
	if isNew || now.Closed {
		t.batch.SettleTail(s.name)
	}
}

// AppendStart returns the start of the append that contains the byte before o, or 0 if its data was removed.
func (m *Machine) AppendStart(o stream.Offset) (pos uint64, err error) {
	if o.Pos == 0 {
		return 0, nil
	}
	err = withHeader(m.engine, o.Incarnation, o.Pos-1, func(r *stream.Record) {
		r.EachAppend(func(start, end uint64, _ stream.Time) bool {
			if start < o.Pos && o.Pos <= end {
				pos = start
			}
			return end < o.Pos
		})
	})
	return pos, m.reportCorruption(err)
}
