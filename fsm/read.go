package fsm

import (
	"errors"
	"fmt"

	"mainstem/storage"
	"mainstem/stream"
)

// Info returns the description of a stream. ok is false if this replica does not have it.
func (m *Machine) Info(name stream.Name) (info stream.Info, ok bool, err error) {
	s, err := m.cache.state(name)
	if err != nil || s == nil {
		return stream.Info{}, false, m.reportCorruption(err)
	}
	return s.Info(), true, nil
}

// List calls visit for the streams whose name begins with prefix, in the order of their names,
// beginning after a name, until visit returns false. Each state with data of its own has WrittenAt.
// The caller limits the concurrent calls; see slots.
func (m *Machine) List(prefix string, after stream.Name, visit func(stream.Name, *stream.State) bool) error {
	return m.reportCorruption(m.engine.EachStream(prefix, string(after), visit))
}

// Read returns a chunk of up to limit bytes. A chunk ends with an append. If the next append alone
// is longer than limit, the chunk contains this append. A *stream.Rejection describes the state of
// this replica, which can be outdated. The caller may keep the data of the chunk, but must not
// change it. The error is a *stream.ArchivedChunk if a part of the data is in the tier. If a client
// has added 1 to an offset, the chunk begins at the original one; see withoutIncrementOfTail.
func (m *Machine) Read(name stream.Name, from stream.From, limit int) (stream.Chunk, error) {
	return m.ReadWithin(name, from, limit, anyMemory{})
}

// ReadWithin is like Read, but reserves memory before it copies data. It returns stream.ErrNoMemory
// if that fails. It reserves nothing for data that readers share.
func (m *Machine) ReadWithin(name stream.Name, from stream.From, limit int, memory stream.Memory) (stream.Chunk, error) {
	return m.ReadWithTimes(name, from, limit, memory, nil)
}

// ReadWithTimes is like ReadWithin, and visits the appends of the chunk as AppendTimes does, unless the chunk comes from a cache.
func (m *Machine) ReadWithTimes(
	name stream.Name, from stream.From, limit int, memory stream.Memory, visit stream.TimeVisitor,
) (chunk stream.Chunk, err error) {
	v, err := m.cache.lookup(name)
	if err == nil {
		chunk, err = m.readWithReload(name, v, from, &readRequest{limit, memory, visit})
	}
	return chunk, m.reportCorruption(err)
}

type readRequest struct {
	limit     int
	memory    stream.Memory
	visitTime stream.TimeVisitor // can be nil
}

// Watch returns a function that reads a stream repeatedly. read is like Read, but gets the newest
// data from memory. It also returns a channel that is closed by the next change of the stream after
// the read: new data, its end, its deletion, or a change that readers do not see. The caller calls
// stop once, and does not call read afterwards.
func (m *Machine) Watch(name stream.Name) (
	read func(from stream.From, limit int) (chunk stream.Chunk, changed <-chan struct{}, err error),
	stop func(),
) {
	m.cache.watch(name)
	read = func(from stream.From, limit int) (stream.Chunk, <-chan struct{}, error) {
		v, err := m.cache.lookup(name)
		if err != nil {
			return stream.Chunk{}, nil, m.reportCorruption(err)
		}
		chunk, err := m.readWithReload(name, v, from, &readRequest{limit: limit, memory: anyMemory{}})
		return chunk, v.changed, m.reportCorruption(err)
	}
	return read, func() { m.cache.unwatch(name) }
}

// Follow calls changed after each change of a stream, and keeps its newest data in memory as Watch does. changed runs on
// the goroutine that commits, so it must not wait. The caller calls stop once. One more call of changed can follow.
func (m *Machine) Follow(name stream.Name, changed func()) (stop func()) {
	return m.cache.follow(name, changed)
}

// dataReader is the part of a Machine that reads the data of streams from the caches and the database.
type dataReader struct {
	cache   *streamCache
	chunks  *chunkCache
	buffers chunkBuffers
}

