package fsm

import (
	"context"
	"fmt"
	"sync"

	"mainstem/storage"
	"mainstem/stream"
)

// A commit has two halves. The goroutine of Raft stages the changes of the transaction in a batch. The
// second half writes the batch to the database, publishes the changes and advances the applied index.
//
//	goroutine of Raft   | decide 1, stage 1 | decide 2, stage 2 | wait | decide 3, stage 3 |
//	background                              | write 1, publish 1       | write 2, publish 2 |
//
// With Config.BackgroundCommits, another goroutine runs the second half for a group of many appends. Raft
// then has the results before readers see the data. This is the same state as on a follower: the
// entries are durable in the log, and a linearizable read waits for the applied index. Any other
// read that must see these results calls WaitDecided.
//
// At most one commit runs in the background. Each read of the transaction from the database waits for
// it, so that no decision depends on its progress.

// backgroundAppendsMin is the number of appends from which a commit is worth another goroutine.
const backgroundAppendsMin = 16

// group describes the commands of a commit.
type group struct {
	commands  int
	isAwaited bool // The proposer of an entry may read the database directly after its result.
}

// add counts a command. Probes for leases and renewals by readers accompany every load of appends, and
// their proposers do not depend on the local database.
func (g *group) add(c stream.Command) {
	g.commands++
	switch c.(type) {
	case stream.Append, stream.Touch, stream.Probe:
	default:
		g.isAwaited = true
	}
}

// stagedCommit is the input of the second half. The next commit reuses its memory.
type stagedCommit struct {
	writing sync.WaitGroup // the goroutine that owns the other fields, if there is one
	batch   *storage.Batch
	globals storage.Globals
	changed []committedStream
	records []pendingRecord

	subscriptions subscriptionChanges
}

// commit writes the changes to the database, publishes them to readers, and then advances the
// applied index. Requests that wait for the index therefore find the published data.
func (m *Machine) commit() {
	m.stage()
	m.write()
}

// commitGroup commits at the end of ApplyBatch.
func (m *Machine) commitGroup() {
	if g := m.stage(); !m.backgroundCommits || g.isAwaited || g.commands < backgroundAppendsMin {
		m.finishGroup()
		return
	}
	m.decided.Store(m.staged.globals.Applied)
	m.staged.writing.Go(m.finishGroup)
}

func (m *Machine) finishGroup() {
	m.write()
	m.observer.Committed(m.staged.globals.Applied, m.staged.globals.Term)
}

// stage moves the changes of the transaction to m.staged, and returns their commands.
func (m *Machine) stage() (g group) {
	t, c := m.txn, &m.staged
	changed := t.stage()
	m.removedBytes.Add(t.removedBytes)
	m.late.hasBlocks.Store(t.HasBlocks())
	if t.hasLeftovers || t.tier.state.RecalledIndex > m.leftovers.lastCause.Load() {
		m.leftovers.lastCause.Store(t.globals.Applied)
	}
	t.removedBytes, t.hasLeftovers = 0, false
	c.writing.Wait()
	*c.batch, *t.batch = *t.batch, *c.batch // Parts of the transaction keep the pointer.
	c.records, t.finished = t.finished, t.recycle(c.records)
	c.changed, c.globals = changed, t.globals
	t.subscriptions.moveChanges(&c.subscriptions)
	g, t.group = t.group, group{}
	return g
}

// write writes m.staged to the database, publishes it and advances the applied index. It does not use the transaction.
func (m *Machine) write() {
	c := &m.staged
	m.tallies.committing.Lock()
	if err := m.engine.Commit(c.batch, c.globals); err != nil {
		panic(fmt.Sprintf("fsm: write database: commit entry %d: %v", c.globals.Applied, err))
	}
	m.tallies.update(c.changed)
	m.tallies.committing.Unlock()
	c.batch.Reset()
	m.cache.publish(c.changed, c.records, c.globals.Now)
	m.leases.update(c.changed)
	m.untaken.update(c.changed, c.globals.Now)
	m.notifyFolders(c.changed)
	for _, r := range c.records {
		clear(r.appends) // They refer to the memory of log entries.
	}
	c.changed = nil
	m.subscriptions.publish(&c.subscriptions)
	m.applied.set(c.globals.Applied)
}

// WaitDecided blocks until readers see each entry whose results ApplyBatch has returned. Unlike
// WaitCommitted, it does not wait for a running ApplyBatch or Restore.
func (m *Machine) WaitDecided(ctx context.Context) error {
	return m.applied.wait(ctx, m.decided.Load())
}

// WaitCommitted returns when the entries of all earlier calls of ApplyBatch are in the database. Call it
// before the engine is closed.
func (m *Machine) WaitCommitted() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.staged.writing.Wait()
}
