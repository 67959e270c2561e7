package consensus

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/tasks"
)

// watchdogInterval limits the wait of applySoon. An entry that Raft refuses is noticed at most so much later.
const watchdogInterval = 20 * time.Millisecond

// pendingEntries writes the entries of a leader, and measures for how long they have made no progress.
type pendingEntries struct {
	mu       sync.Mutex // guards the fields below
	count    int
	progress time.Time // when the last entry ended, or when the first of the pending ones began

	// awaited has a channel for the result of each entry for which applySoon waits. Raft passes the memory of an entry on
	// to the machine, so the address of its first byte identifies it.
	awaited  map[*byte]chan any
	watchdog chan struct{} // closed within watchdogInterval; nil before the first entry
}

// apply writes an entry, and returns its complete future. It has no time limit.
func (p *pendingEntries) apply(r *instance, entry []byte) raft.ApplyFuture {
	p.add(1)
	defer p.add(-1)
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
	p.add(1)
	applied, watchdog := p.watch(entry)
	future := r.Apply(entry, watchdogInterval)
	select {
	case result := <-applied:
		p.add(-1)
		finish(result, nil)
	case <-watchdog:
		p.forget(entry)
		go func(future raft.ApplyFuture) {
			if errors.Is(future.Error(), raft.ErrEnqueueTimeout) { // Raft has not taken the entry.
				future = r.Apply(entry, 0)
			}
			err := future.Error()
			p.add(-1)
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

func (p *pendingEntries) add(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == 0 || n < 0 {
		p.progress = time.Now()
	}
	p.count += n
}

// stalledFor returns 0 if no entry is pending.
func (p *pendingEntries) stalledFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == 0 {
		return 0
	}
	return time.Since(p.progress)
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
