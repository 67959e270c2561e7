package live

import (
	"strconv"
	"sync"
	"sync/atomic"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// sharedEvents holds the encoded events of a chunk for all its readers. It is stored in the memo of
// the chunk and is immutable. Only the cursor can differ between readers.
type sharedEvents struct {
	format eventFormat
	cursor uint64
	events eventText
	// cursorStart and cursorEnd are the position of the cursor in the text. Events of a closed
	// stream contain none.
	cursorStart, cursorEnd int
}

// eventMemo is the value in the memo of a chunk.
type eventMemo struct {
	encoding sync.Mutex                   // lets one reader at a time encode the events
	last     atomic.Pointer[sharedEvents] // nil before the first encoding
}

// readOnce is in the memo of a chunk that has had one reader.
var readOnce = new(eventMemo)

// isFirstReader reports whether a small chunk has had no reader yet. Most streams have only one, so this reader keeps its
// events to itself. Events that are large or need offsets are shared at once, because they cost too much to encode twice.
func (c *Conn) isFirstReader(chunk *stream.Chunk) bool {
	return chunk.Memo.Load() == nil && chunk.Len() < unsharedBytesMax && !c.stream.replica.AddsStateOffsets(chunk) &&
		chunk.Memo.CompareAndSwap(nil, readOnce)
}

const unsharedBytesMax = 4 << 10

func memoOf(chunk *stream.Chunk) *eventMemo {
	for {
		old := chunk.Memo.Load()
		if memo, ok := old.(*eventMemo); ok && memo != readOnce {
			return memo
		}
		chunk.Memo.CompareAndSwap(old, new(eventMemo))
	}
}

// events returns what another reader of the chunk has encoded, or nil.
func (m *eventMemo) events(format eventFormat) *sharedEvents {
	if e := m.last.Load(); e != nil && e.format == format {
		return e
	}
	return nil
}

// eventsFrameMax is the space that events need in addition to their data.
const eventsFrameMax = 320

// fitsMemo reports whether events of n bytes may be stored in the memo of dataBytes of data. The caches
// of the database count about this much memory for a memo.
func fitsMemo(n, dataBytes int) bool { return n <= 2*dataBytes+4*eventsFrameMax }

// encode returns the events of a chunk, and reserves their memory before it allocates them. Readers
// of the newest data or of a large append share the chunk. One of them encodes the events for all.
func (c *Conn) encode(chunk *stream.Chunk) (eventText, error) {
	c.cursor = max(c.cursor, c.readers.currentCursor())
	format := eventFormat{c.encoding, chunk.UpToDate(), chunk.EndOfStream()}
	shared, n, err := c.shareOrReserve(format, chunk)
	if err != nil {
		return eventText{}, err
	}
	if shared != nil {
		return c.withOwnCursor(shared)
	}
	events := c.readers.buffers.newEventText(n, func(b []byte) []byte { return appendEvents(b, format, chunk, c.cursor) })
	if chunk.Release != nil {
		chunk.Release()
	}
	return events, nil
}

// shareOrReserve returns the shared events of a chunk. If the events cannot be shared, it reserves n bytes
// for them. Readers wait while another one encodes, because their copies would exhaust the memory limit.
func (c *Conn) shareOrReserve(format eventFormat, chunk *stream.Chunk) (shared *sharedEvents, n int, err error) {
	var memo *eventMemo
	if chunk.Memo != nil && !c.isFirstReader(chunk) {
		memo = memoOf(chunk)
		if shared = memo.events(format); shared != nil {
			return shared, 0, nil
		}
		memo.encoding.Lock()
		defer memo.encoding.Unlock()
		if shared = memo.events(format); shared != nil {
			return shared, 0, nil
		}
	}
	dataBytes := chunk.Len()
	if _, err := c.stream.replica.AddStateOffsets(c.stream.name, chunk, c.stream.memory); err != nil {
		return nil, 0, err
	}
	n = eventsLenMax(c.encoding, chunk)
	if !c.stream.memory.Reserve(n) {
		return nil, 0, problem.ResponseMemory
	}
	if memo != nil && fitsMemo(n, dataBytes) {
		shared = memo.encode(format, chunk, c.cursor)
	}
	return shared, n, nil
}

// withOwnCursor returns shared events with the cursor of this connection. Small events are copied if the
// cursor differs, so that they need one write. Of large events, all readers share the part before the cursor.
func (c *Conn) withOwnCursor(shared *sharedEvents) (eventText, error) {
	switch text := shared.events.text; {
	case shared.format.closed:
		return shared.events, nil
	case len(text) > eventBufferMax:
		return eventText{text: text[:shared.cursorStart], suffix: shared.appendFromCursor(nil, c.cursor)}, nil
	case shared.cursor == c.cursor:
		return shared.events, nil
	}
	n := len(shared.events.text) + digitsOf(c.cursor)
	if !c.stream.memory.Reserve(n) {
		return eventText{}, problem.ResponseMemory
	}
	return c.readers.buffers.newEventText(n, func(b []byte) []byte { return shared.appendWithCursor(b, c.cursor) }), nil
}

// encode stores the events of a chunk for its other readers. The caller holds the lock.
func (m *eventMemo) encode(format eventFormat, chunk *stream.Chunk, cursor uint64) *sharedEvents {
	e := &sharedEvents{format: format, cursor: cursor}
	e.events.text = appendEvents(make([]byte, 0, eventsLenMax(format.encoding, chunk)), format, chunk, cursor)
	if !format.closed {
		e.cursorEnd = len(e.events.text) - len(afterCursor(format.upToDate))
		e.cursorStart = e.cursorEnd - digitsOf(cursor)
	}
	m.last.Store(e)
	return e
}

// appendWithCursor appends the text of the events with another cursor.
func (e *sharedEvents) appendWithCursor(b []byte, cursor uint64) []byte {
	return e.appendFromCursor(append(b, e.events.text[:e.cursorStart]...), cursor)
}

// appendFromCursor appends a cursor and the text that follows it.
func (e *sharedEvents) appendFromCursor(b []byte, cursor uint64) []byte {
	return append(strconv.AppendUint(b, cursor, 10), e.events.text[e.cursorEnd:]...)
}

func digitsOf(n uint64) int {
	var b [20]byte
	return len(strconv.AppendUint(b[:0], n, 10))
}
