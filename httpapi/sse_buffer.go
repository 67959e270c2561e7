package httpapi

// eventBufferMax is the largest buffer that is kept for reuse.
const eventBufferMax = 256 << 10

// eventText is the text of one write: a data event with its control event, a control event, or a
// comment.
type eventText struct {
	text   []byte
	buffer *[]byte // is recycled after the write; nil if several connections share the text
}

func (e *eventText) isShared() bool { return e.buffer == nil }

// keepAliveComment prevents proxies from closing an idle connection. Clients ignore it.
var keepAliveComment = eventText{text: []byte(":\n")}

func newEventBuffer() any {
	b := make([]byte, 0, 1<<10)
	return &b
}

// newEventText returns the text that appendText appends. Call recycle after the text was sent.
func (p *pools) newEventText(appendText func([]byte) []byte) eventText {
	buffer := p.events.Get().(*[]byte)
	b := appendText((*buffer)[:0])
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
