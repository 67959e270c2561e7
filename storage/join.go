package storage

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// Pebble only merges tables that overlap. Each Round flushes a few bytes and cuts tables, so it leaves tiny tables side
// by side, which would stay for ever. A Round therefore ends by joining them.

const (
	// A run is worth a compaction if it has runTablesMin tables below tinyTableBytes, and if the compaction replaces at
	// most runBytesPerTable for each of them. The run includes larger neighbours within this limit.
	tinyTableBytes   = 256 << 10
	runTablesMin     = 4
	runBytesPerTable = 512 << 10
	// joinBytes is the cost after which a Round leaves the other runs to the next one.
	joinBytes = cellBytes
)

// run is a slice with adjacent tables of one level. Its parts are the first and the last of them.
type run struct {
	slice
	tinyTables int64
}

// join compacts the runs that fit into room. No erase depends on it, so a full disk is no error.
func (r *Round) join(ctx context.Context, in *instance, room int64) error {
	levels, err := in.db.SSTables()
	if err != nil {
		return err
	}
	runs := newLayout(levels).runs()
	slices.SortFunc(runs, func(a, b run) int { return cmp.Compare(a.bytes/a.tinyTables, b.bytes/b.tinyTables) })
	var taken []slice
	var cost int64
	for _, next := range runs {
		if cost < joinBytes && cost+next.bytes <= room && len(taken) < stepSlicesMax {
			taken, cost = append(taken, next.slice), cost+next.bytes
		}
	}
	r.Cost += cost
	if err := r.compact(ctx, in, taken); !errors.Is(err, errNoSpace) {
		return err
	}
	return nil
}

// runs returns the runs of all levels that are worth a compaction.
func (l layout) runs() (runs []run) {
	for _, level := range l {
		for len(level) > 0 {
			r, length := l.longestRun(level)
			if length > 0 {
				runs = append(runs, r)
			}
			level = level[max(length, 1):]
		}
	}
	return runs
}

// longestRun returns the longest run at the start of tables that is worth a compaction, and its length, which can be 0.
func (l layout) longestRun(tables []tableRange) (longest run, length int) {
	first, tiny := tables[0], int64(0)
	costMax := l.cost(l.aligned(first.keyRange)) + cellBytes
	for i, last := range tables {
		keys := l.aligned(first.union(last.keyRange))
		cost := l.cost(keys)
		if cost > costMax || firstAfter(fixedCuts, first.from) != firstAfter(fixedCuts, last.from) {
			break
		}
		tiny += last.tinyTables
		if tiny >= runTablesMin && cost <= tiny*runBytesPerTable {
			longest, length = run{slice{keys, cost, []keyRange{first.keyRange, last.keyRange}}, tiny}, i+1
		}
	}
	return longest, length
}
