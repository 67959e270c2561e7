package admit

import (
	"container/heap"
	"errors"
	"math"
	"sync"

	"mainstem/httpapi/problem"
)

// A live reader keeps its place for up to a minute, so no request waits for a place. Instead, a client may take all free places.
// When none is left, a request displaces a live reader of the client that has the most, or is refused if that is its own.

// folderReaderWeight is how much smaller Config.UserRequestsMax is for readers of folders.
const folderReaderWeight = 10

// placeKind is a limit for places.
type placeKind int

const (
	folderReader placeKind = iota
	liveReader
	connection  // of an unfinished request or a live reader; only the listener can tell whether it is full
	userRequest // only for Config.UserRequestsMax; a live reader returns it
	placeKinds
)

// places counts what requests keep for a long time.
type places struct {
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
	p := &places{}
	users := cfg.UserRequestsMax
	p.kinds = [placeKinds]placeSet{
		folderReader: {max: cfg.FolderReadersMax, full: problem.FolderReaders,
			userMax: max(users/folderReaderWeight, min(users, 1)), userFull: problem.UserFolderReaders},
		liveReader:  {max: cfg.LiveReadersMax, full: problem.LiveReaders, userMax: users, userFull: problem.UserReaders},
		connection:  {max: cfg.ConnectionsMax, full: problem.Connections},
		userRequest: {max: math.MaxInt, userMax: users, userFull: problem.UserRequests},
	}
	for kind := range p.kinds {
		p.kinds[kind].holders = map[clientKey]*holder{}
	}
	return p
}

// takeForRequest gives a request the places that it needs from its start.
func (p *Permit) takeForRequest(cost Cost) error {
	p.connection = cost.Connection
	p.ownsConnection = p.connection != nil && p.connection.Claim()
	var needs [placeKinds]bool
	needs[userRequest] = cost.Requests > 0 && p.client.IsUser && p.limits.places.kinds[userRequest].userMax > 0
	if cost.Memory > 0 {
		return p.take(needs, writeExcessMax, nil)
	}
	return p.take(needs, readExcessMax, nil)
}

// LiveReader counts the request as a live reader from now on. The caller releases the result, which can outlive the permit.
func (p *Permit) LiveReader(ofFolder bool) (*Reader, error) {
	r := &Reader{places: p.limits.places, displaced: make(chan struct{})}
	p.releasePlaces()
	switch err := p.take([placeKinds]bool{folderReader: ofFolder, liveReader: true}, liveExcessMax, r); {
	case errors.Is(err, problem.Connections):
		return nil, problem.ReaderConnections
	case err != nil:
		return nil, err
	}
	return r, nil
}

// take takes the needed places, and that of the connection, which may use excessMax steps of the reserve.
func (p *Permit) take(needs [placeKinds]bool, excessMax int, r *Reader) (err error) {
	excess := 0
	if p.connection != nil {
		excess = p.connection.Excess()
	}
	lacksConnection := excess > excessMax
	needs[connection] = p.ownsConnection || lacksConnection
	switch {
	case excess > excessMax+1:
		err = problem.Connections
	case needs != [placeKinds]bool{}:
		err = p.limits.places.take(p, needs, lacksConnection, r)
	}
	if errors.Is(err, problem.Connections) {
		p.connection.CountRefusal()
	}
	return err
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
func (s *places) take(p *Permit, needs [placeKinds]bool, lacksConnection bool, r *Reader) error {
	isFull := func(kind placeKind) bool {
		if kind == connection {
			return lacksConnection
		}
		return s.kinds[kind].taken >= s.kinds[kind].max
	}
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
			if err := s.kinds[kind].check(p, isFull(kind)); err != nil {
				return err
			}
		}
	}
	hasFreedConnection := false
	for kind := range placeKinds {
		if !needs[kind] {
			continue
		}
		set := &s.kinds[kind]
		if isFull(kind) && (kind != connection || !hasFreedConnection) {
			if displaced := set.nextDisplaced(); displaced != nil {
				hasFreedConnection = hasFreedConnection || displaced.holders[connection] != nil
				displaced.release()
				close(displaced.displaced)
				wakes[kind] = displaced.wake
			}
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

// nextDisplaced returns a live reader of the client with the most places. It returns nil if that client has only other
// requests. The newcomer then stays in the reserve of connections.
func (s *placeSet) nextDisplaced() *Reader {
	if len(s.ranking) == 0 || len(s.ranking[0].readers) == 0 {
		return nil
	}
	readers := s.ranking[0].readers
	return readers[len(readers)-1]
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
