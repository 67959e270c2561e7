package fsm

import (
	"container/list"
	"hash/maphash"
	"sync"
	"sync/atomic"

	"mainstem/storage"
	"mainstem/stream"
)

const cacheShards = 64

// streamCache contains what readers see: committed states of streams, and the newest data of
// watched streams. Other states are read from the database.
//
// The writer takes the states that it lacks from here too, so a cached state must never be older than the last
// publication. A shard that is full moves its states to packedStates. Where both have a stream, the shard's state is newer.
type streamCache struct {
	engine  *storage.Engine
	slots   slots // for reads of states and data from the database
	seed    maphash.Seed
	watched atomic.Int64 // number of watched streams; if it is 0, a commit does no extra work
	shards  [cacheShards]cacheShard
	probes  probeCache

	packedBytes int
}

type cacheShard struct {
	mu           sync.RWMutex
	states       map[stream.Name]*stream.State
	packed       *packedStates // shared by all shards
	watched      map[stream.Name]*watchedStream
	recent       list.List // of *watchedStream with blocks; the longest unchanged one is first
	cost         int64     // memory of all blocks
	publications uint64    // number of publications
	statesMax    int       // maximum number of states, in addition to one for each watched stream
	costMax      int64     // maximum of cost
}

// committedStream is a stream after a commit. state is nil if the stream was removed.
type committedStream struct {
	name   stream.Name
	state  *stream.State
	growth growth
}

// publishedStream is what a reader sees of a stream at one moment: its committed state and its
// newest data.
type publishedStream struct {
	state   *stream.State
	blocks  []*block
	changed <-chan struct{}
}

func newStreamCache(engine *storage.Engine, states, packedBytes int, dataBytes int64) *streamCache {
	c := &streamCache{engine: engine, slots: make(slots, readSlotsMax), seed: maphash.MakeSeed(), packedBytes: packedBytes}
	c.probes.streams.BytesMax = probeCacheBytes
	packed := &packedStates{bytesMax: packedBytes}
	for i := range c.shards {
		s := &c.shards[i]
		s.states, s.packed = map[stream.Name]*stream.State{}, packed
		s.watched = map[stream.Name]*watchedStream{}
		s.statesMax, s.costMax = states/cacheShards, dataBytes/cacheShards
	}
	return c
}

func (c *streamCache) shard(name stream.Name) *cacheShard {
	return &c.shards[maphash.String(c.seed, string(name))%cacheShards]
}

// state returns the committed state of a stream, or nil.
func (c *streamCache) state(name stream.Name) (*stream.State, error) {
	v, err := c.lookup(name)
	return v.state, err
}

// lookup returns what a reader sees of a stream now. If the stream is watched, this includes the
// channel that the next change closes. The channel is read under the same lock as the state, and
// before the database is read, so that no change is missed.
func (c *streamCache) lookup(name stream.Name) (v publishedStream, err error) {
	s := c.shard(name)
	s.mu.RLock()
	v, found := s.lookup(name)
	if !found {
		v.state = s.packed.get(name)
	}
	publications := s.publications
	s.mu.RUnlock()
	if v.state == nil {
		v.state, err = c.storedState(name)
	}
	if v.state == nil {
		return v, err
	}
	if !found {
		s.storeLoaded(name, v.state, publications)
	}
	if !found || len(v.state.Inherited) > 0 { // An erase does not update the cached states of forks.
		v.state = v.state.SkipErased(c.engine.ErasedTo)
	}
	return v, nil
}

// cachedState returns the committed state of a stream if it is in memory, and otherwise nil. The caller applies
// State.SkipErased.
func (c *streamCache) cachedState(name stream.Name) *stream.State {
	s := c.shard(name)
	s.mu.RLock()
	defer s.mu.RUnlock()
	if state := s.states[name]; state != nil {
		return state
	}
	return s.packed.get(name)
}

// lookup returns what the cache contains of a stream. found is false if the state must be read from
// the database. The caller holds the lock.
func (s *cacheShard) lookup(name stream.Name) (v publishedStream, found bool) {
	if w := s.watched[name]; w != nil {
		v.blocks, v.changed = w.blocks, w.changed
		if w.unread.Load() != 0 {
			w.unread.Store(0)
		}
	}
	v.state, found = s.states[name]
	return v, found
}

// storeLoaded caches a state, unless the shard has published changes since the caller read its number of publications.
func (s *cacheShard) storeLoaded(name stream.Name, state *stream.State, publications uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.publications == publications { // otherwise the state can be outdated
		s.store(name, state)
	}
}

// storedState reads a state from the database.
func (c *streamCache) storedState(name stream.Name) (*stream.State, error) {
	c.slots.acquire()
	defer c.slots.release()
	return c.engine.Stream(name)
}

// store caches a state, or removes the stream if state is nil. The caller holds the lock.
func (s *cacheShard) store(name stream.Name, state *stream.State) {
	if state == nil {
		delete(s.states, name)
		s.packed.remove(name)
		return
	}
	if s.states[name] = state; len(s.states) > s.statesMax+len(s.watched) {
		s.packed.putAll(s.states)
		clear(s.states)
	}
}
