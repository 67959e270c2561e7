package fsm

import (
	"cmp"

	"mainstem/storage"
	"mainstem/stream"
)

// resetMessage makes a client of the State Protocol discard its rows.
const resetMessage = `{"headers":{"control":"reset"}},`

// readCompacted reads a stream whose old records were replaced by rows. A chunk contains
// either rows or records. If the read needs rows, the function replaces the state in v with the one
// that belongs to these rows.
func (d *dataReader) readCompacted(name stream.Name, v *publishedStream, from stream.From, q *readRequest) (stream.Chunk, error) {
	r := rowReader{from: from, limit: q.limit, memory: q.memory}
	err := r.begin(v.state)
	if err == nil && r.pos < v.state.Earliest {
		err = r.readStored(d.cache, name, v)
	}
	if err != nil {
		return stream.Chunk{}, err
	}
	s := v.state
	var chunk stream.Chunk
	if len(r.body) > 0 {
		chunk = stream.Chunk{Info: s.Info(), Next: s.OffsetAt(r.pos), Body: r.body, RowEnds: r.ends}
	} else if chunk, err = d.readRecords(name, v, r.pos, q); err != nil {
		if archived, ok := err.(*stream.ArchivedChunk); ok {
			r.setOffsets(&archived.Chunk)
		}
		return chunk, err
	}
	r.setOffsets(&chunk)
	return chunk, nil
}

// readStored reads the state and the rows from the same version of the database.
func (r *rowReader) readStored(cache *streamCache, name stream.Name, v *publishedStream) (err error) {
	cache.slots.acquire()
	defer cache.slots.release()
	storageErr := cache.engine.StreamWithRows(name, func(s *stream.State, rows storage.RowReader) {
		v.state = s
		if err = r.begin(s); err == nil && r.pos < s.Earliest {
			err = r.read(s, rows)
		}
	})
	return cmp.Or(storageErr, err)
}

// setOffsets adds the start and the base of the read to its chunk.
func (r *rowReader) setOffsets(chunk *stream.Chunk) {
	chunk.From, chunk.Base = r.start, r.base
	if !chunk.UpToDate() && r.base != 0 {
		chunk.Next.Base, chunk.Memo = r.base, nil // Other readers of the data have other offsets.
	}
}

// rowReader reads the rows of one chunk.
type rowReader struct {
	from   stream.From
	limit  int
	memory stream.Memory

	start     stream.Offset // requested by the reader
	pos, base uint64
	isReset   bool
	body      [][]byte        // each element holds the rows of one append
	ends      []stream.Offset // of these appends
}

// begin finds the position at which the read begins.
func (r *rowReader) begin(s *stream.State) (err error) {
	if err := checkReadable(s); err != nil {
		return err
	}
	if r.pos, err = startPosition(s, r.from); err != nil {
		return err
	}
	r.start, r.base = s.OffsetAt(r.pos), 0
	if s.Compaction == nil { // The stream was replaced or trimmed during the read.
		return nil
	}
	requested, _ := r.from.Offset()
	r.start.Base = requested.Base
	var rej *stream.Rejection
	if r.pos, r.base, r.isReset, rej = s.Compaction.Resume(r.start); rej != nil {
		return rej
	}
	return nil
}

// read reads rows up to the limit. It does not separate the rows of one append.
func (r *rowReader) read(s *stream.State, rows storage.RowReader) error {
	c, size, isFull := s.Compaction, 0, false
	hasMemory := true
	// A client can have added 1 to its offset. No row begins one byte before the end of an append.
	err := rows(c.Owner, max(r.pos, 1)-1, func(row stream.Row) bool {
		if row.Pos >= c.End || !c.IsVisible(&row, r.base) {
			return row.Pos < c.End
		}
		if n := len(r.ends); n == 0 || r.ends[n-1].Pos != row.AppendEnd {
			r.body, r.ends = append(r.body, nil), append(r.ends, s.Aliases.Apply(stream.Offset{
				Incarnation: c.Owner, Pos: row.AppendEnd, Base: r.base}))
		}
		last := len(r.body) - 1
		size += len(row.Message)
		if isFull = size > r.limit && last > 0; isFull {
			r.body, r.ends = r.body[:last], r.ends[:last]
			return false
		}
		hasMemory = r.addMessage(row.Message)
		return hasMemory
	})
	if !hasMemory {
		return stream.ErrNoMemory
	}
	r.pos = c.End
	if isFull {
		r.pos = r.ends[len(r.ends)-1].Pos
	}
	if r.isReset {
		r.body = append([][]byte{[]byte(resetMessage)}, r.body...)
		r.ends = append([]stream.Offset{s.OffsetAt(0)}, r.ends...)
	}
	return err
}

// rowGroupOverhead is the memory of one element of body and of ends.
const rowGroupOverhead = 48

// addMessage adds a message to the last element of body. It returns false if there is not enough
// memory.
func (r *rowReader) addMessage(message []byte) bool {
	group := &r.body[len(r.body)-1]
	if n := len(*group) + len(message); n > cap(*group) {
		n = max(n, cap(*group)*5/4)
		if !r.memory.Reserve(n - cap(*group) + rowGroupOverhead) {
			return false
		}
		*group = append(make([]byte, 0, n), *group...)
	}
	*group = append(*group, message...)
	return true
}
