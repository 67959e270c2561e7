package body

import (
	"slices"
	"sync"

	"mainstem/httpapi/admit"
)

// A body arrives in blocks. Each has the size of all earlier ones, within these bounds.
const (
	blockBytesMin = 16 << 10
	blockBytesMax = admit.BlockBytes
)

// bufferSizes are the sizes of the buffers that are kept for reuse.
var bufferSizes = [...]int64{2 << 10, blockBytesMin, 32 << 10, 64 << 10, blockBytesMax, 1 << 20}

// buffer holds one body or one block at a time.
type buffer struct {
	b        []byte
	previous *buffer // the full block before this one
}

// buffers has one pool for each of bufferSizes.
type buffers [len(bufferSizes)]sync.Pool

// get returns a buffer for at least n bytes.
func (p *buffers) get(n int64) *buffer {
	for i, size := range bufferSizes {
		if n > size {
			continue
		}
		if b, ok := p[i].Get().(*buffer); ok {
			return b
		}
		return &buffer{b: make([]byte, size)}
	}
	return &buffer{b: make([]byte, n)}
}

// put makes a buffer and those before it available again. b may be nil.
func (p *buffers) put(b *buffer) {
	for b != nil {
		previous := b.previous
		b.previous = nil
		if i := slices.Index(bufferSizes[:], int64(len(b.b))); i >= 0 {
			p[i].Put(b)
		}
		b = previous
	}
}
