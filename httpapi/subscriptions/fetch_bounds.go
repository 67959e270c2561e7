package subscriptions

import (
	"sync"

	"mainstem/stream"
)

// sentBounds remembers where the data begins and ends that this node has read for each recent lease. Most acknowledgements name
// one of these two places, and would otherwise need a search whenever their stream has grown. The log checks each cursor anyway.
type sentBounds struct {
	mu      sync.Mutex
	byToken [4096]leaseBounds // Tokens are nearly consecutive, and none is used twice.
}

type leaseBounds struct {
	token      uint64
	from, to   stream.Offset
	first, end uint64 // the indexes at from and to
}

func (s *sentBounds) put(b leaseBounds) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byToken[b.token%uint64(len(s.byToken))] = b
}

// find returns the offset before a message of a lease, if it is known.
func (s *sentBounds) find(token, index uint64) (o stream.Offset, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &s.byToken[token%uint64(len(s.byToken))]
	if index == b.first {
		return b.from, b.token == token
	}
	return b.to, b.token == token && index == b.end
}
