package storage

import (
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"

	"mainstem/internal/durable"
	"mainstem/storage/raftlog"
	"mainstem/stream"
)

// batchReferences is the part of a Batch that concerns kept segments.
type batchReferences struct {
	entry uint64        // index of the last log entry with a packed append
	place raftlog.Place // of this entry; the zero value if its segment is not kept

	marked  raftlog.SegmentID // the batch marks this segment as garbage
	bytes   int               // of the data to which the batch refers
	removed []stream.Span
}

// PutReferences stores a record like PutRecord, but leaves its packed appends in the segment of the log entry
// from which they were decoded. header is the record without its data. If the result is false, the caller
// must use PutRecord.
func (b *Batch) PutReferences(entry *raft.Log, incarnation, pos uint64, header []byte, appends []stream.StoredAppend) bool {
	isPacked := func(a stream.StoredAppend) bool { return a.Packed != nil }
	isRemoved := func(s stream.Span) bool { return recordKey{incarnation, pos}.isIn(s) }
	r := &b.references
	if !slices.ContainsFunc(appends, isPacked) || slices.ContainsFunc(r.removed, isRemoved) || !b.keepEntry(entry) {
		return false
	}
	value := beginReferences(b.value[:0], r.place.Segment, header)
	for _, a := range appends {
		at, ok := offsetIn(entry.Data, a.Packed)
		if !ok {
			value = a.AppendData(binary.AppendUvarint(append(value, 0), a.Len()))
			continue
		}
		kept := keptBody{record: recordKey{incarnation, pos}}
		kept.body = body{r.place.Offset + at, uint32(len(a.Packed)), durable.CRC32C(0, a.Packed)}
		value = kept.appendTo(value)
		b.put(segmentKey(tableBodies, r.place.Segment, kept.offset), kept.encode())
		b.put(kept.keyByRecord(), r.place.Segment[:])
		r.bytes += int(a.Len())
	}
	b.PutRecord(incarnation, pos, value)
	b.value = value
	return true
}

// keepEntry reports whether the segment of an entry is a durable part of the database.
func (b *Batch) keepEntry(entry *raft.Log) bool {
	r, cfg := &b.references, &b.engine.cfg
	if cfg.RaftLog == nil || r.entry == entry.Index {
		return r.place.Offset != 0
	}
	r.entry, r.place = entry.Index, raftlog.Place{}
	place, err := cfg.RaftLog.Locate(entry)
	if err != nil {
		cfg.Log.Debug("large appends of an entry are copied to the database", "index", entry.Index, "reason", err)
		return false
	}
	if b.open(); !b.target.segments.link(place.Segment) {
		return false
	}
	r.place = place
	if r.marked != place.Segment { // Everything except the bodies is garbage when the log releases the segment.
		r.marked = place.Segment
		b.put(segmentKey(tableGarbage, place.Segment, 0))
	}
	return true
}

// releaseBodies queues a span whose records the batch removes or replaces, if they have bodies. No record
// in the span may get references in a later batch.
func (b *Batch) releaseBodies(s stream.Span) {
	if b.open(); !b.target.segments.exist.Load() || s.From >= s.To {
		return
	}
	found := b.references.bytes > 0 && slices.ContainsFunc(b.records, func(r recordKey) bool { return r.isIn(s) })
	lower, upper := numbersKey(tableRecords, s.Incarnation, s.From), numbersKey(tableRecords, s.Incarnation, s.To)
	err := b.engine.scan(lower, upper, func(it *pebble.Iterator) error {
		found = found || it.First()
		return nil
	})
	if found || err != nil { // The search only saves a key.
		b.references.removed = append(b.references.removed, s)
	}
}

// finishReferences completes the batch for the commit of an index.
func (b *Batch) finishReferences(applied uint64) {
	for _, s := range b.references.removed {
		b.put(numbersKey(tableQueue, applied, s.Incarnation, s.From, s.To))
	}
}

func (r recordKey) isIn(s stream.Span) bool {
	return r.incarnation == s.Incarnation && s.From <= r.pos && r.pos < s.To
}

// offsetIn returns the position of part in whole if it uses the same memory.
func offsetIn(whole, part []byte) (offset uint32, ok bool) {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(part))) - uintptr(unsafe.Pointer(unsafe.SliceData(whole)))
	ok = len(part) > 0 && len(part) <= len(whole) && at <= uintptr(len(whole)-len(part)) && &whole[at] == &part[0]
	return uint32(at), ok
}
