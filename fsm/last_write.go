package fsm

import (
	"fmt"

	"mainstem/storage"
	"mainstem/stream"
)

// LastWrite returns the time of the append that ends at the tail of a stream. It returns 0 if there is no such
// append, or if its data was removed.
func (m *Machine) LastWrite(tail stream.Offset) (at stream.Time, err error) {
	if tail.Pos == 0 {
		return 0, nil
	}
	var parseErr error
	err = m.engine.Records(tail.Incarnation, tail.Pos-1, func(start uint64, value []byte) bool {
		var r stream.Record
		if r, parseErr = stream.ParseRecord(start, value); parseErr == nil {
			r.EachAppend(func(_, end uint64, t stream.Time) bool {
				if end == tail.Pos {
					at = t
				}
				return end < tail.Pos
			})
		}
		return false
	})
	if parseErr != nil {
		err = fmt.Errorf("%w: record before offset %s: %w", storage.ErrCorrupt, tail, parseErr)
	}
	return at, m.reportCorruption(err)
}
