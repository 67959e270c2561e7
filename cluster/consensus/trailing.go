package consensus

import (
	"cmp"

	"mainstem/internal/diskspace"
)

// defaultTrailingLogs is the number of entries that remain before the end of the shortest log of a member. The last
// entries of that member can come from a leader that was replaced.
const defaultTrailingLogs = 10240

// removableTo returns the last entry that a snapshot may remove from a log from first to last. The log keeps what a member
// lacks, within a budget of bytes. Config.TrailingLogs replaces the members by a fixed number. DropLog overrides both.
func (t *logTruncater) removableTo(first, last uint64) uint64 {
	level, end := t.diskLevel(), last
	budget := t.trailingBytes(level)
	if t.cfg.TrailingLogs == 0 {
		end = t.shortestLogEnd(first, last)
		if t.beforeBudget(budget/2, last) < end { // The other half would hold only entries that all members have.
			budget /= 2
		}
	}
	kept := cmp.Or(t.cfg.TrailingLogs, defaultTrailingLogs) / divisorOf(level)
	return max(end-min(end, kept), t.beforeBudget(budget, last), t.droppedTo.Load())
}

// shortestLogEnd returns the lowest last index of the members that can continue with a log from first to last. A member
// that has not reported since the start of this node can lack all entries.
func (t *logTruncater) shortestLogEnd(first, last uint64) uint64 {
	for _, s := range t.node.servers() {
		end, _ := t.reports.logEnd(string(s.ID))
		if needsSnapshot := end > 0 && end+1 < first; !needsSnapshot && string(s.ID) != t.cfg.NodeID {
			last = min(last, end)
		}
	}
	return last
}

// trailingBytes returns the budget for the entries that remain after a snapshot. Appends need the space of a tight disk
// more than an absent member does.
func (t *logTruncater) trailingBytes(level diskspace.Level) uint64 {
	budget := t.cfg.TrailingBytes / divisorOf(level)
	if level == diskspace.Low {
		room := uint64(max(t.cfg.Replica.Room(false), 0))
		return min(budget, max(room, t.cfg.TrailingBytes/diskFullDivisor))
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
