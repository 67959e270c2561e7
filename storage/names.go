package storage

import (
	"bytes"
	"hash/maphash"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/greatroar/blobloom"

	"mainstem/stream"
)

const (
	// cacheBytesPerName gives the filter room for a million names with the default size of the block cache.
	cacheBytesPerName = 64
	filterBitsPerName = 16
	filterHashes      = 4
	// nameScanKeys is the number of keys that one commit scans for a new filter.
	nameScanKeys = 2048
	// firstScanShare delays the first scan until one in so many of the names that fit have been written. A node that
	// rarely creates streams thus never builds a filter.
	firstScanShare = 1024
)

var nameSeed = maphash.MakeSeed()

// nameFilter is a Bloom filter of every name that has a state or a link. It answers the lookups for a stream that is being
// created, which would otherwise visit each memtable and L0 sublevel, on every replica.
//
// Deleted names cannot leave a Bloom filter, so a new one replaces it after many creations. Commits build it: each adds its
// own names, and scans a few more of the stored ones. Lookups use a filter only after its scan has ended.
type nameFilter struct {
	complete atomic.Pointer[blobloom.SyncFilter] // nil if there is none

	// instance.committing guards the rest.
	building *blobloom.SyncFilter
	next     []byte // the key at which the scan continues
	scanned  int
	added    int // names since the last scan began
	hasBegun bool
}

func hashName(name stream.Name) uint64 { return maphash.String(nameSeed, string(name)) }

// lacks reports whether the filter proves that a name has neither a state nor a link.
func (f *nameFilter) lacks(name stream.Name) bool {
	complete := f.complete.Load()
	return complete != nil && !complete.Has(hashName(name))
}

// add must be called before the commit that writes the names. capacity is the number of names that a filter holds.
func (f *nameFilter) add(db *pebble.DB, hashes []uint64, capacity int) {
	complete := f.complete.Load()
	for _, h := range hashes {
		if complete == nil || !complete.Has(h) {
			f.added++
		}
		if complete != nil {
			complete.Add(h)
		}
	}
	if f.building == nil && (f.added > capacity/2 || !f.hasBegun && f.added > capacity/firstScanShare) {
		f.building, f.next = blobloom.NewSync(uint64(capacity)*filterBitsPerName, filterHashes), []byte{prefixLink}
		f.scanned, f.added, f.hasBegun = 0, 0, true
	}
	if f.building == nil {
		return
	}
	for _, h := range hashes {
		f.building.Add(h)
	}
	// The database works without a filter. Pebble reports damage itself, and too many names would make the filter useless.
	if isDone, err := f.scan(db); err != nil || f.scanned > 4*capacity {
		f.complete.Store(nil)
		f.building = nil
	} else if isDone {
		f.complete.Store(f.building)
		f.building = nil
	}
}

// scan adds the names of the next links, and after the last link, those of the next states.
func (f *nameFilter) scan(db *pebble.DB) (isDone bool, err error) {
	prefix, from, keys := f.next[0], f.next, 0
	f.next = nil
	err = iterate(db, from, []byte{prefix + 1}, func(it *pebble.Iterator) error {
		for ok := it.First(); ok; ok = it.Next() {
			if keys++; keys > nameScanKeys {
				f.next = bytes.Clone(it.Key())
				break
			}
			name := it.Key()[1:]
			if prefix == prefixLink {
				name, _, _ = bytes.Cut(name, []byte{0})
			}
			f.building.Add(maphash.Bytes(nameSeed, name))
		}
		return it.Error()
	})
	if f.scanned += keys; f.next == nil && prefix == prefixLink {
		f.next = []byte{prefixStream}
	}
	return f.next == nil, err
}

// isUnusedName reports whether a name is known to have neither a state nor a link.
func (e *Engine) isUnusedName(name stream.Name) bool {
	e.awaitWrites()
	in := e.current.Load()
	return in != nil && in.names.lacks(name)
}
