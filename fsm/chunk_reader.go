package fsm

import (
	"bytes"
	"fmt"
	"math/bits"
	"sync"

	"mainstem/storage"
	"mainstem/stream"
)

// pooledBytesMin is the size from which chunks use a buffer that is reused.
const pooledBytesMin = 16 << 10

// shortReadBytes is the distance from the tail within which a read expects few records, as a consumer's usually does.
const shortReadBytes = 16 << 10

// chunkBuffers has a pool of *[]byte for the sizes up to each power of two. With one pool, the short last chunk of a
// stream and the full chunks of the next one would replace each other's buffer.
type chunkBuffers [bits.UintSize]sync.Pool

// poolFor returns the pool whose buffers have less than twice n bytes. All of a buffer counts for the memory of its reader.
func (p *chunkBuffers) poolFor(n int) *sync.Pool { return &p[bits.Len(uint(n-1))] }

// chunkReader reads the data of one chunk. It uses the blocks in memory where possible, and the
// database for the rest.
type chunkReader struct {
	readRequest // limit is the rest of it
	state       *stream.State
	blocks      []*block
	pools       *chunkBuffers
	pos         uint64
	body        [][]byte         // each element holds complete appends
	visit       func(end uint64) // if set, called with the end of each append instead of filling body
	err         error

	name     stream.Name // of the stream; only needed without visit
	hasZeros bool        // a stored record had an append with only zeros

	archived []stream.Span // one for each nil element of body
	numbers  chunkNumbers

	buffer     []byte  // data that was copied from the database
	extendLast bool    // the last element of body is the end of buffer, so it can be extended
	pooled     *[]byte // the origin of buffer; nil if it is not reused
}

// read reads until the limit or the end of the stream.
func (c *chunkReader) read(engine *storage.Engine) error {
	from := c.pos
	for more := true; more && c.pos < c.state.End; {
		before := c.pos
		incarnation, end := c.state.IncarnationAt(c.pos)
		if i, ok := findBlock(c.blocks, incarnation, c.pos); ok {
			more = c.readBlocks(c.blocks[i:], end)
		} else {
			engine.ReadAhead(incarnation, c.pos, min(end, c.pos+2*uint64(max(c.limit, 0)))) // this chunk and the next
			visit := func(start uint64, value []byte) bool {
				more = c.readRecord(start, end, value)
				return more && c.pos < end
			}
			var err error
			if end-c.pos <= shortReadBytes {
				err = engine.FewRecords(incarnation, c.pos, end, visit)
			} else {
				err = engine.Records(incarnation, c.pos, visit)
			}
			if err != nil {
				return fmt.Errorf("read incarnation %d at %d: %w", incarnation, c.pos, err)
			}
		}
		if c.err != nil {
			return c.err
		}
		if more && c.pos == before {
			return &missingData{incarnation, c.pos}
		}
	}
	return c.checkZeros(engine, from)
}

// readBlocks adds the data of adjacent blocks without a copy. more reports whether the chunk can
// take more data.
func (c *chunkReader) readBlocks(blocks []*block, end uint64) (more bool) {
	c.extendLast = false
	for _, b := range blocks {
		cut, ok := c.recordEnd(&b.record, end)
		if !ok {
			return false
		}
		if c.visit != nil {
			c.visitEnds(&b.record, cut)
		} else {
			c.body = append(c.body, b.record.Slice(c.pos, cut))
		}
		if !c.advance(&b.record, cut, end) {
			return false
		}
	}
	return true
}

// readRecord adds the data of a stored record. more reports whether the chunk can take more data.
func (c *chunkReader) readRecord(start, end uint64, value []byte) (more bool) {
	r, err := stream.ParseRecord(start, value)
	if err != nil {
		c.err = fmt.Errorf("%w: record at %d: %w", storage.ErrCorrupt, start, err)
		return false
	}
	if r.End() <= c.pos {
		return true
	}
	cut, ok := c.recordEnd(&r, end)
	if !ok {
		return false
	}
	if c.visit != nil {
		c.visitEnds(&r, cut)
	} else if r.IsArchived() {
		c.addArchived(cut)
	} else if !c.copyData(r.Slice(c.pos, cut)) {
		c.err = stream.ErrNoMemory
		return false
	} else if !c.hasZeros {
		c.hasZeros = r.HasZeroAppend(c.pos, cut)
	}
	return c.advance(&r, cut, end)
}

