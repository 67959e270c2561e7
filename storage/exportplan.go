package storage

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// An incremental export reports the range of records for each incarnation. To read it from the records would load a
// block of data for each. The states and the notes have it too, unless the start of the stream was removed.

const (
	// plannedRangesMax bounds the memory of a plan to 24 MiB. More streams need further passes over the states.
	plannedRangesMax = 1 << 20
	// unknownLast is RecordRange.Last if only the records have the range.
	unknownLast = math.MaxUint64
)

// newRecords exports the records after an earlier export, and all ranges. It reads no record of an unchanged stream.
func (x *exporter) newRecords(ctx context.Context, rangesMax int) error {
	for from, isLast := uint64(0), false; !isLast; {
		p := exportPlan{from: from, to: math.MaxUint64, rangesMax: rangesMax}
		if err := p.fill(ctx, x.view); err != nil {
			return err
		}
		for _, r := range p.ranges {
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

// exportPlan lists the incarnations between from and to, including both, that can have records.
type exportPlan struct {
	from, to  uint64
	rangesMax int
	ranges    []RecordRange
}

// fill reads all states, and sorts the plan. It lowers p.to if the ranges do not fit.
func (p *exportPlan) fill(ctx context.Context, v *View) error {
	p.ranges = make([]RecordRange, 0, min(v.reached.Usage.Count, uint64(p.rangesMax)))
	defer p.sort()
	return iterate(v.snap, []byte{prefixStream}, []byte{prefixStream + 1}, func(it *pebble.Iterator) (err error) {
		tails := v.instance.newTailReader(it, v.reached)
		defer func() { err = errors.Join(err, tails.close()) }()
		return eachStoredState(it, func(name stream.Name, s *stream.State) (bool, error) {
			if s.Incarnation < p.from || s.Incarnation > p.to {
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

func (p *exportPlan) add(r RecordRange) {
	if len(p.ranges) == p.rangesMax {
		p.sort()
		p.ranges = p.ranges[:p.rangesMax/4*3]
		p.to = p.ranges[len(p.ranges)-1].Incarnation
	}
	if r.Incarnation <= p.to {
		p.ranges = append(p.ranges, r)
	}
}

func (p *exportPlan) sort() {
	slices.SortFunc(p.ranges, func(a, b RecordRange) int { return cmp.Compare(a.Incarnation, b.Incarnation) })
}
