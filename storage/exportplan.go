package storage

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// An incremental export reports the range of records for each incarnation. To read it from the records would load a
// block of data for each. The states and the notes have it too, unless the start of the stream was removed.

// unknownLast is RecordRange.Last if only the records have the range.
const unknownLast = math.MaxUint64

// newRecords exports the records after an earlier export, and all ranges. It reads no record of an unchanged stream.
func (x *exporter) newRecords(ctx context.Context, rangesMax int) error {
	for from, isLast := uint64(0), false; !isLast; {
		p := plan[RecordRange]{from: from, to: math.MaxUint64, itemsMax: rangesMax}
		if err := planExport(ctx, x.view, &p); err != nil {
			return err
		}
		for _, r := range p.items {
			var err error
			if last, known := x.exported(r.Incarnation); known && last == r.Last {
				err = cmp.Or(x.to.Range(r), context.Cause(ctx))
			} else {
				err = x.pairs(ctx, incarnationKeys(prefixData, r.Incarnation))
			}
			if err != nil {
				return err
			}
		}
		from, isLast = p.to+1, p.to == math.MaxUint64
	}
	return nil
}

// planExport reads all states, and fills p with the incarnations that can have records.
func planExport(ctx context.Context, v *View, p *plan[RecordRange]) error {
	p.items = make([]RecordRange, 0, min(v.reached.Usage.Count, uint64(p.itemsMax)))
	defer p.sort()
	return iterate(v.snap, []byte{prefixStream}, []byte{prefixStream + 1}, func(it *pebble.Iterator) (err error) {
		tails := v.instance.newTailReader(it, v.reached)
		defer func() { err = errors.Join(err, tails.close()) }()
		return eachStoredState(it, func(name stream.Name, s *stream.State) (bool, error) {
			if !p.covers(s.Incarnation) {
				return true, context.Cause(ctx)
			}
			t, isKnown, err := tails.known(name, s.Incarnation)
			switch {
			case !isKnown || s.SoftDeleted || s.Compaction != nil || max(s.Earliest, s.FreedTo) > s.OwnStart:
				p.add(RecordRange{Incarnation: s.Incarnation, Last: unknownLast})
			case t.End > 0:
				p.add(RecordRange{Incarnation: s.Incarnation, First: s.OwnStart, Last: t.Start})
			}
			return true, cmp.Or(err, context.Cause(ctx))
		})
	})
}
