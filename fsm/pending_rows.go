package fsm

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"mainstem/storage"
	"mainstem/stream"
)

// pendingRows contains the uncommitted changes of the rows of compacted streams. Its methods FindRow
// and Rows implement stream.View.
type pendingRows struct {
	stored        *storage.Engine
	byIncarnation map[uint64]rowChanges
}

// rowChanges contains the changes of one incarnation. A zero value means removed.
type rowChanges struct {
	rows       map[uint64]*stream.Row // by position
	hiddenFrom map[uint64]uint64      // by position
	index      map[stream.RowID]stream.Range
}

func (p *pendingRows) changeRow(c stream.RowChange) {
	changes, ok := p.byIncarnation[c.Incarnation]
	if !ok {
		changes = rowChanges{map[uint64]*stream.Row{}, map[uint64]uint64{}, map[stream.RowID]stream.Range{}}
		p.byIncarnation[c.Incarnation] = changes
	}
	switch pos := c.Row.Pos; c.Action {
	case stream.AddRow:
		changes.rows[pos], changes.index[c.ID] = &c.Row, c.Row.Range()
	case stream.RemoveRow:
		changes.rows[pos], changes.index[c.ID] = nil, stream.Range{}
	case stream.HideRow:
		changes.hiddenFrom[pos], changes.index[c.ID] = c.Row.HiddenFrom, stream.Range{}
	case stream.RemoveHiddenRow:
		changes.rows[pos], changes.hiddenFrom[pos] = nil, 0
	}
}

func (p *pendingRows) dropRows(incarnation uint64) { delete(p.byIncarnation, incarnation) }

// stageRows moves the changes to a batch.
func (p *pendingRows) stageRows(batch *storage.Batch) {
	for incarnation, changes := range p.byIncarnation {
		for pos, row := range changes.rows {
			batch.SetRow(incarnation, pos, row)
		}
		for pos, from := range changes.hiddenFrom {
			batch.SetRowHidden(incarnation, pos, from)
		}
		for id, at := range changes.index {
			batch.IndexRow(incarnation, id, at)
		}
	}
	clear(p.byIncarnation)
}

func (p *pendingRows) FindRow(incarnation uint64, id stream.RowID) (stream.Range, bool) {
	if at, changed := p.byIncarnation[incarnation].index[id]; changed {
		return at, at != stream.Range{}
	}
	at, ok, err := p.stored.FindRow(incarnation, id)
	must(err)
	return at, ok
}

// Rows relies on the fact that new rows follow all stored rows.
func (p *pendingRows) Rows(incarnation, from uint64) iter.Seq[stream.Row] {
	changes := p.byIncarnation[incarnation]
	return func(yield func(stream.Row) bool) {
		more := true
		visit := func(row stream.Row) bool {
			if added, changed := changes.rows[row.Pos]; !changed || added != nil {
				row.HiddenFrom = cmp.Or(changes.hiddenFrom[row.Pos], row.HiddenFrom)
				more = yield(row)
			}
			return more
		}
		must(p.stored.Rows(incarnation, from, visit))
		for _, pos := range slices.Sorted(maps.Keys(changes.rows)) {
			if added := changes.rows[pos]; more && pos >= from && added != nil {
				visit(*added)
			}
		}
	}
}
