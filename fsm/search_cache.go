package fsm

import (
	"cmp"
	"slices"
	"sort"
	"sync"

	"mainstem/internal/lru"
	"mainstem/stream"
)

const (
	probeCacheBytes = 1 << 20
	probeBytes      = 40
	probesMax       = 256 // of one stream
	// probedBytesMin is the length from which a stream is cached. A shorter one is in a few blocks of the database.
	probedBytesMin = 64 << 10
)

// probeCache keeps the appends at which searches have ended, so that the next search begins with a narrow range. The
// place, the numbers and the time of an append never change. The cache has no data of appends.
type probeCache struct {
	mu      sync.Mutex                            // guards the elements of the lists
	streams lru.Cache[probeKey, []numberedAppend] // in the order of the stream
}

type probeKey struct {
	incarnation uint64
	tail        uint64 // the incarnation in the offset of the tail, which changes if positions are used again
	isNumbered  bool
}

func probeKeyOf(s *stream.State) probeKey {
	return probeKey{s.Incarnation, s.Tail().Incarnation, s.NextIndex.IsSet()}
}

// visitAround calls visit with the last known append that is not reached, and with the first one that is.
func (c *probeCache) visitAround(s *stream.State, isReached, visit func(numberedAppend) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	known, _ := c.streams.Get(probeKeyOf(s))
	i := sort.Search(len(known), func(i int) bool { return isReached(known[i]) })
	for _, a := range known[max(i-1, 0):min(i+1, len(known))] {
		visit(a)
	}
}

// find returns the known append that contains the byte after pos.
func (c *probeCache) find(s *stream.State, pos uint64) (found numberedAppend, ok bool) {
	c.visitAround(s, func(a numberedAppend) bool { return a.End > pos }, func(a numberedAppend) bool {
		found, ok = a, a.Start <= pos && pos < a.End
		return true
	})
	return found, ok
}

// add keeps an append of a long stream. If the stream has no room, it forgets each second append.
func (c *probeCache) add(s *stream.State, a numberedAppend) {
	if s.End-s.Earliest < probedBytesMin {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	key := probeKeyOf(s)
	known, _ := c.streams.Get(key)
	if len(known) == probesMax {
		for i := range probesMax / 2 {
			known[i] = known[2*i+1]
		}
		known = known[:probesMax/2]
	}
	i, found := slices.BinarySearchFunc(known, a.Start, func(b numberedAppend, pos uint64) int { return cmp.Compare(b.Start, pos) })
	if !found {
		known = slices.Insert(known, i, a)
	}
	c.streams.Add(key, known, lru.EntryBytes+int64(cap(known))*probeBytes)
}

// clear is called when the database was replaced.
func (c *probeCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.streams.Clear()
}
