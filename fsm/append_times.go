package fsm

import "mainstem/stream"

// timeLookupsMax is the number of records that AppendTimes finds by their keys. A range seek costs about as much.
const timeLookupsMax = 8

// AppendTimes visits the appends that contain the next count messages after an offset. The errors are those of Resolve.
func (m *Machine) AppendTimes(name stream.Name, from stream.Offset, count uint64, visit stream.TimeVisitor) error {
	return m.search(name, func(q *search) error {
		pos, err := startPosition(q.State, stream.FromOffset(from))
		if a, ok := q.probes.find(q.State, pos); ok && err == nil && a.Start == pos && count <= a.messages { // see appendAt
			visit(0, a.At)
			return nil
		}
		var before, end uint64
		visitRecord := func(r *stream.Record) bool {
			r.EachAppendCount(func(a stream.AppendBounds, messages uint64) bool {
				if a.Start == pos {
					visit(before, a.At)
					pos, before = a.End, before+messages
				}
				return before < count && pos < end
			})
			return before < count && pos < end
		}
		for lookups := 1; err == nil && before < count && pos < q.End; lookups++ {
			var incarnation uint64
			incarnation, end = q.IncarnationAt(pos)
			start := pos
			r, ok, failed := q.headers.Containing(incarnation, pos)
			err = failed
			if ok && visitRecord(&r) && lookups >= timeLookupsMax {
				err = q.headers.Each(incarnation, pos, visitRecord)
			}
			if err == nil && pos == start {
				err = &missingData{incarnation, pos}
			}
		}
		return err
	})
}
