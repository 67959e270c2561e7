package consensus

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/tasks"
)

// watchdogInterval limits the wait of applySoon. An entry that Raft refuses is noticed at most so much later.
const watchdogInterval = 20 * time.Millisecond

// pendingEntries writes the entries of a leader, and counts those that Raft has not answered.
type pendingEntries struct {
	count atomic.Int64

	mu sync.Mutex // guards the fields below
	// awaited has a channel for the result of each entry for which applySoon waits. Raft passes the memory of an entry on
	// to the machine, so the address of its first byte identifies it.
	awaited  map[*byte]chan any
	watchdog chan struct{} // closed within watchdogInterval; nil before the first entry
}

// apply writes an entry, and returns its complete future. It has no time limit.
func (p *pendingEntries) apply(r *instance, entry []byte) raft.ApplyFuture {
	p.count.Add(1)
	defer p.count.Add(-1)
	future := r.Apply(entry, 0)
	_ = future.Error() // The future keeps the error for the caller.
	return future
}

// applySoon writes an entry, and passes the result of the machine or the error of Raft to finish. It returns within about
// watchdogInterval. If the entry needs longer, another goroutine calls finish later.
//
// Nothing can interrupt the wait for a future, and a goroutine and a timer for each entry would add two goroutine switches
// to an append. So applySoon gets the result directly from the machine, and all entries share the watchdog. The timer
// in Apply starts only if Raft is busy.
func (p *pendingEntries) applySoon(r *instance, entry []byte, finish func(result any, err error)) {
	p.count.Add(1)
	applied, watchdog := p.watch(entry)
	future := r.Apply(entry, watchdogInterval)
	select {
	case result := <-applied:
		p.count.Add(-1)
		finish(result, nil)
	case <-watchdog:
		p.forget(entry)
		go func(future raft.ApplyFuture) {
			if errors.Is(future.Error(), raft.ErrEnqueueTimeout) { // Raft has not taken the entry.
				future = r.Apply(entry, 0)
			}
			err := future.Error()
			p.count.Add(-1)
			finish(future.Response(), err)
		}(future)
	}
}

// watch returns a channel for the result of an entry, and the watchdog.
func (p *pendingEntries) watch(entry []byte) (<-chan any, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watchdog == nil || tasks.IsClosed(p.watchdog) {
		watchdog := make(chan struct{})
		time.AfterFunc(watchdogInterval, func() { close(watchdog) })
		p.watchdog = watchdog
	}
	applied := make(chan any, 1)
	p.awaited[&entry[0]] = applied
	return applied, p.watchdog
}

func (p *pendingEntries) forget(entry []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.awaited, &entry[0])
}

// applied passes the results of the machine to the calls of applySoon that wait for them.
func (p *pendingEntries) applied(entries []*raft.Log, results []any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, entry := range entries {
		if len(entry.Data) == 0 {
			continue
		}
		if waiter, ok := p.awaited[&entry.Data[0]]; ok {
			delete(p.awaited, &entry.Data[0])
			waiter <- results[i]
		}
	}
}

// pendingMachine reports the results of a machine to pendingEntries. Raft applies only committed entries.
type pendingMachine struct {
	raft.BatchingFSM
	pending *pendingEntries
}

// ApplyBatch implements raft.BatchingFSM.
func (m pendingMachine) ApplyBatch(entries []*raft.Log) []any {
	results := m.BatchingFSM.ApplyBatch(entries)
	m.pending.applied(entries, results)
	return results
}
