package tier

import (
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"mainstem/stream"
)

const (
	memoryBytesMax   = 64 << 20
	memoryExtentsMax = 1024
)

// memoryCache keeps the last used extents, because SSE reads an extent in many small steps. The data is
// verified and never changes.
type memoryCache struct {
	mu        sync.Mutex // guards the following fields
	extents   *simplelru.LRU[stream.Span, []byte]
	bytesLeft int64
}

func newMemoryCache(bytes int64) *memoryCache {
	c := &memoryCache{bytesLeft: bytes}
	c.extents, _ = simplelru.NewLRU(memoryExtentsMax, func(_ stream.Span, data []byte) { // The size is valid.
		c.bytesLeft += int64(len(data))
	})
	return c
}

func (c *memoryCache) get(s stream.Span) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, _ := c.extents.Get(s)
	return data
}

func (c *memoryCache) add(s stream.Span, data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.extents.Remove(s)
	c.extents.Add(s, data)
	c.bytesLeft -= int64(len(data))
	for c.bytesLeft < 0 && c.extents.Len() > 0 {
		c.extents.RemoveOldest()
	}
}

func (c *memoryCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.extents.Purge()
}
