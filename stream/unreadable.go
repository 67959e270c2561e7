package stream

// clearingFeatureLevel added the removal of all data that no reader can reach: trimmed appends that share a record with
// a retained one, and the data of a soft-deleted stream that no fork inherits.
const clearingFeatureLevel = 7

// ClearedRange is data that nothing reads any more, in a record that remains. Storage overwrites it with zeros.
type ClearedRange struct {
	Record Offset // the incarnation and the start of the record
	Range         // can exceed the record
}

// Unreadable returns the parts of r with own data of s that neither s nor a fork can read. It is empty for a compacted
// stream, whose rows have their own rules.
func (s *State) Unreadable(r Range) []Range {
	if s.IsCompacted() {
		return nil
	}
	return s.unpinned(Range{max(r.From, s.OwnStart, s.RetainedForForks.To), min(r.To, s.Earliest)})
}

// keepOnlyInherited removes the data of a soft-deleted stream that no fork inherits.
func (d *decision) keepOnlyInherited(s *State) {
	if s.SoftDeleted && !s.IsCompacted() && s.Earliest < s.End && d.view.FeatureLevel() >= clearingFeatureLevel {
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
	if d.view.FeatureLevel() < clearingFeatureLevel {
		return
	}
	for _, gap := range s.Unreadable(r) {
		for _, edge := range [...]uint64{gap.From, gap.To} {
			if start := d.view.FreeableEnd(s.Incarnation, edge); start < edge {
				d.change.Cleared = append(d.change.Cleared, ClearedRange{Offset{Incarnation: s.Incarnation, Pos: start}, gap})
			}
		}
	}
}
