package stream

import (
	"bytes"
	"encoding/binary"
)

// The first byte of a stored record.
const (
	recordVersion         = 1
	archivedRecordVersion = 2 // the record ends before its data, which is in the tier
	// The next two versions are the same with the number of the first message.
	numberedRecordVersion         = 3
	numberedArchivedRecordVersion = 4
)

// StoredAppend is the data of one append in a record.
type StoredAppend struct {
	Data     []byte   // With Packed, it can be nil until Unpack.
	Messages []uint32 // lengths of the JSON messages; nil for other content types
	At       Time
	Index    Index  // of the first message; set only in a Write
	Packed   []byte // see Payload.Packed
}

// Len returns the length of the data.
func (a *StoredAppend) Len() uint64 { return unpackedLen(a.Data, a.Packed) }

// MessageCount returns the number of messages. Data without JSON is one message.
func (a *StoredAppend) MessageCount() uint64 { return uint64(max(len(a.Messages), 1)) }

// Prefix returns the first count messages, or the first count bytes if a has no messages. ok is false
// if a is shorter. a must have its Data.
func (a StoredAppend) Prefix(count uint64) (prefix StoredAppend, ok bool) {
	n := count
	if len(a.Messages) > 0 {
		if count > uint64(len(a.Messages)) {
			return prefix, false
		}
		n, a.Messages = 0, a.Messages[:count]
		for _, length := range a.Messages {
			n += uint64(length)
		}
	}
	if n > uint64(len(a.Data)) {
		return prefix, false
	}
	a.Data, a.Packed = a.Data[:n], nil
	return a, true
}

// Record is everything that one log entry added to one stream: the data of its appends, and an
// index that stores the length and the time of each append. Because of the index, readers see the
// same offsets whether appends share a log entry or not.
//
//	version | number of the first message, from version 3 on | count | time
//	        | count x {data length, time since previous append, table length}
//	        | tables of message lengths | data
type Record struct {
	Start     uint64 // position of the first byte
	Index     Index  // of the first message; not set if the stream had no numbers at that time
	Data      []byte // empty if the record is archived
	length    uint64 // of the data
	count     int
	firstTime Time   // time of the first append
	index     []byte // encoded lengths and times of the appends, followed by the rest of the record
	tables    []byte // encoded message lengths
}

