package client

import "sync"

const suspectStreamsMax = 10_000

// suspects is a batch handler's search for the message that has failed a call. It has a range of messages for each stream,
// by its key prefix. A range outlasts its lease, because a retry delay or the end of a time slice can interrupt the search.
// Another worker starts its own.
type suspects struct {
	mu     sync.Mutex
	ranges map[string]suspectRange
}

type suspectRange struct{ from, end, size uint64 }

// narrow records that a call with count messages has failed, and limits their next calls to size messages.
func (s *suspects) narrow(prefix string, from, count, size uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ranges == nil {
		s.ranges = map[string]suspectRange{}
	}
	delete(s.ranges, prefix)
	for other := range s.ranges {
		if len(s.ranges) < suspectStreamsMax {
			break
		}
		delete(s.ranges, other)
	}
	s.ranges[prefix] = suspectRange{from, from + count, size}
}

// limit limits the size of a call that starts at an index, and forgets a range that the cursor has left.
func (s *suspects) limit(prefix string, index, count uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.ranges[prefix]; r.from <= index && index < r.end {
		return min(count, r.size, r.end-index)
	}
	delete(s.ranges, prefix)
	return count
}
