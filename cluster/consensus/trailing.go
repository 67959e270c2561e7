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

// trailingLog has the inputs of the rule that decides which entries remain after a snapshot. logTruncater.measure gathers
// them, and the methods are pure.
//
// The log keeps what a member lacks, within a budget of bytes. The budget is extended while that saves a member a snapshot.
type trailingLog struct {
	first, last uint64
	memberEnds  []uint64 // index after which each other member continues; 0 if it has not reported
	lastAtStart uint64   // end of the log at the start of this node

	margin    uint64 // entries that remain before the end of the shortest log
	isFixed   bool   // Config.TrailingLogs: the margin counts from the end of this log, whatever the members lack
	droppedTo uint64 // Group.DropLog, which overrides the rest

	// The last entries before those that fit into half of the budget, into the budget, and into the extended budget.
	beyondHalf, beyondBudget, beyondExtended uint64
	canExtend                                bool // There is an extended budget.
}

// firstToKeep returns the first entry that a snapshot must leave in the log.
func (l trailingLog) firstToKeep() uint64 {
	end, beyond := l.last, l.beyondBudget
	if !l.isFixed {
		end = l.shortestLogEnd(l.first)
	}
	switch {
	case l.isExtended():
		beyond = l.beyondExtended
	case !l.isFixed && l.beyondHalf < end: // The other half would hold only entries that all members have.
		beyond = l.beyondHalf
	}
	return max(end-min(end, l.margin), beyond, l.droppedTo) + 1
}

// isExtended reports whether a member lacks more than the budget, but no more than the extended budget.
func (l trailingLog) isExtended() bool {
	return l.canExtend && l.exceedsBudget() && l.shortestLogEnd(max(l.first, l.beyondExtended+1)) <= l.beyondBudget
}

func (l trailingLog) exceedsBudget() bool { return l.first != 0 && l.beyondBudget >= l.first }

// shortestLogEnd returns the lowest index after which a member continues, among those that can do so with a log that begins
// at first. A member that has not reported since the start of this node can lack all entries, and lacks those since then.
func (l trailingLog) shortestLogEnd(first uint64) uint64 {
	shortest := l.last
	for _, end := range l.memberEnds {
		if needsSnapshot := cmp.Or(end, l.lastAtStart)+1 < first; !needsSnapshot {
			shortest = min(shortest, end)
		}
	}
	return shortest
}

// trailingBudget returns the bytes of the entries that remain after a snapshot. Appends need the space of a tight disk
// more than an absent member does.
func trailingBudget(cfg Config, disk diskspace.Level, room int64) uint64 {
	base := cmp.Or(cfg.TrailingBytes, BaseTrailingBytes)
	budget := base / divisorOf(disk)
	if disk == diskspace.Low {
		return min(budget, max(uint64(max(room, 0)), base/diskFullDivisor))
	}
	return budget
}

// extendedBudget returns a budget above BaseTrailingBytes, or 0 if there is none. The entries must be smaller than the data
// of a snapshot, and leave ample room on the disk.
func extendedBudget(cfg Config, disk diskspace.Level, room, dataBytes int64) uint64 {
	budget := uint64(max(min(dataBytes, room/roomShare), 0))
	budget = min(budget, cmp.Or(cfg.ExtendedBytesMax, budget))
	if !cfg.allowsExtension() || divisorOf(disk) > 1 || budget <= BaseTrailingBytes {
		return 0
	}
	return budget
}

// allowsExtension is false if a setting limits the log, and on a read replica, which never sends entries.
func (c Config) allowsExtension() bool {
	return c.TrailingBytes == 0 && c.TrailingLogs == 0 && !c.ReadReplica
}
