package admit

import (
	"container/heap"
	"math"
	"sync"

	"mainstem/httpapi/problem"
)

// A live reader keeps its place for up to a minute, so no request waits for a place. Instead, a client may take all free places.
// When none is left, a request displaces a live reader of the client that has the most, or is refused if that is its own.

const (
	// spareFraction of the connections stays free, because a newcomer must connect before the node knows its client. Live readers
	// leave as many again, so that their client can still write.
	spareFraction = 64
	// folderReaderWeight is how much smaller Config.UserRequestsMax is for readers of folders.
	folderReaderWeight = 10
)

// placeKind is a limit for places.
type placeKind int

const (
	folderReader placeKind = iota
	liveReader
	connection  // of an unfinished request or a live reader
	userRequest // only for Config.UserRequestsMax; a live reader returns it
	placeKinds
)

// places counts what requests keep for a long time.
type places struct {
	spareConnections int

	mu    sync.Mutex // guards the content of kinds, and the fields of each Reader that say so
	kinds [placeKinds]placeSet
}

// placeSet has the places of one kind.
type placeSet struct {
	max, userMax   int // userMax is 0 unless the operator limits signed-in users
	full, userFull error

	taken   int
	holders map[clientKey]*holder
	spare   *holder // see pool.spare
	ranking holderRanking
}

// holder is a client with places of one kind.
type holder struct {
	key     clientKey
	count   int
	readers []*Reader // those of its places that can be displaced
	index   int       // in placeSet.ranking
}

// Reader is the place of a long-poll, an SSE connection or a part of a shared read.
type Reader struct {
	places    *places
	displaced chan struct{}

	// guarded by places.mu
	holders [userRequest]*holder // nil for a kind that it does not have
	indexes [userRequest]int32   // in holder.readers
	wake    func()
}

func newPlaces(cfg Config) *places {
	p := &places{spareConnections: cfg.ConnectionsMax / spareFraction}
	users := cfg.UserRequestsMax
	p.kinds = [placeKinds]placeSet{
		folderReader: {max: cfg.FolderReadersMax, full: problem.FolderReaders,
			userMax: max(users/folderReaderWeight, min(users, 1)), userFull: problem.UserFolderReaders},
		liveReader:  {max: cfg.LiveReadersMax, full: problem.LiveReaders, userMax: users, userFull: problem.UserReaders},
		connection:  {max: cfg.ConnectionsMax - p.spareConnections, full: problem.Connections},
		userRequest: {max: math.MaxInt, userMax: users, userFull: problem.UserRequests},
	}
	for kind := range p.kinds {
		p.kinds[kind].holders = map[clientKey]*holder{}
	}
	return p
}

// takeForRequest gives a request the places that it needs from its start.
func (p *Permit) takeForRequest(cost Cost) error {
	places := p.limits.places
	var needs [placeKinds]bool
	needs[connection] = cost.HasConnection && places.kinds[connection].max > 0
	needs[userRequest] = cost.Requests > 0 && p.client.IsUser && places.kinds[userRequest].userMax > 0
	if needs == [placeKinds]bool{} {
		return nil
	}
	p.hasConnection = needs[connection]
	return places.take(p, needs, nil)
}

// LiveReader counts the request as a live reader from now on. The caller releases the result, which can outlive the permit.
func (p *Permit) LiveReader(ofFolder bool) (*Reader, error) {
	r := &Reader{places: p.limits.places, displaced: make(chan struct{})}
	p.releasePlaces()
	if err := r.places.take(p, [placeKinds]bool{folderReader: ofFolder, liveReader: true, connection: p.hasConnection}, r); err != nil {
		return nil, err
	}
	return r, nil
}

func (p *Permit) releasePlaces() {
	if p.holders == [placeKinds]*holder{} {
		return
	}
	places := p.limits.places
	places.mu.Lock()
	defer places.mu.Unlock()
	for kind, h := range p.holders {
		if h != nil {
			places.kinds[kind].remove(h)
		}
	}
	clear(p.holders[:])
}

