package fsm

import (
	"fmt"
	"slices"

	"mainstem/storage"
	"mainstem/stream"
)

// recentAppendsPerStream is the average for all streams that fit into the cache, which is 128 bytes for each.
const recentAppendsPerStream = 8

// recentAppends has the sizes and times of the last appends of a stream with a retention. If the stream retains no more than
// these, its trims read nothing. Each trim would otherwise decompress a block for each record.
//
// It begins with a record, ends with the stream, and has no append that a record can refer to. Records keep their bounds
// until they are freed, so nothing else invalidates it.
type recentAppends struct {
	stream.Span
	appends []recentAppend
}

type recentAppend struct {
	at           stream.Time
	length       uint32
	beginsRecord bool
}

// noteAppend adds an append to s.recent, or empties it if there is no room. recordStart is the start of its record.
func (c *writerCache) noteAppend(s *cachedStream, w *stream.Write, recordStart uint64) {
	r, isWanted := s.recent, !s.current.Retention.IsNone() && w.Append.Packed == nil
	isFull := c.recentAppends >= c.max*recentAppendsPerStream
	if r != nil && (!isWanted || r.Incarnation != w.Incarnation || r.To != w.Pos ||
		len(r.appends) == cap(r.appends) && (isFull || len(r.appends) >= oldestRecordsMax)) {
		c.forgetAppends(s)
	}
	if s.recent == nil {
		isLong := s.current.RetainedBytes() > oldestRecordsMax*w.Append.Len() // It would only take the room of others.
		if !isWanted || isFull || isLong || recordStart != w.Pos {
			return
		}
		s.recent = &recentAppends{Span: stream.Span{Incarnation: w.Incarnation, From: w.Pos, To: w.Pos}}
		c.recentAppends += recentAppendsOverhead
	}
	r = s.recent
	c.recentAppends -= cap(r.appends)
	r.appends = append(r.appends, recentAppend{w.Append.At, uint32(w.Append.Len()), recordStart == w.Pos})
	c.recentAppends += cap(r.appends)
	r.To += w.Append.Len()
}

// recentAppendsOverhead is the size of a recentAppends, in elements.
const recentAppendsOverhead = 3

func (c *writerCache) forgetAppends(s *cachedStream) {
	if s.recent != nil {
		c.recentAppends -= recentAppendsOverhead + cap(s.recent.appends)
		s.recent = nil
	}
}

// dropBefore removes the records that begin before pos.
func (r *recentAppends) dropBefore(pos uint64) {
	n := 0
	for ; n < len(r.appends) && (r.From < pos || !r.appends[n].beginsRecord); n++ {
		r.From += uint64(r.appends[n].length)
	}
	r.appends = slices.Delete(r.appends, 0, n)
}

// recallOldest fills the empty t.oldest from r, and reports whether r has its first record. r can be nil.
func (t *transaction) recallOldest(r *recentAppends) bool {
	o := &t.oldest
	if r == nil || r.Incarnation != o.Incarnation {
		return false
	}
	if r.dropBefore(o.From); r.From != o.From {
		return false
	}
	for _, a := range r.appends {
		if a.beginsRecord {
			o.Starts = append(o.Starts, o.To)
		}
		o.appends = append(o.appends, stream.AppendBounds{Start: o.To, End: o.To + uint64(a.length), At: t.adjust(a.at)})
		o.To += uint64(a.length)
	}
	return true
}

// checkRecentAppends compares the appends that trims take from the memory with the stored records, and returns their number.
func (m *Machine) checkRecentAppends() (count int, err error) {
	for name, s := range m.txn.streams.byName {
		r := s.recent
		if r == nil || s.current == nil || s.current.Incarnation != r.Incarnation || s.current.SoftDeleted {
			continue
		}
		r.dropBefore(s.current.Unfreed().From)
		var stored []recentAppend
		err := m.engine.ReadHeaders(func(h storage.Headers) error {
			return h.Each(r.Incarnation, r.From, func(record *stream.Record) bool {
				record.EachAppend(func(start, end uint64, at stream.Time) bool {
					stored = append(stored, recentAppend{at, uint32(end - start), start == record.Start})
					return true
				})
				return true
			})
		})
		if err == nil && !slices.Equal(stored, r.appends) {
			err = fmt.Errorf("the records of %s have the appends %v from %d on, but the cache has %v", name, stored, r.From, r.appends)
		}
		if count += len(stored); err != nil {
			return count, err
		}
	}
	return count, nil
}
