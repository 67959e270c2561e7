package fsm

import (
	"bytes"
	"slices"

	"mainstem/stream"
)

// One command can ask for thousands of appends, and a record can have megabytes. The methods in this file
// implement stream.View so that a command reads each record once.

// recordEnds has the positions at which the appends of a committed record end, from start on.
type recordEnds struct {
	incarnation, start uint64
	ends               []uint64
}

func (t *transaction) IsAppendEnd(incarnation, pos uint64) bool {
	for r := range t.uncommitted(incarnation) {
		end := r.start
		for _, a := range r.appends {
			if end += a.Len(); r.start < pos && pos <= end {
				return pos == end
			}
		}
	}
	if pos == 0 {
		return false
	}
	_, found := slices.BinarySearch(t.endsAround(incarnation, pos-1), pos)
	return found
}

// findRecordStart returns true if it finds a record that begins at pos. A cursor is usually at such a place, and an exact key
// saves the range seek for the record before it. A command tries this once for each incarnation, which many forks can share.
func (t *transaction) findRecordStart(incarnation, pos uint64) bool {
	for r := range t.uncommitted(incarnation) {
		if r.start == pos {
			return true
		}
	}
	if slices.ContainsFunc(t.knownEnds, func(r recordEnds) bool { return r.incarnation == incarnation }) {
		return false
	}
	isStart, err := t.engine.HasRecord(incarnation, pos)
	if must(err); isStart {
		t.knownEnds = append(t.knownEnds, recordEnds{incarnation, pos - 1, []uint64{pos}})
	}
	return isStart
}

// endsAround returns the ends of the appends in the committed record that contains pos.
func (t *transaction) endsAround(incarnation, pos uint64) (ends []uint64) {
	for _, r := range t.knownEnds {
		if r.incarnation == incarnation && r.start <= pos && pos < r.ends[len(r.ends)-1] {
			return r.ends
		}
	}
	t.readHeader(incarnation, pos, func(r *stream.Record) {
		r.EachAppend(func(_, end uint64, _ stream.Time) bool {
			ends = append(ends, end)
			return true
		})
		t.knownEnds = append(t.knownEnds, recordEnds{incarnation, r.Start, ends})
	})
	return ends
}

// AppendsFrom serves only compacted streams, whose appends are never only packed.
func (t *transaction) AppendsFrom(incarnation, pos uint64) (appends []stream.StoredAppend) {
	for r := range t.uncommitted(incarnation) {
		at := r.start
		for i, a := range r.appends {
			if at == pos {
				appends = slices.Clone(r.appends[i:])
				for j := range appends {
					appends[j].At = t.adjust(appends[j].At)
				}
				return appends
			}
			at += a.Len()
		}
	}
	t.readStored(incarnation, pos, func(r *stream.Record) {
		appends = r.AppendsFrom(pos)
		for i, a := range appends {
			appends[i].Data, appends[i].At = bytes.Clone(a.Data), t.adjust(a.At)
		}
	})
	return appends
}