// take gives one place of each needed kind to a reader, or to the permit if r is nil. After an error, nothing has changed.
func (s *places) take(p *Permit, needs [placeKinds]bool, r *Reader) error {
	var wakes [placeKinds]func()
	defer func() { // without the lock
		for _, wake := range wakes {
			if wake != nil {
				wake()
			}
		}
	}()
	s.mu.Lock()
	defer s.mu.Unlock()
	for kind := range placeKinds {
		if needs[kind] {
			if err := s.kinds[kind].check(p, s.isFull(kind, r)); err != nil {
				return err
			}
		}
	}
	for kind := range placeKinds {
		if !needs[kind] {
			continue
		}
		set := &s.kinds[kind]
		if s.isFull(kind, r) {
			wakes[kind] = set.displace()
		}
		h := set.add(p.key)
		if r == nil {
			p.holders[kind] = h
			continue
		}
		r.holders[kind], r.indexes[kind] = h, int32(len(h.readers))
		h.readers = append(h.readers, r)
	}
	return nil
}

func (s *places) isFull(kind placeKind, r *Reader) bool {
	set := &s.kinds[kind]
	if kind == connection && r != nil {
		return set.taken >= set.max-s.spareConnections
	}
	return set.taken >= set.max
}

// check returns an error unless the client of p may have one more place.
func (s *placeSet) check(p *Permit, isFull bool) error {
	own := 0
	if h := s.holders[p.key]; h != nil {
		own = h.count
	}
	switch {
	case p.client.IsUser && s.userMax > 0 && own >= s.userMax:
		return s.userFull
	case isFull && (len(s.ranking) == 0 || s.ranking[0].count <= own+1):
		return s.full
	}
	return nil
}

// displace frees the places of one live reader of the client with the most places, and returns the function that wakes it.
// If that client has only other requests, the newcomer uses a spare connection.
func (s *placeSet) displace() (wake func()) {
	readers := s.ranking[0].readers
	if len(readers) == 0 {
		return nil
	}
	r := readers[len(readers)-1]
	r.release()
	close(r.displaced)
	return r.wake
}

func (s *placeSet) add(key clientKey) *holder {
	h := s.holders[key]
	if h == nil {
		if h, s.spare = s.spare, nil; h == nil {
			h = new(holder)
		}
		*h = holder{key: key}
		s.holders[key] = h
		heap.Push(&s.ranking, h)
	}
	s.taken++
	h.count++
	heap.Fix(&s.ranking, h.index)
	return h
}

func (s *placeSet) remove(h *holder) {
	s.taken--
	if h.count--; h.count > 0 {
		heap.Fix(&s.ranking, h.index)
		return
	}
	heap.Remove(&s.ranking, h.index)
	delete(s.holders, h.key)
	s.spare = h
}

func (s *places) inUse(kind placeKind) func() int64 {
	return func() int64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return int64(s.kinds[kind].taken)
	}
}

// Displaced returns a channel that is closed when another client has taken the place. The read must then end.
func (r *Reader) Displaced() <-chan struct{} { return r.displaced }

// OnDisplaced sets a function for a reader that does not wait for Displaced. Another goroutine calls it.
func (r *Reader) OnDisplaced(wake func()) {
	r.places.mu.Lock()
	defer r.places.mu.Unlock()
	r.wake = wake
}

// Release returns the place. Further calls do nothing.
func (r *Reader) Release() {
	r.places.mu.Lock()
	defer r.places.mu.Unlock()
	r.release()
}

func (r *Reader) release() {
	for kind, h := range r.holders {
		if h == nil {
			continue
		}
		last := len(h.readers) - 1
		moved := h.readers[last]
		h.readers[r.indexes[kind]], moved.indexes[kind] = moved, r.indexes[kind]
		h.readers[last], h.readers = nil, h.readers[:last]
		r.places.kinds[kind].remove(h)
	}
	clear(r.holders[:])
}

// holderRanking is a heap. The first holder has the most places.
type holderRanking = indexedHeap[*holder]

func (h *holder) precedes(other *holder) bool { return h.count > other.count }
func (h *holder) setIndex(i int)              { h.index = i }