func (d *dataReader) readWithReload(name stream.Name, v publishedStream, from stream.From, q *readRequest) (stream.Chunk, error) {
	for {
		chunk, err := d.readState(name, &v, from, q)
		if s := v.state; s != nil && len(s.Inherited) > 0 {
			// An erase during the read can have replaced a copy with zeros. It sets its mark before.
			if v.state = s.SkipErased(d.cache.engine.ErasedTo); v.state != s {
				continue
			}
		}
		if err == nil || !isMissing(err) {
			return chunk, err
		}
		if v, err = d.cache.reload(name, v, err); err != nil {
			return stream.Chunk{}, err
		}
	}
}

// reload returns the current view of a stream after data was missing. The stream was deleted or
// trimmed during the read, or else the data is damaged. It reads the state from the database,
// because the cache is updated after a commit.
func (c *streamCache) reload(name stream.Name, v publishedStream, missing error) (publishedStream, error) {
	now, err := c.storedState(name)
	trimmed := now != nil && now.Incarnation == v.state.Incarnation && now.Earliest > v.state.Earliest
	if err != nil || now != nil && now.Incarnation == v.state.Incarnation && !now.SoftDeleted && !trimmed {
		err = errors.Join(fmt.Errorf("%w: read %q: %w", storage.ErrCorrupt, name, missing), err)
		return publishedStream{}, err
	}
	return publishedStream{state: now}, nil
}

// checkReadable returns a rejection if the stream does not exist for readers.
func checkReadable(s *stream.State) error {
	switch {
	case s == nil:
		return &stream.Rejection{Code: stream.NotFound}
	case s.SoftDeleted:
		return &stream.Rejection{Code: stream.Gone}
	}
	return nil
}

func (d *dataReader) readState(name stream.Name, v *publishedStream, from stream.From, q *readRequest) (stream.Chunk, error) {
	if err := checkReadable(v.state); err != nil {
		return stream.Chunk{}, err
	}
	from, err := withoutIncrementOfTail(d.cache.engine, v.state, from)
	if err != nil {
		return stream.Chunk{}, err
	}
	chunk, err := d.readFrom(name, v, from, q)
	if _, named := from.Offset(); named && err == errInsideAppend {
		return d.readFrom(name, v, decrement(from), q)
	}
	return chunk, err
}

func (d *dataReader) readFrom(name stream.Name, v *publishedStream, from stream.From, q *readRequest) (stream.Chunk, error) {
	s := v.state
	if s.Compaction != nil {
		return d.readCompacted(name, v, from, q)
	}
	pos, err := startPosition(s, from)
	if err != nil {
		return stream.Chunk{}, err
	}
	return d.readRecords(name, v, pos, q)
}

// readRecords returns the chunk that begins at pos.
func (d *dataReader) readRecords(name stream.Name, v *publishedStream, pos uint64, q *readRequest) (stream.Chunk, error) {
	s := v.state
	chunk := stream.Chunk{Info: s.Info(), From: s.OffsetAt(pos)}
	if pos == s.End {
		chunk.Next, chunk.FromIndex, chunk.NextIndex = chunk.From, s.NextIndex, s.NextIndex
		return chunk, nil
	}
	v.dropUnnumberedBlocks()
	if b := v.lastBlock(pos, q.limit); b != nil && q.visitTime == nil {
		chunk.Body, chunk.Next, chunk.Memo = b.body[:], chunk.Tail, &b.memo
		chunk.FromIndex, chunk.NextIndex = b.record.Index, s.NextIndex
		return chunk, nil
	}
	reader := &chunkReader{name: name, state: s, blocks: v.blocks, pools: &d.buffers, readRequest: *q, pos: pos}
	if v.hasBlocksFrom(pos) {
		return readChunk(d.cache.engine, reader, chunk)
	}
	return d.readCached(reader, chunk)
}

