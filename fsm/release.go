package fsm

import "mainstem/stream"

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
