package fsm

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"mainstem/storage"
)

// checkpointSink is a snapshot sink that accepts a directory of files instead of written bytes.
type checkpointSink interface {
	Adopt(make func(dir string) error) error
}

// Snapshot implements raft.FSM. Raft applies no entries while it runs, so Persist does the work.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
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
	if term, index, ok := parseSnapshotID(sink.ID()); ok {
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

// parseSnapshotID returns the term and the index in the ID of a snapshot, which has the form
// TERM-INDEX-SEQUENCE.
func parseSnapshotID(id string) (term, index uint64, ok bool) {
	parts := strings.Split(id, "-")
	if len(parts) != 3 {
		return 0, 0, false
	}
	term, err := strconv.ParseUint(parts[0], 10, 64)
	index, err2 := strconv.ParseUint(parts[1], 10, 64)
	return term, index, err == nil && err2 == nil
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
		return fmt.Errorf("fsm: replace database: %w", err)
	}
	if err := m.load(m.txn.streams.max); err != nil {
		return fmt.Errorf("fsm: %w", err)
	}
	m.cache.reset()
	m.tallies.clear()
	m.folders.AllChanged()
	m.subscriptions.load(m.txn.subscriptions)
	m.chunks.clear()
	m.applied.set(m.txn.globals.Applied)
	return nil
}
