package consensus

import (
	"cmp"

	"mainstem/internal/diskspace"
)

const (
	// defaultTrailingLogs is the number of entries that remain before the end of the shortest log of a member. The last
	// entries of that member can come from a leader that was replaced.
	defaultTrailingLogs = 10240
	// BaseTrailingBytes is the budget without Config.TrailingBytes, however small the database is.
	BaseTrailingBytes = 512 << 20
	// The extended budget is at most one in roomShare of the room that is left, so a third of the room without the log.
	roomShare = 2
)

// removableTo returns the last entry that a snapshot may remove from a log from first to last. The log keeps what a member
// lacks, within a budget of bytes. Config.TrailingLogs replaces the members by a fixed number. DropLog overrides both.
func (t *logTruncater) removableTo(first, last uint64) uint64 {
	level, end := t.diskLevel(), last
	budget := t.trailingBytes(level)
	beyond := t.beforeBudget(budget, last)
	if t.cfg.TrailingLogs == 0 {
		end = t.shortestLogEnd(first, last)
		if half := t.beforeBudget(budget/2, last); half < end { // The other half would hold only entries that all members have.
			beyond = half
		}
	}
	extended := t.extendedBytes(first, last)
	t.isExtended.Store(extended > 0)
	if extended > 0 {
		beyond = t.beforeBudget(extended, last)
	}
	kept := cmp.Or(t.cfg.TrailingLogs, defaultTrailingLogs) / divisorOf(level)
	return max(end-min(end, kept), beyond, t.droppedTo.Load())
}

// extendedBytes returns a budget above BaseTrailingBytes if that saves a member a snapshot, and otherwise 0. The entries that
// the member lacks must be smaller than the data of a snapshot, and leave ample room on the disk.
func (t *logTruncater) extendedBytes(first, last uint64) uint64 {
	if !t.canExtend() || divisorOf(t.diskLevel()) > 1 {
		return 0
	}
	beforeBase := t.beforeBudget(BaseTrailingBytes, last)
	if beforeBase < first {
		return 0
	}
	budget := uint64(max(min(t.cfg.Replica.DataBytes(), t.cfg.Replica.Room(false)/roomShare), 0))
	budget = min(budget, cmp.Or(t.cfg.ExtendedBytesMax, budget))
	if budget <= BaseTrailingBytes || t.shortestLogEnd(max(first, t.beforeBudget(budget, last)+1), last) > beforeBase {
		return 0
	}
	return budget
}

// canExtend is false if a setting limits the log, and on a read replica, which never sends entries.
func (t *logTruncater) canExtend() bool {
	return t.cfg.TrailingBytes == 0 && t.cfg.TrailingLogs == 0 && !t.cfg.ReadReplica
}

// inherit notes the log that the previous process has left. It is called before Raft starts.
func (t *logTruncater) inherit(log LogStore) {
	first, _ := log.FirstIndex() // Raft reports a log that cannot be read.
	t.lastAtStart, _ = log.LastIndex()
	t.isExtended.Store(t.canExtend() && first > 0 && t.beforeBudget(BaseTrailingBytes, 0) >= first)
}

// hasExtensionEnded reports once that the extended budget no longer applies. The space must not wait for the next regular
// snapshot, which an idle cluster never takes.
func (t *logTruncater) hasExtensionEnded(r *instance) bool {
	if !t.isExtended.Load() {
		return false
	}
	first, err := r.log.FirstIndex()
	return err == nil && t.extendedBytes(first, r.LastIndex()) == 0 && t.isExtended.Swap(false)
}

// shortestLogEnd returns the lowest index after which a member continues, among those that can do so with a log from first
// to last. A member that has not reported since the start of this node can lack all entries, and lacks those since then.
func (t *logTruncater) shortestLogEnd(first, last uint64) uint64 {
	for _, s := range t.node.servers() {
		end := t.reports.continuesAfter(string(s.ID))
		if needsSnapshot := cmp.Or(end, t.lastAtStart)+1 < first; !needsSnapshot && string(s.ID) != t.cfg.NodeID {
			last = min(last, end)
		}
	}
	return last
}

// trailingBytes returns the budget for the entries that remain after a snapshot. Appends need the space of a tight disk
// more than an absent member does.
func (t *logTruncater) trailingBytes(level diskspace.Level) uint64 {
	base := cmp.Or(t.cfg.TrailingBytes, BaseTrailingBytes)
	budget := base / divisorOf(level)
	if level == diskspace.Low {
		room := uint64(max(t.cfg.Replica.Room(false), 0))
		return min(budget, max(room, base/diskFullDivisor))
	}
	return budget
}

// beforeBudget returns the last entry before those that fit into a budget. It returns last for a log that cannot be
// measured, so that a snapshot removes the damage.
func (t *logTruncater) beforeBudget(bytes, last uint64) uint64 {
	first, err := t.sizes.FirstWithin(bytes)
	if err != nil {
		return last
	}
	return max(first, 1) - 1
}

// hasOutgrownBudget reports whether the budget has halved, and the log exceeds it. Only a snapshot shortens the log.
func (t *logTruncater) hasOutgrownBudget(r *instance, level diskspace.Level) bool {
	budget := t.trailingBytes(level)
	if budget > t.checkedBudget/2 {
		t.checkedBudget = max(t.checkedBudget, budget)
		return false
	}
	t.checkedBudget = budget
	first, err := r.log.FirstIndex()
	return err == nil && first != 0 && t.beforeBudget(budget, first) >= first
}
