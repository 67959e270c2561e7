package fsm

import (
	"bytes"
	"sync/atomic"

	"mainstem/internal/lru"
	"mainstem/stream"
)

// chunkCache keeps long chunks in memory that several readers read. The data after an offset never
// changes, so a chunk remains valid when its stream grows. The caller checks before whether the
// stream still exists.
//
// A chunk is stored when it is read for the second time, so that a single reader does not displace
// chunks that others need.
type chunkCache struct {
	chunks   lru.Cache[chunkKey, *cachedChunk] // without bytes, the cache is disabled
	readOnce lru.Cache[chunkKey, struct{}]     // chunks that were read once recently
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
	return key, s.End-pos >= cachedBytesMin
}

// withoutLimit returns the key of a chunk that is one append, and longer than the limit. Any lower limit gives the same chunk.
func (k chunkKey) withoutLimit() chunkKey {
	k.limit, k.tail = 0, 0
	return k
}

type cachedChunk struct {
	body [][]byte
	memo stream.Memo // nil unless the chunk is one append that is longer than the limit
	end  uint64

	fromIndex, nextIndex stream.Index
}

const (
	// cachedBytesMin is the size from which a chunk is long.
	cachedBytesMin = 64 << 10
	readOnceBytes  = 4096 * lru.EntryBytes
	// cachedChunkOverhead is the estimated memory of a cached chunk in addition to its data.
	cachedChunkOverhead = 256
)

func newChunkCache(max int64) *chunkCache {
	c := &chunkCache{}
	c.chunks.BytesMax, c.readOnce.BytesMax = max, readOnceBytes
	return c
}

// get returns a cached chunk, or nil. If readBefore is true, the chunk was read before, and the caller
// should add it.
func (c *chunkCache) get(key chunkKey) (chunk *cachedChunk, readBefore bool) {
	if c.chunks.BytesMax == 0 {
		return nil, false
	}
	if chunk, ok := c.chunks.Get(key); ok {
		return chunk, true
	}
	if chunk, ok := c.chunks.Get(key.withoutLimit()); ok && len(chunk.body[0]) > key.limit {
		return chunk, true
	}
	_, readBefore = c.readOnce.GetOrAdd(key.withoutLimit(), struct{}{}, lru.EntryBytes)
	return nil, readBefore
}

// add adds a chunk if it is long, and removes the least recently read ones if the cache is full. It sets
// the memo of read, so that the readers that have missed the cache at the same time share their events.
func (c *chunkCache) add(key chunkKey, read *stream.Chunk) {
	n := read.Len()
	if n < cachedBytesMin {
		return
	}
	chunk, cost := &cachedChunk{body: read.Body, end: read.Next.Pos}, int64(n)
	chunk.fromIndex, chunk.nextIndex = read.FromIndex, read.NextIndex
	if n > key.limit { // The append has its own buffer. Live readers share its events.
		key, chunk.memo, cost = key.withoutLimit(), new(atomic.Value), costWithMemo(n)
	} else { // The buffer is reused, and can be much larger than its data.
		chunk.body = [][]byte{bytes.Join(read.Body, nil)}
	}
	cost += cachedChunkOverhead
	if cost > c.chunks.BytesMax {
		return
	}
	if cached, _ := c.chunks.GetOrAdd(key, chunk, cost); cached.end == chunk.end {
		read.Memo = cached.memo
	}
}

// clear removes all chunks. It is called when the database was replaced or data was erased.
func (c *chunkCache) clear() {
	c.chunks.Clear()
	c.readOnce.Clear()
}