// AppendRecordHeader appends the encoded record without its data. The caller adds the data of the
// appends in the same order.
func AppendRecordHeader(b []byte, appends []StoredAppend) []byte {
	b = appendRecordVersion(b, recordVersion, appends[0].Index)
	b = binary.AppendUvarint(b, uint64(len(appends)))
	before := appends[0].At
	b = binary.AppendVarint(b, int64(before))
	for _, a := range appends {
		b = binary.AppendUvarint(b, a.Len())
		b = binary.AppendVarint(b, int64(a.At-before))
		b = binary.AppendUvarint(b, uint64(lengthsSize(a.Messages)))
		before = a.At
	}
	for _, a := range appends {
		for _, n := range a.Messages {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	return b
}

// appendRecordVersion appends version, or its numbered form and the number.
func appendRecordVersion(b []byte, version byte, first Index) []byte {
	if !first.IsSet() {
		return append(b, version)
	}
	return binary.AppendUvarint(append(b, version+numberedRecordVersion-recordVersion), first.Number())
}

// lengthsSize returns the encoded size of a table of message lengths.
func lengthsSize(messages []uint32) (n int) {
	for _, m := range messages {
		n++
		for ; m >= 0x80; m >>= 7 {
			n++
		}
	}
	return n
}

// ParseRecord decodes a stored record whose first byte is at position start. The Record refers to
// the memory of value.
func ParseRecord(start uint64, value []byte) (Record, error) {
	d := decoder{b: value}
	v := d.byte()
	if v < recordVersion || v > numberedArchivedRecordVersion {
		return Record{}, unknownVersion("a record of stream data", v, numberedArchivedRecordVersion)
	}
	var first Index
	if v >= numberedRecordVersion {
		first = d.index()
	}
	r := Record{Start: start, Index: first, count: d.count(), firstTime: Time(d.varint()), index: d.b}
	var data, tables uint64
	for range r.count { // each length is limited, so the sums cannot overflow
		n := d.uvarint()
		if n >= 1<<32 {
			d.fail()
		}
		data += n
		d.varint()
		tables += uint64(d.count())
	}
	if r.length = data; v == archivedRecordVersion || v == numberedArchivedRecordVersion {
		data = 0
	}
	if d.failed || r.count == 0 || tables > uint64(len(d.b)) || data != uint64(len(d.b))-tables {
		return Record{}, errTruncated
	}
	r.tables, r.Data = d.b[:tables], d.b[tables:]
	return r, nil
}

// End returns the position after the last byte.
func (r *Record) End() uint64 { return r.Start + r.length }

// IsArchived reports whether the data of the record is in the tier.
func (r *Record) IsArchived() bool { return uint64(len(r.Data)) < r.length }

// Archived returns the encoding of the record without its data.
func (r *Record) Archived() []byte { return r.header(archivedRecordVersion) }

func (r *Record) header(version byte) []byte {
	header := r.index[:len(r.index)-len(r.Data)]
	b := appendRecordVersion(make([]byte, 0, 24+len(header)), version, r.Index)
	b = binary.AppendVarint(binary.AppendUvarint(b, uint64(r.count)), int64(r.firstTime))
	return append(b, header...)
}

// WithData returns the encoding of the record with data, which must have the length of the record.
func (r *Record) WithData(data []byte) []byte {
	return append(r.header(recordVersion), data...)
}

// Without returns the encoding of the record with zeros in the ranges. The record must not be archived.
func (r *Record) Without(ranges ...Range) []byte {
	b := r.WithData(r.Data)
	Clear(b[len(b)-len(r.Data):], r.Start, ranges...)
	return b
}

// HasZeroAppend reports whether an append between two positions has only zeros, as Without leaves it.
func (r *Record) HasZeroAppend(from, to uint64) bool {
	if bytes.IndexByte(r.Slice(from, to), 0) < 0 {
		return false
	}
	for a := range r.walk {
		if from <= a.Start && a.End <= to && len(bytes.TrimLeft(r.Slice(a.Start, a.End), "\x00")) == 0 {
			return true
		}
	}
	return false
}

// Time returns the time of the first append.
func (r *Record) Time() Time { return r.firstTime }

// EachAppend calls fn with the position and the time of each append in order, until fn returns
// false.
func (r *Record) EachAppend(fn func(start, end uint64, at Time) bool) {
	r.walk(func(a AppendBounds, _ []byte) bool { return fn(a.Start, a.End, a.At) })
}

// EachAppendCount calls fn with each append and the number of its messages, until fn returns false.
func (r *Record) EachAppendCount(fn func(a AppendBounds, messages uint64) bool) {
	r.walk(func(a AppendBounds, table []byte) bool { return fn(a, max(countLengths(table), 1)) })
}

// Messages returns the number of messages.
func (r *Record) Messages() uint64 { return max(countLengths(r.tables), uint64(r.count)) }

// MessagesBefore returns the number of messages in the appends that end at or before pos.
func (r *Record) MessagesBefore(pos uint64) (n uint64) {
	switch {
	case pos <= r.Start:
		return 0
	case pos >= r.End():
		return r.Messages()
	}
	for a, table := range r.walk {
		if a.End > pos {
			break
		}
		n += max(countLengths(table), 1)
	}
	return n
}

// countLengths returns the number of message lengths in tables. Only the last byte of each is below 0x80.
func countLengths(tables []byte) (n uint64) {
	for _, b := range tables {
		n += uint64(^b >> 7)
	}
	return n
}

// IsAppendEnd reports whether one of the appends ends at pos.
func (r *Record) IsAppendEnd(pos uint64) bool {
	for a := range r.walk {
		if a.End >= pos {
			return a.End == pos
		}
	}
	return false
}

// ChunkEnd returns the end of a chunk that begins at pos and has at most limit bytes. A chunk ends
// with an append. If the first append alone is longer than limit, the chunk contains this append.
// pos must be the start of an append.
func (r *Record) ChunkEnd(pos uint64, limit int) (end uint64) {
	end = pos
	for a := range r.walk {
		if a.End <= pos {
			continue
		}
		if end > pos && a.End-pos > uint64(max(limit, 0)) {
			break
		}
		end = a.End
	}
	return end
}

// Slice returns the bytes between two positions. The record must not be archived.
func (r *Record) Slice(from, to uint64) []byte { return r.Data[from-r.Start : to-r.Start] }

// AppendsFrom returns the append that begins at pos and all later ones.
func (r *Record) AppendsFrom(pos uint64) (appends []StoredAppend) {
	for bounds, table := range r.walk {
		if bounds.Start != pos && appends == nil {
			continue
		}
		a := StoredAppend{At: bounds.At}
		for d := (decoder{b: table}); len(d.b) > 0; {
			a.Messages = append(a.Messages, uint32(d.uvarint()))
		}
		if !r.IsArchived() {
			a.Data = r.Slice(bounds.Start, bounds.End)
		}
		appends = append(appends, a)
	}
	return appends
}

// PrefixAt returns at most count messages of the append that begins at pos, or at most count bytes if
// it has no messages. ok is false if there is no such append, or if its messages are longer than its data.
func (r *Record) PrefixAt(pos, count uint64) (a StoredAppend, ok bool) {
	bounds, table, ok := r.find(pos)
	n := min(bounds.End-bounds.Start, count)
	if len(table) > 0 {
		n = 0
	}
	for d := (decoder{b: table}); len(d.b) > 0 && uint64(len(a.Messages)) < count; {
		length := d.uvarint()
		if length > bounds.End-bounds.Start-n {
			return StoredAppend{}, false
		}
		n, a.Messages = n+length, append(a.Messages, uint32(length))
	}
	if a.At = bounds.At; ok && !r.IsArchived() {
		a.Data = r.Slice(pos, pos+n)
	}
	return a, ok
}

// PrefixBytes implements View.PrefixBytes for the appends of the record. It does not allocate.
func (r *Record) PrefixBytes(pos, count uint64) (n uint64, ok bool) {
	bounds, table, ok := r.find(pos)
	if len(table) == 0 {
		return count, ok && count <= bounds.End-bounds.Start
	}
	for d := (decoder{b: table}); len(d.b) > 0 && count > 0; count-- {
		n += d.uvarint()
	}
	return n, count == 0
}

// find returns the append that begins at pos, and its encoded message lengths.
func (r *Record) find(pos uint64) (AppendBounds, []byte, bool) {
	for bounds, table := range r.walk {
		if bounds.Start == pos {
			return bounds, table, true
		}
	}
	return AppendBounds{}, nil, false
}

// walk yields each append in order, with its encoded message lengths. ParseRecord has checked the index.
func (r *Record) walk(yield func(AppendBounds, []byte) bool) {
	d := decoder{b: r.index}
	a, tables := AppendBounds{End: r.Start, At: r.firstTime}, r.tables
	for range r.count {
		a.Start, a.End = a.End, a.End+d.uvarint()
		a.At += Time(d.varint())
		size := d.uvarint()
		if !yield(a, tables[:size]) {
			return
		}
		tables = tables[size:]
	}
}
