package sim

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/storage/raftlog"
)

// pace adds virtual time to each write to the Raft log and the stable store of a node. In a synctest
// bubble, a real disk write takes no virtual time.
type pace struct{ write atomic.Int64 }

// Set changes the time of each later write.
func (p *pace) Set(write time.Duration) { p.write.Store(int64(write)) }

func (p *pace) wait() { time.Sleep(time.Duration(p.write.Load())) }

// slowLog is a Raft log whose writes take time. It does not change after a failed fsync of any file.
type slowLog struct {
	*raftlog.Log
	disk *disk
}

// StoreLog implements raft.LogStore.
func (l slowLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l slowLog) StoreLogs(entries []*raft.Log) error {
	l.disk.pace.wait()
	if l.disk.hasFailed.Load() {
		return errFailedSync
	}
	return l.Log.StoreLogs(entries)
}

// DeleteRange implements raft.LogStore.
func (l slowLog) DeleteRange(first, last uint64) error {
	if l.disk.hasFailed.Load() {
		return errFailedSync
	}
	return l.Log.DeleteRange(first, last)
}

// slowStable is a stable store whose writes take time.
type slowStable struct {
	raft.StableStore
	pace *pace
}

// Set implements raft.StableStore.
func (s slowStable) Set(key, value []byte) error {
	s.pace.wait()
	return s.StableStore.Set(key, value)
}

// SetUint64 implements raft.StableStore.
func (s slowStable) SetUint64(key []byte, value uint64) error {
	s.pace.wait()
	return s.StableStore.SetUint64(key, value)
}

// SetVote implements consensus.VoteSetter.
func (s slowStable) SetVote(term uint64, candidate []byte) error {
	s.pace.wait()
	return s.StableStore.(*raftlog.Stable).SetVote(term, candidate)
}
