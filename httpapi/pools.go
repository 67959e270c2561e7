package httpapi

import (
	"sync"
)

// pools keep memory for reuse.
type pools struct {
	contexts sync.Pool // of *requestContext
	events   sync.Pool // of *[]byte; see newHTTPChunk
	bodies   bodyBuffers

	compressors compressors
}

func newPools() *pools {
	return &pools{
		contexts: sync.Pool{New: func() any { return new(requestContext) }},
		events:   sync.Pool{New: newEventBuffer},

		compressors: newCompressors(),
	}
}

// eventBufferMax is the largest buffer that is kept for reuse. It is sufficient for eventBytesMax.
const eventBufferMax = 64 << 10

func newEventBuffer() any {
	b := make([]byte, 0, 1<<10)
	return &b
}

// newEventText returns the text that appendText appends, which has at most n bytes. Call recycle after
// the text was sent.
func (p *pools) newEventText(n int, appendText func([]byte) []byte) eventText {
	buffer := p.events.Get().(*[]byte)
	b := (*buffer)[:0]
	if cap(b) < n {
		b = make([]byte, 0, n)
	}
	b = appendText(b)
	if cap(b) <= eventBufferMax {
		*buffer = b
	}
	return eventText{text: b, buffer: buffer}
}

// recycle makes the buffer of a text available again. A shared text has none.
func (p *pools) recycle(e eventText) {
	if e.buffer != nil {
		p.events.Put(e.buffer)
	}
}

const (
	// firstBufferMax is the size of the first buffer, which is allocated before any data has
	// arrived.
	firstBufferMax = 16 << 10
	// secondBufferMax is the largest buffer after the first one is full. With smaller steps, more
	// requests would be rejected after a large part of the body has arrived. Each further buffer
	// has twice the size.
	secondBufferMax = 1 << 20
)

// bodyBufferSizes are the sizes of the buffers that are kept for reuse.
var bodyBufferSizes = [...]int64{2 << 10, firstBufferMax, 128 << 10, secondBufferMax}

// bodyBuffer is a buffer for one body at a time.
type bodyBuffer struct{ b []byte }

// bodyBuffers has one pool for each of bodyBufferSizes.
type bodyBuffers [len(bodyBufferSizes)]sync.Pool

// get returns a buffer for at least n bytes.
func (p *bodyBuffers) get(n int64) *bodyBuffer {
	for i, size := range bodyBufferSizes {
		if n > size {
			continue
		}
		if b, ok := p[i].Get().(*bodyBuffer); ok {
			return b
		}
		return &bodyBuffer{make([]byte, size)}
	}
	return &bodyBuffer{make([]byte, n)}
}

// put makes a buffer available again. b may be nil.
func (p *bodyBuffers) put(b *bodyBuffer) {
	if b == nil {
		return
	}
	for i, size := range bodyBufferSizes {
		if int64(len(b.b)) == size {
			p[i].Put(b)
		}
	}
}
