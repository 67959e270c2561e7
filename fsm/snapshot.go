package fsm

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"mainstem/storage"
)

// checkpointSink is a snapshot sink that accepts a directory of files instead of written bytes.
type checkpointSink interface {
	Adopt(make func(dir string) error) error
}

// Snapshot implements raft.FSM. Raft applies no entries while it runs, so Persist does the work.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	if m.engine.IsDiscarded() {
		return nil, raft.ErrNothingNewToSnapshot
	}
	m.WaitCommitted()
	return snapshot{m}, nil
}

type snapshot struct{ machine *Machine }

// Persist creates a checkpoint of the database. The checkpoint can contain later entries than the
// index of the snapshot, because a replica skips entries that it has already applied.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	a, ok := sink.(checkpointSink)
	if !ok {
		return errors.Join(fmt.Errorf("fsm: snapshot sink %T does not accept a checkpoint", sink),
			sink.Cancel())
	}
	var term, index uint64
	if _, err := fmt.Sscanf(sink.ID(), "%d-%d-", &term, &index); err == nil { // The ID is TERM-INDEX-SEQUENCE.
		s.machine.advanceToSnapshot(index, term)
	}
	if err := a.Adopt(s.machine.engine.Checkpoint); err != nil {
		return errors.Join(fmt.Errorf("fsm: checkpoint for snapshot %s: %w", sink.ID(), err), sink.Cancel())
	}
	return sink.Close()
}

func (s snapshot) Release() {}

// advanceToSnapshot sets the applied index to the index of a snapshot. Raft does not pass Noop and
// Barrier entries to the machine, so the applied index can stay below this index. The next start
// would then restore the snapshot without need.
func (m *Machine) advanceToSnapshot(index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advanceTo(index, term)
}

// Restore implements raft.FSM. It replaces the database with the snapshot.
func (m *Machine) Restore(source io.ReadCloser) (err error) {
	defer func() { err = errors.Join(err, source.Close()) }()
	inner := source
	if w, ok := inner.(raft.ReadCloserWrapper); ok {
		inner = w.WrappedReadCloser()
	}
	c, ok := inner.(*storage.SnapshotReader)
	if !ok {
		return fmt.Errorf("fsm: snapshot reader %T does not provide a checkpoint", inner)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.staged.writing.Wait()
	if err := m.engine.Replace(c.Checkpoint()); err != nil {
		// The leader would send the snapshot without end, and at a start, Raft would drop the cause.
		if m.fatal != nil && (errors.Is(err, storage.ErrNewerFormat) || errors.Is(err, storage.ErrCorrupt)) {
			m.fatal(fmt.Errorf("restore a snapshot: %w", err))
		}
		return fmt.Errorf("fsm: replace database: %w", err)
	}
	if err := m.load(m.txn.streams.max); err != nil {
		return fmt.Errorf("fsm: %w", err)
	}
	m.subscriptions.load(m.txn.subscriptions)
	m.publishReplacement(m.txn.globals.Applied)
	return nil
}

// Discard deletes the database. Until the next Restore, the machine ignores entries, and reads fail with
// stream.ErrNoDatabase.
func (m *Machine) Discard() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.staged.writing.Wait()
	if err := m.engine.Discard(); err != nil {
		return fmt.Errorf("fsm: %w", err)
	}
	m.decided.Store(0)
	m.publishReplacement(0)
	return nil
}

// publishReplacement makes all readers read the new database.
func (m *Machine) publishReplacement(applied uint64) {
	m.cache.reset()
	m.tallies.clear()
	m.folders.AllChanged()
	m.chunks.clear()
	m.applied.set(applied)
}
