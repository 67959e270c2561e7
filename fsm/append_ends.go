package fsm

import "mainstem/stream"

// EachAppendEnd calls visit with the offset at the end of each append in a chunk, in order. The
// last one is the end of the chunk. The function reads the data again, so that other reads do not
// have to collect these offsets. A *stream.Rejection means that the stream, or this part of it, was
// removed since the read.
func (m *Machine) EachAppendEnd(name stream.Name, chunk *stream.Chunk, visit func(stream.Offset)) error {
	v, err := m.cache.lookup(name)
	if err != nil {
		return m.reportCorruption(err)
	}
	return m.reportCorruption(m.eachAppendEnd(name, v, chunk, visit))
}

func (d *dataReader) eachAppendEnd(
	name stream.Name, v publishedStream, chunk *stream.Chunk, visit func(stream.Offset),
) error {
	for pos := chunk.FirstRecord(); ; {
		s := v.state
		if err := checkReadable(s); err != nil {
			return err
		}
		if s.Incarnation != chunk.Incarnation {
			return &stream.Rejection{Code: stream.Gone,
				Detail: "the stream was deleted during the read, and a new one exists at this path; " +
					"read from -1"}
		}
		if rej := s.CheckRetained(pos); rej != nil {
			return rej
		}
		if pos >= chunk.Next.Pos {
			return nil
		}
		reader := chunkReader{state: s, blocks: v.blocks, pos: pos, readRequest: readRequest{limit: int(chunk.Next.Pos - pos)}}
		reader.visit = func(end uint64) {
			pos = end // to continue here if the rest is missing
			visit(s.OffsetAt(end))
		}
		err := d.cache.readInSlot(&reader)
		if err == nil || !isMissing(err) {
			return err
		}
		if v, err = d.cache.reload(name, v, err); err != nil {
			return err
		}
	}
}

func (c *streamCache) readInSlot(reader *chunkReader) error {
	c.slots.acquire()
	defer c.slots.release()
	return reader.read(c.engine)
}
