package consensus

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft uses its log through seven wrappers. raftNode.start builds the stack, and each call passes it from the top:
//
//	earlyLog      sends new entries to the followers before they are stored, so that all disks work at once
//	backlogLog    lets Raft read only a little ahead of the machine
//	logCache      serves the newest entries from memory
//	outlineLog    leaves the data of large entries on the disk until a leader sends or applies them
//	retainingLog  keeps the entries that a member needs when a snapshot removes entries
//	sizedLog      counts bytes, because Raft limits only the number of entries
//	timedLog      detects a blocked disk, so that another node can replace this leader
//	Stores.Log    the log on disk

// earlyLog sends entries to the followers while the leader stores them. The disks of the leader and
// the followers work at the same time, instead of one after the other.
//
// This does not change when an entry is committed. Raft counts this node after it has stored the
// entry, and a follower after Raft itself has requested its response. If the leader fails in
// between, followers may have entries that the leader has not. Raft handles them like any
// uncommitted entries.
type earlyLog struct {
	raft.LogStore
	commits commitIndexer

	mu        sync.Mutex // guards pipelines
	pipelines []*pipeline
}

type commitIndexer interface{ commitIndex() uint64 }

// IsMonotonic implements raft.MonotonicLogStore.
func (l *earlyLog) IsMonotonic() bool { return isMonotonic(l.LogStore) }

// StoreLog implements raft.LogStore.
func (l *earlyLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. Raft calls it from the goroutine that also changes the commit
// index and the leadership. So the commit index that send reads belongs to the term of the entries.
func (l *earlyLog) StoreLogs(entries []*raft.Log) error {
	l.send(entries)
	return l.LogStore.StoreLogs(entries)
}

// send passes commands to the pipelines. A pipeline ignores entries of another term. Changes of the
// members are not sent early, because Raft applies them when they are stored.
func (l *earlyLog) send(entries []*raft.Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	notCommand := func(entry *raft.Log) bool { return entry.Type != raft.LogCommand }
	if len(l.pipelines) == 0 || len(entries) == 0 || slices.ContainsFunc(entries, notCommand) {
		return
	}
	e := earlyEntries{entries: entries, commit: l.commits.commitIndex()}
	for _, p := range l.pipelines {
		select {
		case p.stored <- e:
		default: // the pipeline is busy; Raft sends the entries later
		}
	}
}

func (l *earlyLog) add(p *pipeline) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pipelines = append(l.pipelines, p)
}

func (l *earlyLog) remove(p *pipeline) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pipelines = slices.DeleteFunc(l.pipelines, func(other *pipeline) bool { return other == p })
}

// shutPipelines makes Raft leave its pipelines to a follower.
func (l *earlyLog) shutPipelines(follower raft.ServerID) {
	l.mu.Lock()
	pipelines := slices.Clone(l.pipelines)
	l.mu.Unlock()
	for _, p := range pipelines {
		if p.owner.follower() == follower {
			_ = p.shut() // Raft gets an error for its next request
		}
	}
}

// logCache keeps the newest entries in memory for followers and for the machine. The cache of
// hashicorp/raft limits the number of entries and not their size.
type logCache struct {
	raft.LogStore
	max int

	mu      sync.RWMutex // guards the fields below
	entries []raft.Log   // ascending, without gaps; a pointer would keep Raft's future with all results
	bytes   int          // memory of the entries
}

// cachedEntriesMax is the distance from which a follower is behind, and gets its entries from the files of the log.
const cachedEntriesMax = 128

func newLogCache(s raft.LogStore, max int) *logCache { return &logCache{LogStore: s, max: max} }

// IsMonotonic implements raft.MonotonicLogStore.
func (c *logCache) IsMonotonic() bool { return isMonotonic(c.LogStore) }

// GetLog implements raft.LogStore.
func (c *logCache) GetLog(index uint64, entry *raft.Log) error {
	if c.find(index, entry) {
		return nil
	}
	return c.LogStore.GetLog(index, entry)
}

func (c *logCache) find(index uint64, entry *raft.Log) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if len(c.entries) == 0 || index < c.entries[0].Index || index-c.entries[0].Index >= uint64(len(c.entries)) {
		return false
	}
	*entry = c.entries[index-c.entries[0].Index]
	return true
}

