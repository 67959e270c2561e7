package storage

import (
	"bytes"
	"context"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// A new table overlaps at most cellBytes of the tables in the two upper levels, or one cell that has grown
	// beyond this. Cells are larger if there would be more than cellsMax, because a flush creates a file for each.
	cellBytes = tableBytesBase
	cellsMax  = 256
	// settledBytesMin is the size from which Settle moves a table. Smaller ones wait for a compaction, which joins them.
	settledBytesMin = 1 << 20
)

// keyRange contains the keys from its first key to before its second key.
type keyRange struct{ from, to []byte }

// keyAfter returns the first key after key, in new memory.
func keyAfter(key []byte) []byte { return append(slices.Clip(key), 0) }

// tableRange is the range and the size of a table, or of several tables that overlap.
type tableRange struct {
	keyRange
	bytes      int64
	tinyTables int64 // see tinyTableBytes
}

// layout has sorted, disjoint ranges for each level. The first one joins L0 with the level below it, because a
// compaction from L0 takes all tables of both that overlap, directly or through other tables.
type layout [][]tableRange

func newLayout(levels [][]pebble.SSTableInfo) layout {
	l, hasBase := layout{nil}, false
	for level, tables := range levels {
		if hasBase {
			l = append(l, nil)
		}
		hasBase = hasBase || level > 0 && len(tables) > 0
		for _, t := range tables {
			r := tableRange{keyRange: keyRange{t.Smallest.UserKey, t.Largest.UserKey}, bytes: int64(t.Size)}
			if t.Size < tinyTableBytes {
				r.tinyTables = 1
			}
			if !t.Largest.IsExclusiveSentinel() {
				r.to = keyAfter(r.to)
			}
			l[len(l)-1] = append(l[len(l)-1], r)
		}
	}
	slices.SortFunc(l[0], func(a, b tableRange) int { return bytes.Compare(a.from, b.from) })
	var joined []tableRange
	for _, r := range l[0] {
		if last := len(joined) - 1; last >= 0 && bytes.Compare(r.from, joined[last].to) < 0 {
			j := joined[last]
			joined[last] = tableRange{j.union(r.keyRange), j.bytes + r.bytes, j.tinyTables + r.tinyTables}
		} else {
			joined = append(joined, r)
		}
	}
	l[0] = joined
	return l
}

func (r keyRange) union(other keyRange) keyRange {
	if bytes.Compare(other.from, r.from) < 0 {
		r.from = other.from
	}
	if bytes.Compare(other.to, r.to) > 0 {
		r.to = other.to
	}
	return r
}

// cost returns the size of the tables that a compaction of r replaces.
func (l layout) cost(r keyRange) (n int64) {
	for _, level := range l {
		for _, t := range overlapping(level, r) {
			n += t.bytes
		}
	}
	return n
}

// aligned extends r to the bounds of the tables in the last level. A compaction of r rewrites these tables anyway, and
// cuts within them would split them for ever. r stays as it is if the levels above would add more than a cell.
func (l layout) aligned(r keyRange) keyRange {
	tables := overlapping(l[len(l)-1], r)
	if len(tables) == 0 {
		return r
	}
	wide := r.union(tables[0].keyRange).union(tables[len(tables)-1].keyRange)
	if l.cost(wide) > l.cost(r)+cellBytes {
		return r
	}
	return wide
}

func overlapping(level []tableRange, r keyRange) []tableRange {
	level = level[sort.Search(len(level), func(i int) bool { return bytes.Compare(level[i].to, r.from) > 0 }):]
	return level[:sort.Search(len(level), func(i int) bool { return bytes.Compare(level[i].from, r.to) >= 0 })]
}

// fixedCuts are sorted keys at which each new table ends.
//
//   - The records are apart from all other keys, because each flush would otherwise have a table from its last record to the states.
//   - Queues and the indexes of trims and expiries are mostly tombstones, for which Pebble compacts their cell after each
//     flush. Links, message IDs and states are therefore apart from them.
//   - The fillers are excised.
var fixedCuts = [][]byte{{prefixData}, RecordsEnd(), {prefixTrim}, {prefixTier}, {prefixFiller}}

