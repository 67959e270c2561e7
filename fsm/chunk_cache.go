package fsm

import (
	"bytes"
	"container/list"
	"sync"
	"sync/atomic"

	"mainstem/stream"
)

// chunkCache keeps long chunks in memory that several readers read. The data after an offset never
// changes, so a chunk remains valid when its stream grows. The caller checks before whether the
// stream still exists.
//
// A chunk is stored when it is read for the second time, so that a single reader does not displace
// chunks that others need.
type chunkCache struct {
	max int64 // in bytes; 0 disables the cache

	mu       sync.Mutex // guards the following fields
	entries  map[chunkKey]*list.Element
	order    list.List // of *cachedChunk, least recently read first
	bytes    int64
	readOnce map[chunkKey]struct{} // chunks that were read once recently
	ring     []chunkKey            // the keys of readOnce, as a ring buffer
	oldest   int                   // the oldest element of ring
}

// chunkKey identifies a chunk: its start, and the limit of the read.
type chunkKey struct {
	incarnation, pos uint64
	limit            int
	tail             uint64 // set if the tail ends the chunk, which is then longer after the next append
	isNumbered       bool
}

// chunkKeyOf returns the key of a read. isLong is false if the chunk is too short for the cache.
func chunkKeyOf(s *stream.State, pos uint64, limit int) (key chunkKey, isLong bool) {
	key = chunkKey{incarnation: s.Incarnation, pos: pos, limit: limit, isNumbered: s.NextIndex.IsSet()}
	if s.End-pos <= uint64(limit) {
		key.tail = s.End
	}
	return key, s.End-pos >= pooledBytesMin
}

type cachedChunk struct {
	key  chunkKey
	body [][]byte
	memo stream.Memo // nil unless the chunk is one append that is longer than the limit
	end  uint64
	cost int64

	fromIndex, nextIndex stream.Index
}

const (
	// readOnceMax is the maximum number of chunks in readOnce.
	readOnceMax = 4096
	// cachedChunkOverhead is the estimated memory of a cached chunk in addition to its data.
	cachedChunkOverhead = 256
)

func newChunkCache(max int64) *chunkCache {
	return &chunkCache{
		max:      max,
		entries:  map[chunkKey]*list.Element{},
		readOnce: map[chunkKey]struct{}{},
		ring:     make([]chunkKey, 0, readOnceMax),
	}
}

// get returns a cached chunk, or nil. If readBefore is true, the chunk was read before, and the caller
// should add it.
func (c *chunkCache) get(key chunkKey) (chunk *cachedChunk, readBefore bool) {
	if c.max == 0 {
		return nil, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil {
		c.order.MoveToBack(e)
		return e.Value.(*cachedChunk), true
	}
	if _, readBefore = c.readOnce[key]; readBefore {
		return nil, true
	}
	if len(c.ring) < readOnceMax {
		c.ring = append(c.ring, key)
	} else {
		delete(c.readOnce, c.ring[c.oldest])
		c.ring[c.oldest] = key
		c.oldest = (c.oldest + 1) % readOnceMax
	}
	c.readOnce[key] = struct{}{}
	return nil, false
}

// add adds a chunk if it is long, and removes the least recently read ones if the cache is full. It sets
// the memo of read, so that the readers that have missed the cache at the same time share their events.
func (c *chunkCache) add(key chunkKey, read *stream.Chunk) {
	n := read.Len()
	if n < pooledBytesMin {
		return
	}
	chunk := &cachedChunk{key: key, body: read.Body, end: read.Next.Pos, cost: cachedChunkOverhead + int64(n)}
	chunk.fromIndex, chunk.nextIndex = read.FromIndex, read.NextIndex
	if n > key.limit { // The append has its own buffer. Live readers share its events.
		chunk.memo, chunk.cost = new(atomic.Value), cachedChunkOverhead+costWithMemo(n)
	} else { // The buffer is reused, and can be much larger than its data.
		chunk.body = [][]byte{bytes.Join(read.Body, nil)}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil {
		if cached := e.Value.(*cachedChunk); cached.end == chunk.end {
			read.Memo = cached.memo
		}
		return
	}
	if chunk.cost > c.max {
		return
	}
	read.Memo = chunk.memo
	c.entries[key] = c.order.PushBack(chunk)
	c.bytes += chunk.cost
	for c.bytes > c.max {
		oldest := c.order.Front()
		removed := c.order.Remove(oldest).(*cachedChunk)
		delete(c.entries, removed.key)
		c.bytes -= removed.cost
	}
}

// clear removes all chunks. It is called when the database was replaced or data was erased.
func (c *chunkCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
	clear(c.readOnce)
	c.order.Init()
	c.ring, c.oldest, c.bytes = c.ring[:0], 0, 0
}