// StoreLog implements raft.LogStore.
func (c *logCache) StoreLog(entry *raft.Log) error { return c.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (c *logCache) StoreLogs(entries []*raft.Log) error {
	if err := c.LogStore.StoreLogs(entries); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, entry := range entries {
		if n := len(c.entries); n > 0 && entry.Index != c.entries[n-1].Index+1 {
			c.clear()
		}
		c.entries = append(c.entries, *entry)
		c.bytes += memoryOf(entry)
	}
	for c.bytes > c.max || len(c.entries) > cachedEntriesMax {
		c.bytes -= memoryOf(&c.entries[0])
		c.entries[0] = raft.Log{} // the garbage collector can free the data
		c.entries = c.entries[1:]
	}
	return nil
}

// DeleteRange implements raft.LogStore. It also empties the cache.
func (c *logCache) DeleteRange(min, max uint64) error {
	c.mu.Lock()
	c.clear()
	c.mu.Unlock()
	return c.LogStore.DeleteRange(min, max)
}

// clear empties the cache. The caller holds mu.
func (c *logCache) clear() { c.entries, c.bytes = nil, 0 }

// memoryOf returns the memory that an entry uses. The buffer of a batch may be larger than its data.
func memoryOf(entry *raft.Log) int { return cap(entry.Data) + cap(entry.Extensions) + entryOverhead }

// entryOverhead is the memory of an entry without its data.
const entryOverhead = 128

// retainingLog is the log as Raft uses it. It does not remove the trailing entries, or those that a member needs after a
// snapshot. It also keeps the entry at the index of the newest snapshot: Raft reads its term from
// the log as soon as there is a newer snapshot than the one that was sent.
type retainingLog struct {
	*sizedLog
	transfers   *snapshotTransfers
	snapshots   raft.SnapshotStore
	removableTo func(first, last uint64) uint64
}

// GetLog implements raft.LogStore. If the log begins after the newest snapshot, it returns the term
// of the last entry in the snapshot, which is all that Raft needs. Otherwise a follower that has
// just received this snapshot would reject the next entries and receive the snapshot again and
// again. This happens to a member that was removed and added again.
func (l retainingLog) GetLog(index uint64, entry *raft.Log) error {
	if index == 1 { // raft-wal still returns deleted entries of the file that it writes; see logTruncater.prepareAwaited.
		if first, err := l.FirstIndex(); err == nil && first > 1 {
			return raft.ErrLogNotFound
		}
	}
	err := l.sizedLog.GetLog(index, entry)
	if !errors.Is(err, raft.ErrLogNotFound) || index <= 1 { // at index 1, Raft needs the entry itself
		return err
	}
	snapshots, listErr := l.snapshots.List()
	if listErr != nil || len(snapshots) == 0 || snapshots[0].Index != index {
		return err
	}
	*entry = raft.Log{Index: index, Term: snapshots[0].Term, Type: raft.LogNoop}
	return nil
}

// DeleteRange implements raft.LogStore. It only limits the removal of the oldest entries.
func (l retainingLog) DeleteRange(from, to uint64) error {
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	if from <= first && to < last {
		snapshots, err := l.snapshots.List()
		if err != nil {
			return err
		}
		if len(snapshots) > 0 {
			to = min(to, snapshots[0].Index-1)
		}
		if to = l.transfers.truncatableTo(min(to, l.removableTo(first, last))); to < from {
			return nil // Raft tries again after the next snapshot
		}
	}
	return l.sizedLog.DeleteRange(from, to)
}

// sizedLog counts the bytes that this process stores in the log.
type sizedLog struct {
	raft.LogStore

	mu     sync.Mutex // guards the fields below
	last   uint64     // index of the newest entry that this process has stored
	bytes  uint64     // that this process has stored
	marked uint64     // value of bytes at the last call of mark
}

func newSizedLog(s raft.LogStore) *sizedLog { return &sizedLog{LogStore: s} }

// IsMonotonic implements raft.MonotonicLogStore.
func (t *sizedLog) IsMonotonic() bool { return isMonotonic(t.LogStore) }

// StoreLog implements raft.LogStore.
func (t *sizedLog) StoreLog(l *raft.Log) error { return t.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (t *sizedLog) StoreLogs(logs []*raft.Log) error {
	if err := t.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range logs {
		t.bytes += uint64(len(l.Data))
		t.last = l.Index
	}
	return nil
}

// storedSinceMark returns the number of bytes that were stored since the last call of mark.
func (t *sizedLog) storedSinceMark() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bytes - t.marked
}

// stored returns the number of bytes that this process has stored.
func (t *sizedLog) stored() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bytes
}

// lastIndex returns the index of the newest entry that this process has stored.
func (t *sizedLog) lastIndex() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last
}

func (t *sizedLog) mark() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.marked = t.bytes
}

const (
	// blockedElections is the time after which a write counts as blocked, in election timeouts.
	blockedElections = 2
	// blockedPause is the time between two checks of a blocked write.
	blockedPause = 20 * time.Millisecond
	// syncBytes is the amount of data that counts like one fsync. A large entry does not make a disk slow.
	syncBytes = 1 << 20
)

// timedLog measures the writes to the log, and detects one that takes long. The main goroutine of Raft
// waits for the disk of the leader, while other goroutines continue to send heartbeats. So the leader
// would remain the leader.
type timedLog struct {
	raft.LogStore
	limit   func() time.Duration // raftNode.blockedLimit
	times   *writeTimes
	log     *slog.Logger
	created time.Time
	begun   atomic.Int64 // start of the current write in nanoseconds since created, plus 1; 0 if there is none
}

func newTimedLog(s raft.LogStore, limit func() time.Duration, times *writeTimes, log *slog.Logger) *timedLog {
	return &timedLog{LogStore: s, limit: limit, times: times, log: log, created: time.Now()}
}

// IsMonotonic implements raft.MonotonicLogStore.
func (t *timedLog) IsMonotonic() bool { return isMonotonic(t.LogStore) }

// StoreLog implements raft.LogStore.
func (t *timedLog) StoreLog(l *raft.Log) error { return t.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. Raft calls it from one goroutine.
func (t *timedLog) StoreLogs(logs []*raft.Log) error {
	begun := time.Since(t.created)
	t.begun.Store(int64(begun) + 1)
	err := t.LogStore.StoreLogs(logs)
	t.begun.Store(0)
	took, bytes := time.Since(t.created)-begun, 0
	for _, l := range logs {
		bytes += len(l.Data)
	}
	t.times.add(took, 1+bytes/syncBytes)
	if took > t.limit() {
		t.log.Warn("a write to the raft log took long; another node replaces a leader in this time", "took", took,
			"limit", t.limit())
	}
	return err
}

// blocked reports whether the current write has exceeded the limit.
func (t *timedLog) blocked() bool { return t.blockedFor(t.limit()) }

func (t *timedLog) blockedFor(d time.Duration) bool {
	begun := t.begun.Load()
	return begun != 0 && time.Since(t.created)-time.Duration(begun) > d
}

// isMonotonic reports whether a store accepts only consecutive entries.
func isMonotonic(s raft.LogStore) bool {
	m, ok := s.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}
