package fsm

import "mainstem/stream"

// clearedBytesMax limits the records that one entry writes again. The others keep their removed appends until the next
// trim. A change of this value requires a new feature level.
const clearedBytesMax = 64 << 20

// clearRecords writes each record with removed appends again, once for each entry.
func (t *transaction) clearRecords() {
	if t.cleared == nil {
		return
	}
	ranges, size := map[stream.Offset][]stream.Range{}, 0
	for _, c := range t.cleared {
		ranges[c.Record] = append(ranges[c.Record], c.Range)
	}
	for _, c := range t.cleared {
		if all := ranges[c.Record]; all != nil && size < clearedBytesMax {
			n, err := t.batch.ClearRecord(c.Record.Incarnation, c.Record.Pos, all...)
			mustRead(err)
			size, ranges[c.Record] = size+n, nil
		}
	}
	t.cleared = nil
}

// countRemoved counts the data and the state that a change of a stream removes. after is nil if the stream is gone.
func (t *transaction) countRemoved(name stream.Name, before, after *stream.State) {
	if after == nil {
		t.removedBytes += before.Usage(name).Bytes
	}
	if was, is := before.StoredBytes(), after.StoredBytes(); was > is {
		t.removedBytes += was - is
	}
}

// RemovedBytes returns the size of the data and the states that deletes, expiries and trims have removed since New.
func (m *Machine) RemovedBytes() uint64 { return m.removedBytes.Load() }

// ReleaseCaches is like DropCaches, but also releases the states of the writer, which include the names of
// removed streams, and the memory of the maps.
func (m *Machine) ReleaseCaches() {
	m.DropCaches()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.staged.writing.Wait()
	streams := m.txn.streams
	*streams = *newWriterCache(streams.engine, streams.max)
}
