package fsm

import (
	"cmp"
	"sync/atomic"

	"mainstem/stream"
)

// lateWindow is the time after an erase in which writes to all missing streams count as late. An erase without a block
// leaves no trace of its folder.
const lateWindow stream.Time = 60 * 60 * 1000

// lateWrites describes the writes of stream/late.go. It is local, and no decision depends on it.
type lateWrites struct {
	// Without a block and a recent erase, a write needs no check.
	hasBlocks atomic.Bool
	erasedAt  atomic.Int64 // a stream.Time; 0 for never

	last atomic.Pointer[LateWrite]
}

// LateWrite is a late write that has reached the log.
type LateWrite struct {
	Index uint64
	Since stream.Time // It can have the data of the purges from this time on.
}

// LastLateWrite returns the last one that this process has applied, or the zero value.
func (m *Machine) LastLateWrite() LateWrite {
	return *cmp.Or(m.late.last.Load(), &LateWrite{})
}

// RejectLate returns the rejection of a late write by the state of this replica, and nil for all other commands. now
// must not be before the time at which the log would decide. isErased is false if only lateWindow makes the write late.
func (m *Machine) RejectLate(c stream.Command, now func() stream.Time) (rej *stream.Rejection, isErased bool, _ error) {
	erasedAt := stream.Time(m.late.erasedAt.Load())
	isRecent := erasedAt != 0 && m.engine.Globals().Now < erasedAt+lateWindow
	name, ok := stream.WrittenStream(c)
	if !ok || !isRecent && !m.late.hasBlocks.Load() {
		return nil, false, nil
	}
	if s, err := m.cache.state(name); err != nil || s != nil && !s.SoftDeleted { // the usual case
		return nil, false, m.reportCorruption(err)
	}
	blocked, blockErr := m.committedBlockOver(name, now())
	s, err := m.cache.state(name) // A stream that is missing before a block begins can exist when it begins.
	if err = cmp.Or(blockErr, err); err != nil || s != nil && !s.SoftDeleted {
		return nil, false, m.reportCorruption(err)
	}
	isStreamErased := s != nil && m.engine.ErasedTo(s.Incarnation) == stream.AllErased
	if isErased = isStreamErased || blocked != nil; !isErased && !isRecent {
		return nil, false, nil
	}
	return stream.RejectLate(c, s, isStreamErased, blocked), isErased, nil
}

func (m *Machine) committedBlockOver(name stream.Name, now stream.Time) (rej *stream.Rejection, err error) {
	if !m.late.hasBlocks.Load() {
		return nil, nil
	}
	globals := m.engine.Globals()
	_, rej = stream.BlockOver(name, max(now, globals.Now), func(folder stream.Digest) stream.Block {
		block, readErr := m.engine.Block(folder)
		block.Since, err = globals.Rewind.Adjust(block.Since, globals.Now), cmp.Or(err, readErr)
		return block
	})
	return rej, err
}

// loadLateWrites prepares RejectLate for the database of the transaction.
func (m *Machine) loadLateWrites() error {
	m.late.hasBlocks.Store(m.txn.HasBlocks())
	purges, err := m.engine.Tier().Purges()
	if len(purges) > 0 {
		m.late.erasedAt.Store(int64(purges[len(purges)-1].At))
	}
	return err
}

// noteIfLate requests another round of the erase if a command that has stored nothing is late.
func (m *Machine) noteIfLate(c stream.Command) {
	if name, ok := stream.WrittenStream(c); ok {
		m.noteIfErased(name)
	}
	if c, ok := c.(stream.Create); ok && c.Fork != nil && c.Fork.Loaded != nil { // It has bytes of its source.
		m.noteIfErased(c.Fork.Source)
	}
}

// noteRepeated is noteIfLate for a batch that is in the log for the second time. Its first entry can precede the erase.
func (m *Machine) noteRepeated(commands []byte) {
	for len(commands) > 0 {
		c, rest, err := stream.NextCheckedCommand(commands)
		if err != nil { // Nothing executes the batch, so it must not stop the node.
			return
		}
		m.noteIfLate(c)
		commands = rest
	}
}

func (m *Machine) noteIfErased(name stream.Name) {
	t := m.txn
	s := t.Stream(name)
	if s != nil && !s.SoftDeleted { // The deletion of the folder is still to come, and its purge too.
		return
	}
	var since stream.Time
	if s != nil && t.ErasedTo(s.Incarnation) == stream.AllErased {
		since = t.globals.Now
		m.late.erasedAt.Store(int64(since)) // This node rejects the further writes itself.
	}
	if t.HasBlocks() {
		block, _ := stream.BlockOver(name, t.globals.Now, t.Block)
		since = cmp.Or(block.Since, since)
	}
	if since != 0 {
		t.batch.NoteLateWrite(since)
		m.late.last.Store(&LateWrite{t.tier.index, since})
	}
}
