package storage

import (
	"cmp"
	"slices"
)

// plannedMax bounds the memory of a plan to 40 MiB. More streams need further passes over the states.
const plannedMax = 1 << 20

// planned is what a plan has about one stream.
type planned interface{ incarnation() uint64 }

func (r RecordRange) incarnation() uint64 { return r.Incarnation }
func (t Tail) incarnation() uint64        { return t.Incarnation }

func byIncarnation[T planned](a, b T) int { return cmp.Compare(a.incarnation(), b.incarnation()) }

// plan brings streams from the order of their names into the order of their records. It has the incarnations between from
// and to, including both.
type plan[T planned] struct {
	from, to uint64
	itemsMax int
	items    []T
}

func (p *plan[T]) covers(incarnation uint64) bool {
	return p.from <= incarnation && incarnation <= p.to
}

// add lowers p.to if the items do not fit.
func (p *plan[T]) add(item T) {
	if len(p.items) == p.itemsMax {
		p.sort()
		p.items = p.items[:p.itemsMax/4*3]
		p.to = p.items[len(p.items)-1].incarnation()
	}
	if p.covers(item.incarnation()) {
		p.items = append(p.items, item)
	}
}

func (p *plan[T]) sort() { slices.SortFunc(p.items, byIncarnation) }