// hasBlocksFrom reports whether the blocks contain all data after pos.
func (v *publishedStream) hasBlocksFrom(pos uint64) bool {
	_, ok := findBlock(v.blocks, v.state.Incarnation, pos)
	return ok && v.blocks[len(v.blocks)-1].record.End() >= v.state.End
}

// lastBlock returns the last block if it contains exactly the data after pos, which is the usual
// case for readers at the tail.
func (v *publishedStream) lastBlock(pos uint64, limit int) *block {
	if len(v.blocks) == 0 {
		return nil
	}
	b := v.blocks[len(v.blocks)-1]
	if b.incarnation != v.state.Incarnation || b.record.Start != pos || b.record.End() != v.state.End ||
		len(b.record.Data) > limit {
		return nil
	}
	return b
}

// readChunk fills chunk with the data of a reader.
func readChunk(engine *storage.Engine, reader *chunkReader, chunk stream.Chunk) (stream.Chunk, error) {
	err := reader.read(engine)
	if err == nil {
		err = reader.numbers.setIndexes(engine, reader.state, &chunk)
	}
	if err != nil {
		reader.release()
		return stream.Chunk{}, err
	}
	chunk.Body, chunk.Next = reader.body, reader.state.OffsetAt(reader.pos)
	if reader.pooled != nil {
		chunk.Release = reader.release
	}
	if reader.archived != nil {
		return stream.Chunk{}, &stream.ArchivedChunk{
			Chunk: chunk, Missing: reader.archived, Aliases: reader.state.Aliases, Counts: reader.numbers.archived}
	}
	return chunk, nil
}

// startPosition returns the position at which a read begins.
func startPosition(s *stream.State, from stream.From) (uint64, error) {
	if from.Now() {
		return s.End, nil
	}
	o, named := from.Offset()
	if !named {
		return s.EarliestOffset().Pos, nil
	}
	pos, at := s.Locate(o)
	switch at {
	case stream.InStream:
		if s.Compaction != nil { // Rows replace the records that were removed.
			return pos, nil
		}
		if rej := s.CheckRetained(pos); rej != nil {
			return 0, rej
		}
		return pos, nil
	case stream.OlderIncarnation, stream.NewerIncarnation: // Next distinguishes this from a deleted stream.
		return 0, &stream.Rejection{Code: stream.Gone, Next: s.Tail(),
			Detail: "the offset does not belong to this stream"}
	case stream.BeyondTail:
		return 0, stream.OffsetBeyondTail()
	}
	return 0, &stream.Rejection{Code: stream.InvalidOffset}
}

// readCached is like readChunk, but uses the chunk cache and takes a slot.
func (d *dataReader) readCached(reader *chunkReader, chunk stream.Chunk) (stream.Chunk, error) {
	s := reader.state
	key, isLong := chunkKeyOf(s, reader.pos, reader.limit)
	var cached *cachedChunk
	var readBefore bool
	if isLong {
		cached, readBefore = d.chunks.get(key)
	}
	if cached == nil {
		d.cache.slots.acquire()
		defer d.cache.slots.release()
		if readBefore { // One of the readers that had the slots may have added the chunk.
			cached, _ = d.chunks.get(key)
		}
	}
	if cached != nil {
		chunk.Body, chunk.Next, chunk.Memo = cached.body, s.OffsetAt(cached.end), cached.memo
		chunk.FromIndex, chunk.NextIndex = cached.fromIndex, cached.nextIndex
		return chunk, nil
	}
	chunk, err := readChunk(d.cache.engine, reader, chunk)
	if err == nil && readBefore {
		d.chunks.add(key, &chunk)
	}
	return chunk, err
}

// reportCorruption notifies the Observer if err means that data is damaged. It returns err.
func (m *Machine) reportCorruption(err error) error {
	if errors.Is(err, storage.ErrCorrupt) {
		m.observer.ReportCorruption(err)
	}
	return err
}
