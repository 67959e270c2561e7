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
}

// RejectLate returns the rejection of a late write by the state of this replica, and nil for all other commands. now
// must not be before the time at which the log would decide. isErased is false if only lateWindow makes the write late.
func (m *Machine) RejectLate(c stream.Command, now func() stream.Time) (rej *stream.Rejection, isErased bool, _ error) {
	erasedAt := stream.Time(m.late.erasedAt.Load())
	isRecent := erasedAt != 0 && m.engine.Globals().Now < erasedAt+lateWindow
	name := stream.NamedStream(c)
	if name == "" || !isRecent && !m.late.hasBlocks.Load() {
		return nil, false, nil
	}
	target, err := m.findAbsent(c, name, now)
	if target == nil {
		return nil, false, m.reportCorruption(err)
	}
	rej, isErased = stream.RejectLate(c, target.state, target.isErased, target.blocked), target.isLate()
	if rej == nil && target.state == nil && stream.ForkSource(c) != "" {
		source, err := m.findAbsent(c, stream.ForkSource(c), now)
		if source == nil {
			return nil, false, m.reportCorruption(err)
		}
		rej, isErased = stream.RejectLateFork(c.(stream.Create), source.state), source.isLate()
	}
	if !isErased && !isRecent {
		return nil, false, nil
	}
	return rej, isErased, nil
}

// absentStream is a stream that is missing or deleted in the committed state.
type absentStream struct {
	state    *stream.State // nil if it is missing
	isErased bool
	blocked  *stream.Rejection // nil without a block
}

func (a *absentStream) isLate() bool { return a.isErased || a.blocked != nil }

// findAbsent returns nil unless a command can be late for a stream.
func (m *Machine) findAbsent(c stream.Command, name stream.Name, now func() stream.Time) (*absentStream, error) {
	if s, err := m.cache.state(name); err != nil || !stream.CanBeLate(c, s) { // the usual case
		return nil, err
	}
	blocked, blockErr := m.committedBlockOver(name, now())
	s, err := m.cache.state(name) // A stream that is missing before a block begins can exist when it begins.
	if err = cmp.Or(blockErr, err); err != nil || !stream.CanBeLate(c, s) {
		return nil, err
	}
	return &absentStream{s, s != nil && m.engine.ErasedTo(s.Incarnation) == stream.AllErased, blocked}, nil
}

func (m *Machine) committedBlockOver(name stream.Name, now stream.Time) (rej *stream.Rejection, err error) {
	if !m.late.hasBlocks.Load() {
		return nil, nil
	}
	globals := m.engine.Globals()
	rej = stream.RejectBlocked(name, max(now, globals.Now), func(folder stream.Digest) stream.Block {
		block, readErr := m.engine.Block(folder)
		block.Since, err = globals.ClockRepairs.Adjust(block.Since, globals.Now), cmp.Or(err, readErr)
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
	m.noteIfErased(c, stream.NamedStream(c))
	m.noteIfErased(c, stream.ForkSource(c))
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

func (m *Machine) noteIfErased(c stream.Command, name stream.Name) {
	if name == "" {
		return
	}
	t := m.txn
	s := t.Stream(name)
	if !stream.CanBeLate(c, s) { // The deletion of the folder is still to come, and its purge too.
		return
	}
	if s != nil && t.ErasedTo(s.Incarnation) == stream.AllErased {
		t.batch.NoteLateWrite(0, t.tier.index)
		m.late.erasedAt.Store(int64(t.globals.Now)) // This node rejects the further writes itself.
	}
	if t.HasBlocks() {
		for block := range stream.BlocksOver(name, t.globals.Now, t.Block) {
			t.batch.NoteLateWrite(block.Since, t.tier.index)
		}
	}
}
