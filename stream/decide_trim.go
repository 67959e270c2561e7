package stream

import "fmt"

// trim removes data before c.To, and data that the retention does not keep. The amount of work does
// not depend on the amount of removed data: a binary search finds the new start, and storage
// deletes the data before it as one range.
func (d *decision) trim(c Trim) (Outcome, *Rejection) {
	s, rej := d.matching(c.Name, c.If)
	if rej != nil {
		return Outcome{}, rej
	}
	next := *s
	if c.To != nil {
		pos, rej := d.trimPosition(s, *c.To)
		if rej != nil {
			return Outcome{}, rej
		}
		next.Earliest = max(next.Earliest, pos)
		if pos >= s.Earliest {
			next.Compaction = nil // The trim includes all inherited rows.
		}
	}
	d.applyRetention(&next)
	if next.Earliest > s.Earliest {
		next.Compaction = nil
	}
	if s.IDs == nil || !s.IsCompacted() { // Only its IDs bring a compacted stream here. Compact frees its records.
		d.freeAndClear(&next)
	}
	d.dropForgottenIDs(&next)
	if !next.EqualExceptEnd(s) || s.IDs != nil { // A clock repair can have postponed the expiry of the IDs.
		d.put(c.Name, next)
	}
	d.releaseTrimmedPin(&next)
	return Outcome{Next: next.Tail(), Closed: next.Closed, Earliest: next.EarliestOffset()}, nil
}

// trimPosition returns the position of an offset to which a stream can be trimmed.
func (d *decision) trimPosition(s *State, to Offset) (uint64, *Rejection) {
	if s.IsCompacted() {
		return 0, malformed("a stream with Stream-Compact", "cannot be trimmed", "append delete messages instead")
	}
	pos, at := s.Locate(to)
	switch at {
	case InStream:
	case OlderIncarnation:
		return 0, &Rejection{Code: Gone,
			Detail: "the offset does not belong to this stream; use a Stream-Next-Offset of this stream"}
	case BeyondTail, NewerIncarnation:
		return 0, &Rejection{Code: InvalidOffset,
			Detail: "the offset is beyond the tail of the stream, which HEAD returns"}
	default:
		return 0, &Rejection{Code: InvalidOffset}
	}
	if pos > s.Earliest && pos < s.End && !d.view.IsAppendEnd(s.StoredOffsetAt(pos).Incarnation, pos) {
		return 0, &Rejection{Code: InvalidOffset}
	}
	return pos, nil
}

// applyRetention moves the earliest position as far as the retention requires, and schedules the
// next trim.
func (d *decision) applyRetention(s *State) {
	r := s.Retention
	if r.Bytes > 0 && s.RetainedBytes() > r.Bytes {
		s.Earliest = max(s.Earliest, d.appendContaining(s, s.End-r.Bytes).Start)
	}
	s.TrimAt = 0
	if r.Age == 0 {
		return
	}
	s.Earliest = d.firstUnexpired(s)
	if s.Earliest < s.End {
		s.TrimAt = d.ageTrimTime(s, d.appendContaining(s, s.Earliest).At)
	}
}

// expiredStepsMax is the number of appends that firstUnexpired visits one by one. A change of this value requires a new
// feature level.
const expiredStepsMax = 64

// firstUnexpired is firstAfter for the age limit. The result is usually near the start of the stream, so the search
// walks from there, and then doubles its distance.
func (d *decision) firstUnexpired(s *State) uint64 {
	at := d.now - s.Retention.maxAge()
	if d.view.FeatureLevel() < steadyTrimsFeatureLevel {
		return d.firstAfter(s, at)
	}
	low := s.Earliest
	for step, pos := 1, low; pos < s.End; step++ {
		a := d.appendContaining(s, pos)
		if a.At > at {
			return d.bisect(s, at, low, a.Start)
		}
		low, pos = a.End, a.End
		if step >= expiredStepsMax {
			pos += low - s.Earliest
		}
	}
	return d.bisect(s, at, low, s.End)
}

// FirstAppendAt returns the start of the first retained append that was written at or after a time, or the end of the stream.
// Most streams of a subscription have been idle since then, so it checks the last append first. That holds after a clock repair
// too, because an append is at least as old as each later one.
func FirstAppendAt(v View, s *State, at Time) uint64 {
	d := decision{view: v}
	if v.FeatureLevel() >= ShortStepsFeatureLevel && s.Earliest < s.End && d.appendContaining(s, s.End-1).At < at {
		return s.End
	}
	return d.firstAfter(s, at-1)
}

// firstAfter returns the start of the first append that was written after at. It uses a binary
// search. If the times decrease because of a clock repair, the result can be too low, but not too high.
func (d *decision) firstAfter(s *State, at Time) uint64 {
	low, high := s.Earliest, s.End
	if low < high { // usually, the first append is new enough
		first := d.appendContaining(s, low)
		if first.At > at {
			return low
		}
		low = first.End
	}
	return d.bisect(s, at, low, high)
}

// bisect is firstAfter for a result that is known to be from low to high.
func (d *decision) bisect(s *State, at Time, low, high uint64) uint64 {
	for low < high {
		middle := d.appendContaining(s, low+(high-low)/2)
		if middle.At <= at {
			low = middle.End
		} else {
			high = middle.Start
		}
	}
	return low
}

// appendContaining returns the append that contains the byte after pos.
func (d *decision) appendContaining(s *State, pos uint64) AppendBounds {
	incarnation, _ := s.IncarnationAt(pos)
	bounds, ok := d.view.AppendContaining(incarnation, pos)
	if !ok {
		panic(fmt.Sprintf("stream: no append of incarnation %d at %d, although this data is retained",
			incarnation, pos))
	}
	return bounds
}

// free removes the stream's own data before the earliest position, except data that forks inherit.
// Inherited data belongs to the source.
func (d *decision) free(s *State) {
	from := s.Unfreed().From
	if s.Earliest <= from {
		return
	}
	to := d.view.FreeableEnd(s.Incarnation, s.Earliest)
	if to <= from {
		return
	}
	d.freeUnpinned(s, Range{from, to})
	s.FreedTo = to
}
