package fsm

import (
	"mainstem/storage"
	"mainstem/stream"
)

// chunkNumbers counts the messages of a chunk.
type chunkNumbers struct {
	// The first record of the chunk, and the number of its messages before the chunk.
	recordStart, skipped uint64
	recordIndex          stream.Index

	messages uint64
	archived []stream.MessageCount
}

// add counts the messages of r between two positions.
func (c *chunkNumbers) add(r *stream.Record, from, to uint64) {
	skipped := r.MessagesBefore(from)
	if c.messages == 0 {
		c.recordStart, c.recordIndex, c.skipped = r.Start, r.Index, skipped
	}
	if c.messages += r.MessagesBefore(to) - skipped; r.IsArchived() {
		c.archived = append(c.archived, stream.MessageCount{Pos: to, Messages: c.messages})
	}
}

// setIndexes sets the numbers of a chunk that was read from s.
func (c *chunkNumbers) setIndexes(engine *storage.Engine, s *stream.State, chunk *stream.Chunk) (err error) {
	if !s.NextIndex.IsSet() {
		return nil
	}
	first := c.recordIndex
	if !first.IsSet() {
		incarnation, _ := s.IncarnationAt(c.recordStart)
		if first, err = engine.RecordIndex(incarnation, c.recordStart); err == nil && !first.IsSet() {
			err = &missingData{incarnation, c.recordStart}
		}
	}
	chunk.FromIndex, chunk.NextIndex = first.Add(c.skipped), first.Add(c.skipped+c.messages)
	return err
}

// dropUnnumberedBlocks removes the blocks from before the stream got its numbers. A block can begin with a
// record that was trimmed, whose number is not stored any more.
func (v *publishedStream) dropUnnumberedBlocks() {
	for len(v.blocks) > 0 && v.state.NextIndex.IsSet() && !v.blocks[0].record.Index.IsSet() {
		v.blocks = v.blocks[1:]
	}
}
