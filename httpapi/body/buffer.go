package body

import "sync"

const (
	// firstBufferMax is the size of the first buffer, which is allocated before any data has
	// arrived.
	firstBufferMax = 16 << 10
	// secondBufferMax is the largest buffer after the first one is full, if the length is known.
	// Each step is a copy. All other buffers have twice the size of the previous one.
	secondBufferMax = 1 << 20
)

// bufferSizes are the sizes of the buffers that are kept for reuse.
var bufferSizes = [...]int64{2 << 10, firstBufferMax, 128 << 10, secondBufferMax}

// buffer holds one body at a time.
type buffer struct{ b []byte }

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
		return &buffer{make([]byte, size)}
	}
	return &buffer{make([]byte, n)}
}

// put makes a buffer available again. b may be nil.
func (p *buffers) put(b *buffer) {
	if b == nil {
		return
	}
	for i, size := range bufferSizes {
		if int64(len(b.b)) == size {
			p[i].Put(b)
		}
	}
}
