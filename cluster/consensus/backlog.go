package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// backlogBytesMax is the memory of the entries that can wait for the machine.
const backlogBytesMax = 16 << 20

// backlogLog limits the committed entries that Raft has read and the machine has not begun to apply. Raft queues 1,024 of
// them whatever their size. After a restart it reads much faster than the machine applies, so a node would need the memory
// for its whole log at each start.
//
// A read waits only while the machine runs. An idle machine may wait for this very read, because Raft sends whole batches.
type backlogLog struct {
	raft.LogStore
	commits commitIndexer
	max     int

	mu         sync.Mutex // guards the fields below
	progress   sync.Cond
	waiting    []waitingEntry // ascending
	bytes      int            // of waiting
	newest     uint64         // highest index that has been in waiting or in the machine
	isApplying bool
}

type waitingEntry struct {
	index uint64
	bytes int
}

func newBacklogLog(s raft.LogStore, commits commitIndexer, max int) *backlogLog {
	l := &backlogLog{LogStore: s, commits: commits, max: max}
	l.progress.L = &l.mu
	return l
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l *backlogLog) IsMonotonic() bool { return isMonotonic(l.LogStore) }

// GetLog implements raft.LogStore. Entries that are not committed never wait, so that a leader can replicate them.
func (l *backlogLog) GetLog(index uint64, entry *raft.Log) error {
	if err := l.LogStore.GetLog(index, entry); err != nil || index > l.commits.commitIndex() {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for index > l.newest && l.isApplying && l.bytes > l.max {
		l.progress.Wait()
	}
	if index > l.newest {
		l.waiting = append(l.waiting, waitingEntry{index, len(entry.Data)})
		l.newest, l.bytes = index, l.bytes+len(entry.Data)
	}
	return nil
}

// waitingBytes returns the size of the entries that wait for the machine.
func (l *backlogLog) waitingBytes() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

// beginApply notes that the machine has taken all entries up to an index.
func (l *backlogLog) beginApply(last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.waiting) > 0 && l.waiting[0].index <= last {
		l.bytes -= l.waiting[0].bytes
		l.waiting = l.waiting[1:]
	}
	l.newest, l.isApplying = max(l.newest, last), true
	l.progress.Broadcast()
}

func (l *backlogLog) endApply() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isApplying = false
	l.progress.Broadcast()
}

// backlogMachine reports the progress of a machine to a backlogLog.
type backlogMachine struct {
	raft.BatchingFSM
	log *backlogLog
}

// ApplyBatch implements raft.BatchingFSM. Raft passes no empty batch.
func (m backlogMachine) ApplyBatch(logs []*raft.Log) []any {
	m.log.beginApply(logs[len(logs)-1].Index)
	defer m.log.endApply()
	return m.BatchingFSM.ApplyBatch(logs)
}
