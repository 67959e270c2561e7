package httpapi

import (
	"hash/maphash"
	"sync"
	"time"

	"mainstem/stream"
)

const (
	// compressedBodiesBytesMax limits the memory of compressedBodies, unless one body is larger.
	compressedBodiesBytesMax = 16 << 20
	// compressedBodyOverhead is the estimated memory of an entry in addition to its body.
	compressedBodyOverhead = 256
	// compressedBodiesLifetime is long enough for all readers that one append wakes. It is short, so that
	// deleted data leaves the memory without a signal.
	compressedBodiesLifetime = 2 * time.Second
)

// compressedBodies keeps the results of the last compressions, so that the readers of one chunk share the
// work and the memory. The zero value is ready for use.
type compressedBodies struct {
	mu     sync.Mutex                // guards the fields below
	bodies map[compressionKey][]byte // nil for a chunk that compression does not shorten enough
	bytes  int
}

// compressionKey identifies the body of a chunk. The offsets are not sufficient, because compaction changes
// the data between them.
type compressionKey struct {
	coding     coding
	from, next stream.Offset
	isJSON     bool
	hash       uint64
}

var compressionSeed = maphash.MakeSeed()

func compressionKeyOf(k coding, chunk *stream.Chunk) compressionKey {
	var h maphash.Hash
	h.SetSeed(compressionSeed)
	_ = writeAll(&h, chunk.Body...) // A hash returns no error.
	return compressionKey{k, chunk.From, chunk.Next, chunk.ContentType.JSON(), h.Sum64()}
}

func (c *compressedBodies) get(key compressionKey) (body []byte, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	body, found = c.bodies[key]
	return body, found
}

// add keeps a body. If there is no room, it removes all others.
func (c *compressedBodies) add(key compressionKey, body []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bodies == nil {
		c.bodies = map[compressionKey][]byte{}
		time.AfterFunc(compressedBodiesLifetime, c.clear)
	}
	cost := cap(body) + compressedBodyOverhead
	if c.bytes+cost > compressedBodiesBytesMax {
		clear(c.bodies)
		c.bytes = 0
	}
	c.bodies[key] = body
	c.bytes += cost
}

func (c *compressedBodies) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bodies, c.bytes = nil, 0
}
