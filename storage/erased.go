package storage

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// erasures is the set of incarnations whose data was erased although forks inherit it, and of the
// forks whose stream.Copy was erased. In nearly all databases, it is empty, and a check needs only one
// atomic load.
type erasures struct {
	isUsed atomic.Bool
	set    sync.Map // from the incarnation to the end of its erased data
	// dropped lists the incarnations in set whose marker a commit has deleted. The forks in older views still need them.
	// No decision does, because no state or copy refers to them. instance.committing guards it.
	dropped []uint64
}

func (e *erasures) end(incarnation uint64) uint64 {
	if e.isUsed.Load() {
		if end, ok := e.set.Load(incarnation); ok {
			return end.(uint64)
		}
	}
	return 0
}

func (e *erasures) add(incarnation, end uint64) {
	e.set.Store(incarnation, end)
	e.isUsed.Store(true)
}

// forgetDropped removes the first count dropped incarnations. No view may be older than their commits.
func (in *instance) forgetDropped(count int) {
	in.committing.Lock()
	defer in.committing.Unlock()
	for _, incarnation := range in.erased.dropped[:count] {
		in.erased.set.Delete(incarnation)
	}
	in.erased.dropped = slices.Clone(in.erased.dropped[count:])
}

func (e *erasures) each(visit func(incarnation uint64)) {
	for incarnation := range e.set.Range {
		visit(incarnation.(uint64))
	}
}

// copies returns the keys of the erased copies that some of the incarnations have.
func (e *erasures) copies(incarnations []uint64) (ranges []keyRange) {
	for _, incarnation := range incarnations {
		if end := e.end(incarnation); end != stream.AllErased {
			ranges = append(ranges, recordKeys(stream.Span{Incarnation: incarnation, To: end}))
		}
	}
	return ranges
}

// loadErasures adds the markers of a database to a set.
func loadErasures(db *pebble.DB, to *erasures) error {
	return eachWithPrefix(db, []byte{prefixErased}, func(incarnation, value []byte) (bool, error) {
		if len(incarnation) != 8 {
			return false, fmt.Errorf("%w: the key %x of an erased incarnation has the wrong length", ErrCorrupt, incarnation)
		}
		end := uint64(stream.AllErased)
		if len(value) == 8 {
			end = binary.BigEndian.Uint64(value)
		}
		to.add(binary.BigEndian.Uint64(incarnation), end)
		return true, nil
	})
}

// ErasedTo implements stream.View.ErasedTo.
func (e *Engine) ErasedTo(incarnation uint64) uint64 {
	if in := e.current.Load(); in != nil {
		return in.erased.end(incarnation)
	}
	return 0
}

// PutErased marks an incarnation as erased up to end, which can be stream.AllErased. The mark takes
// effect before the commit, because later decisions in the same batch depend on it. Readers may therefore
// be rejected slightly early, which is harmless.
func (b *Batch) PutErased(incarnation, end uint64) {
	var value []byte
	if end != stream.AllErased {
		value = appendNumbers(nil, end)
	}
	b.put(appendIncarnation(b.key[:0], prefixErased, incarnation), value)
	if b.target.erased.end(incarnation) < end { // A repeated erase causes no work.
		b.erased = append(b.erased, incarnation)
	}
	b.target.erased.add(incarnation, end)
	delete(b.unmarked, incarnation) // An erase first drops the incarnation.
}