// checkZeros returns missingData if a trim or a delete during the read can have written the zeros after from.
func (c *chunkReader) checkZeros(engine *storage.Engine, from uint64) error {
	if !c.hasZeros {
		return nil
	}
	now, err := engine.Stream(c.name)
	if err == nil && (now == nil || now.Incarnation != c.state.Incarnation || now.SoftDeleted || now.Earliest > from) {
		return &missingData{c.state.Incarnation, from}
	}
	return err
}

// recordEnd returns the position up to which the record belongs to the chunk. ok is false if no
// part of the record belongs to it, or if the read failed.
func (c *chunkReader) recordEnd(r *stream.Record, end uint64) (cut uint64, ok bool) {
	switch {
	case r.Start > c.pos:
		c.err = &missingData{c.state.Incarnation, c.pos}
		return 0, false
	case r.Start < c.pos && !r.IsAppendEnd(c.pos):
		c.err = errInsideAppend
		return 0, false
	}
	cut = min(r.ChunkEnd(c.pos, c.limit), end)
	return cut, int(cut-c.pos) <= c.limit || len(c.body) == 0
}

// visitEnds calls visit for the appends that end up to cut.
func (c *chunkReader) visitEnds(r *stream.Record, cut uint64) {
	r.EachAppend(func(_, end uint64, _ stream.Time) bool {
		if end > c.pos && end <= cut {
			c.visit(end)
		}
		return end < cut
	})
}

func (c *chunkReader) advance(r *stream.Record, cut, end uint64) (more bool) {
	if c.state.NextIndex.IsSet() {
		if c.visitTime != nil {
			c.visitTimes(r, cut)
		}
		c.numbers.add(r, c.pos, cut)
	}
	c.limit -= int(cut - c.pos)
	c.pos = cut
	return c.limit > 0 && cut == min(r.End(), end)
}

func (c *chunkReader) visitTimes(r *stream.Record, cut uint64) {
	before := c.numbers.messages
	r.EachAppendCount(func(a stream.AppendBounds, messages uint64) bool {
		if a.Start >= c.pos {
			c.visitTime(before, a.At)
			before += messages
		}
		return a.End < cut
	})
}

// addArchived leaves a gap in the chunk for the data up to cut.
func (c *chunkReader) addArchived(cut uint64) {
	incarnation, _ := c.state.IncarnationAt(c.pos)
	if n := len(c.archived); n > 0 && c.archived[n-1].Incarnation == incarnation && c.archived[n-1].To == c.pos {
		c.archived[n-1].To = cut
		return
	}
	c.archived = append(c.archived, stream.Span{Incarnation: incarnation, From: c.pos, To: cut})
	c.body, c.extendLast = append(c.body, nil), false
}

// copyData adds b to the chunk. b is only valid during the call. It returns false if there is not
// enough memory.
func (c *chunkReader) copyData(b []byte) bool {
	if len(b) > c.limit { // a single append, which is the whole chunk
		if !c.memory.Reserve(len(b)) {
			return false
		}
		c.body = append(c.body, bytes.Clone(b))
		return true
	}
	if c.buffer == nil && !c.allocate() {
		return false
	}
	at := len(c.buffer)
	c.buffer = append(c.buffer, b...)
	if last := len(c.body) - 1; c.extendLast {
		c.body[last] = c.buffer[at-len(c.body[last]) : len(c.buffer)]
		return true
	}
	c.body, c.extendLast = append(c.body, c.buffer[at:]), true
	return true
}

// allocate allocates a buffer for the largest possible chunk. It returns false if there is not
// enough memory.
func (c *chunkReader) allocate() bool {
	n := int(min(c.state.End-c.pos, uint64(c.limit)))
	if n >= pooledBytesMin {
		if b, _ := c.pools.poolFor(n).Get().(*[]byte); b != nil && n <= cap(*b) {
			c.pooled, c.buffer = b, (*b)[:0]
			return c.memory.Reserve(cap(*b))
		}
	}
	if !c.memory.Reserve(n) {
		return false
	}
	buffer := make([]byte, 0, n)
	if c.buffer = buffer; n >= pooledBytesMin {
		c.pooled = new(buffer)
	}
	return true
}

// release returns the buffer to the pool.
func (c *chunkReader) release() {
	if c.pooled != nil {
		c.pools.poolFor(cap(*c.pooled)).Put(c.pooled)
		c.pooled = nil
	}
}

// missingData is the error for data that belongs to a stream and is not in the database.
type missingData struct{ incarnation, pos uint64 }

func (e *missingData) Error() string {
	return fmt.Sprintf("no data of incarnation %d at %d", e.incarnation, e.pos)
}

func isMissing(err error) bool {
	_, ok := err.(*missingData)
	return ok
}
