package stream

import (
	"bytes"
	"iter"
	"math"
)

// allRowsCleaned is the Compaction.CleanFrom of a soft-deleted stream that has no rows from ForksEnd on.
const allRowsCleaned = math.MaxUint64

// ClearUnreadable removes the unreadable data in a range that an earlier command has left, and continues to remove the data
// of a soft-deleted stream that no fork inherits.
//
// Bound: the freed and cleared records of a Delete, and the rows of a Compact.
type ClearUnreadable struct {
	Name Name
	Range
}

func (ClearUnreadable) kind() commandKind  { return kindClearUnreadable }
func (c ClearUnreadable) streamName() Name { return c.Name }

// ClearedRange is data that nothing reads any more, in a record that remains. Storage overwrites it with zeros.
type ClearedRange struct {
	Record Offset // the incarnation and the start of the record
	Range         // can exceed the record
}

// Clear writes zeros to the ranges of data, which begins at the position start. It reports whether data has changed.
func Clear(data []byte, start uint64, ranges ...Range) (hasChanged bool) {
	for _, r := range ranges {
		if from, to := max(r.From, start), min(r.To, start+uint64(len(data))); from < to {
			part := data[from-start : to-start]
			hasChanged = hasChanged || len(bytes.TrimLeft(part, "\x00")) > 0
			clear(part)
		}
	}
	return hasChanged
}

// Unreadable returns the parts of r with own records of s that neither s nor a fork can read.
func (s *State) Unreadable(r Range) []Range {
	return s.unpinned(Range{max(r.From, s.OwnStart, s.RetainedForForks.To), min(r.To, s.Earliest)})
}

// Unfreed returns the trimmed own data whose records no command has freed or left to a pin. It is usually a part of one
// record. It has whole records if a trim has ended within RetainedForForks, and that range has become a pin.
func (s *State) Unfreed() Range {
	return Range{max(s.FreedTo, s.OwnStart, s.RetainedForForks.To), s.Earliest}
}

// UnreadableEdges yields both ends of each result of Unreadable, with the result. Only the record or the extent at such
// a position can have both readable and unreadable data.
func (s *State) UnreadableEdges(r Range) iter.Seq2[uint64, Range] {
	return func(yield func(uint64, Range) bool) {
		for _, gap := range s.Unreadable(r) {
			if !yield(gap.From, gap) || !yield(gap.To, gap) {
				return
			}
		}
	}
}

// HasUninherited reports whether s is soft-deleted, and can have records or rows that no fork inherits.
func (s *State) HasUninherited() bool {
	return s.SoftDeleted && (s.Earliest < s.End || s.IsCompacted() && s.Compaction.CleanFrom != allRowsCleaned)
}

// BytesForForks returns the part of StoredBytes that s keeps only for its forks.
func (s *State) BytesForForks() uint64 {
	switch {
	case s.SoftDeleted:
		return s.StoredBytes()
	case s.IsCompacted():
		return s.keptForForks(s.Earliest) + s.Compaction.HiddenBytes
	}
	return s.keptForForks(s.Earliest)
}

// clear executes a ClearUnreadable.
func (d *decision) clear(c ClearUnreadable) {
	current := d.unexpired(c.Name)
	if current == nil {
		return
	}
	s := *current
	d.keepOnlyInherited(&s)
	d.free(&s)
	d.clearUnreadable(&s, c.Range)
	if s.HasUninherited() {
		rows := s.editCompaction()
		rows.CleanFrom = max(rows.CleanFrom, rows.ForksEnd)
		if cleanRows(d.view, d.change, rows, d.now, true) {
			rows.CleanFrom, rows.DueAt = allRowsCleaned, 0
		}
	}
	if !s.EqualExceptEnd(current) {
		d.put(c.Name, s)
	}
}

// keepOnlyInherited removes the records of a soft-deleted stream that no fork inherits, and schedules the same for its rows.
func (d *decision) keepOnlyInherited(s *State) {
	if !s.SoftDeleted || d.view.FeatureLevel() < ClearingFeatureLevel {
		return
	}
	d.releaseUnpinnedRows(s)
	if s.IsCompacted() && s.HasUninherited() {
		c := s.editCompaction()
		if c.DueAt == 0 { // This is the first step. The cleaning of the live stream has skipped the current rows.
			c.CleanFrom = 0
		}
		c.ForkRecordBytes += min(s.End, s.RetainedForForks.To) - min(c.End, s.RetainedForForks.To)
		c.End, c.DueAt = s.End, d.dueNow(c.DueAt)
	}
	if s.Earliest < s.End {
		s.Earliest = s.End
		d.freeAndClear(s)
	}
}

// freeAndClear is free, and also clears the removed appends of the records that remain.
func (d *decision) freeAndClear(s *State) {
	from := s.FreedTo
	d.free(s)
	if s.FreedTo < s.Earliest || s.ForkCount > 0 {
		d.clearUnreadable(s, Range{from, s.Earliest})
	}
}

// clearUnreadable clears the records at both ends of each unreadable part of r. The records between them are freed.
func (d *decision) clearUnreadable(s *State, r Range) {
	if d.view.FeatureLevel() < ClearingFeatureLevel {
		return
	}
	for edge, gap := range s.UnreadableEdges(r) {
		if start := d.view.FreeableEnd(s.Incarnation, edge); start < edge {
			d.change.Cleared = append(d.change.Cleared, ClearedRange{Offset{Incarnation: s.Incarnation, Pos: start}, gap})
		}
	}
}
