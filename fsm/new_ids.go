package fsm

import (
	"hash/maphash"

	"github.com/greatroar/blobloom"

	"mainstem/stream"
)

const (
	// filteredIDsPerStream gives the filter 8 bytes for each stream that fits into the writer's cache.
	filteredIDsPerStream = 4
	filterBitsPerID      = 16
	filterHashes         = 4
)

// newStreamIDs is a Bloom filter of all message IDs of the streams that were created recently. Almost every ID is new,
// and proving that in the database takes a lookup in each memtable and L0 sublevel.
//
// Incarnations only increase, so the filter is complete for every incarnation above the last one that existed when it
// was emptied. It says nothing about older streams, whose IDs of up to seven days would not fit. When it is full, it
// starts again.
type newStreamIDs struct {
	filter          *blobloom.Filter
	seed            maphash.Seed
	above           uint64
	count, capacity int
}

func filterNewIDs(capacity int, lastAllocated uint64) newStreamIDs {
	filter := blobloom.New(uint64(capacity)*filterBitsPerID, filterHashes)
	return newStreamIDs{filter: filter, seed: maphash.MakeSeed(), above: lastAllocated, capacity: capacity}
}

// lacks reports whether the filter proves that an ID was never stored.
func (f *newStreamIDs) lacks(key stream.IDKey) bool {
	return key.Incarnation > f.above && !f.filter.Has(maphash.Comparable(f.seed, key))
}

// add must be called for each stored ID. lastAllocated is at least its incarnation.
func (f *newStreamIDs) add(key stream.IDKey, lastAllocated uint64) {
	if key.Incarnation <= f.above {
		return
	}
	f.filter.Add(maphash.Comparable(f.seed, key))
	if f.count++; f.count >= f.capacity {
		f.filter.Clear()
		f.above, f.count = lastAllocated, 0
	}
}