// cellEnds returns keys that no table of the two upper levels spans.
func (l layout) cellEnds() [][]byte {
	ends, top := slices.Clone(fixedCuts), l[0]
	var total, size int64
	for _, r := range top {
		total += r.bytes
	}
	for i, r := range top {
		size += r.bytes
		if i+1 < len(top) && size+top[i+1].bytes > max(cellBytes, total/cellsMax) {
			ends, size = append(ends, r.to), 0
		}
	}
	slices.SortFunc(ends, bytes.Compare)
	return ends
}

// Settle moves the tables of records that overlap no other table out of L0. Pebble would leave them there. Each flush of a
// round would then add a file above each of them, until Pebble rewrites them all.
//
// If the memtable overlaps a table, Pebble flushes it and rewrites the cell of the table. Settle therefore needs room for that,
// and ends after a flush, because the other tables may not be alone any more.
func (r Reclaimer) Settle(ctx context.Context, room int64) error {
	in, err := r.engine.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	if !in.cuts.hasFlushed.Swap(false) {
		return nil
	}
	levels, err := in.db.SSTables()
	if err != nil {
		return wrapError("list tables", in.dir, err)
	}
	l := newLayout(levels)
	for _, t := range levels[0] {
		if in.cuts.hasFlushed.Load() {
			return nil
		}
		from, to := t.Smallest.UserKey, keyAfter(t.Largest.UserKey)
		isAlone := l.cost(keyRange{from, to}) == int64(t.Size)
		if isAlone && t.Size >= settledBytesMin && int64(t.Size)+cellBytes <= room && from[0] == prefixData {
			if err := in.db.Compact(ctx, from, to, false); err != nil {
				in.cuts.hasFlushed.Store(true)
				return wrapError("move a table", in.dir, err)
			}
		}
	}
	return nil
}

// tableCuts ends the tables of flushes and compactions at certain keys, so that each compaction stays small. One
// flush with a few bytes for many streams would otherwise join all their tables into one compaction.
type tableCuts struct {
	db         atomic.Pointer[pebble.DB] // nil while it is opened
	isCurrent  atomic.Bool               // cells is of the running or the last flush
	hasFlushed atomic.Bool               // since the last complete Settle

	mu     sync.Mutex // guards the following fields
	cells  [][]byte   // see layout.cellEnds
	slices [][]byte   // sorted bounds of the slices that a Round compacts
}

// install connects the cuts, and those of the busy streams, to the flushes and compactions of a database.
func (c *tableCuts) install(o *pebble.Options, busy *busyStreams) {
	flushBegin, flushEnd := o.EventListener.FlushBegin, o.EventListener.FlushEnd
	o.EventListener.FlushEnd = func(info pebble.FlushInfo) {
		c.hasFlushed.Store(true)
		flushEnd(info)
	}
	o.EventListener.FlushBegin = func(info pebble.FlushInfo) {
		c.isCurrent.Store(false)
		busy.beginFlush()
		flushBegin(info)
	}
	o.Experimental.SpanPolicyFunc = func(first []byte) (pebble.SpanPolicy, []byte, error) {
		return pebble.SpanPolicy{}, c.tableEnd(first, busy.tableEnd(first)), nil
	}
}

// tableEnd returns the first cut after first, at most end. nil means no limit.
func (c *tableCuts) tableEnd(first, end []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if db := c.db.Load(); db != nil && !c.isCurrent.Swap(true) {
		levels, _ := db.SSTables() // Without the list, the tables are only wider.
		c.cells = newLayout(levels).cellEnds()
	}
	for _, cuts := range [...][][]byte{c.cells, c.slices} {
		if i := firstAfter(cuts, first); i < len(cuts) && (end == nil || bytes.Compare(cuts[i], end) < 0) {
			end = cuts[i]
		}
	}
	return end
}

func (c *tableCuts) setSlices(bounds [][]byte) {
	slices.SortFunc(bounds, bytes.Compare)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slices = bounds
}

// firstAfter returns the index of the first of the sorted keys that is greater than key.
func firstAfter(keys [][]byte, key []byte) int {
	return sort.Search(len(keys), func(i int) bool { return bytes.Compare(keys[i], key) > 0 })
}
