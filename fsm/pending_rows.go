package fsm

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"mainstem/storage"
	"mainstem/stream"
)

// pendingRows contains the uncommitted changes of the rows of compacted streams. Its methods Row and
// Rows implement stream.View.
type pendingRows struct {
	stored        *storage.Engine
	byIncarnation map[uint64]rowChanges
}

// rowChanges contains the changes of one incarnation. nil means removed.
type rowChanges struct {
	byPos map[uint64]*stream.Row
	byID  map[stream.RowID]*stream.Row
}

func (p *pendingRows) changeRow(c stream.RowChange) {
	changes, ok := p.byIncarnation[c.Incarnation]
	if !ok {
		changes = rowChanges{map[uint64]*stream.Row{}, map[stream.RowID]*stream.Row{}}
		p.byIncarnation[c.Incarnation] = changes
	}
	row := &c.Row
	if c.Removed {
		row = nil
	}
	changes.byPos[c.Row.Pos] = row
	if c.Row.HiddenFrom != 0 { // A hidden row is stored, but not indexed.
		row = nil
	}
	if c.ID != nil {
		changes.byID[*c.ID] = row
	}
}

func (p *pendingRows) dropRows(incarnation uint64) { delete(p.byIncarnation, incarnation) }

// stageRows moves the changes to a batch.
func (p *pendingRows) stageRows(batch *storage.Batch) {
	for incarnation, changes := range p.byIncarnation {
		for pos, row := range changes.byPos {
			batch.SetRow(incarnation, pos, row)
		}
		for id, row := range changes.byID {
			batch.IndexRow(incarnation, id, row)
		}
	}
	clear(p.byIncarnation)
}

func (p *pendingRows) Row(incarnation uint64, id stream.RowID) (stream.Row, bool) {
	switch row, changed := p.byIncarnation[incarnation].byID[id]; {
	case row != nil:
		return *row, true
	case changed:
		return stream.Row{}, false
	}
	row, ok, err := p.stored.Row(incarnation, id)
	if err != nil {
		panic(fmt.Sprintf("fsm: %v", err))
	}
	return row, ok
}

// Rows relies on the fact that new rows follow all stored rows.
func (p *pendingRows) Rows(incarnation, from uint64) iter.Seq[stream.Row] {
	changes := p.byIncarnation[incarnation].byPos
	return func(yield func(stream.Row) bool) {
		next, more := from, true
		err := p.stored.Rows(incarnation, from, func(stored stream.Row) bool {
			row, changed := changes[stored.Pos]
			if !changed {
				row = &stored
			}
			next, more = stored.Pos+1, row == nil || yield(*row)
			return more
		})
		if err != nil {
			panic(fmt.Sprintf("fsm: %v", err))
		}
		for _, pos := range slices.Sorted(maps.Keys(changes)) {
			if row := changes[pos]; more && pos >= next && row != nil {
				more = yield(*row)
			}
		}
	}
}
