package consensus

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/conditions"
	"mainstem/internal/diskspace"
	"mainstem/internal/tasks"
	"mainstem/stream"
)

const (
	// logCheckInterval is the time between two checks of the log size.
	logCheckInterval = time.Second
	// diskLowDivisor and diskFullDivisor divide the size limits of the log on a disk with little or
	// no free space.
	diskLowDivisor, diskFullDivisor = 4, 16
)

// logTruncater limits the size of the log. Raft limits only the number of entries, and an entry may
// have a hundred bytes or a megabyte. trailing.go decides which entries remain after a snapshot.
type logTruncater struct {
	cfg       Config
	log       *slog.Logger
	node      *raftNode
	reports   *reports
	snapshots SnapshotStore
	sizes     MeasuredLog
	submit    func(context.Context, stream.Command, StageFunc) (stream.Result, error)
	requested atomic.Bool   // a snapshot was requested
	droppedTo atomic.Uint64 // see Group.DropLog
	disk      atomic.Value

	checkedBudget uint64      // the highest budget since it last halved; only check uses it
	lastAtStart   uint64      // end of the log at the start of this node
	isExtended    atomic.Bool // The last snapshot has left more than BaseTrailingBytes.
}

func (t *logTruncater) diskLevel() diskspace.Level {
	level, _ := t.disk.Load().(diskspace.Level)
	return level
}

// run checks the log until ctx ends.
func (t *logTruncater) run(ctx context.Context) {
	for {
		select {
		case <-tasks.NextTick(logCheckInterval):
		case <-ctx.Done():
			return
		}
		t.check(ctx, t.node.current.Load())
	}
}

// check takes a snapshot if the log has grown too much. Raft then truncates the log.
func (t *logTruncater) check(ctx context.Context, r *instance) {
	if t.cfg.Replica.Awaited() > 0 {
		return // This node has neither a log nor a database.
	}
	level, isAwaited := t.diskLevel(), t.prepareAwaited(r)
	released := r.transport.transfers.review()
	t.reviewBudget(r, level)
	requested := t.requested.Swap(false) || released || isAwaited
	if !requested && r.log.storedSinceMark() < t.cfg.SnapshotBytes/divisorOf(level) {
		return
	}
	const noSnapshot = "no snapshot was taken"
	err := r.snapshot(ctx)
	if requested && errors.Is(err, raft.ErrNothingNewToSnapshot) {
		// After a start, Raft takes no snapshot until it has applied an entry. An idle cluster writes none.
		_, _ = t.submit(ctx, stream.OpenSession{}, nil) // The next check repeats it.
		t.requested.Store(true)
	}
	if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) || ctx.Err() != nil {
		t.cfg.Conditions.End(conditions.WorkFailing, noSnapshot)
		return
	}
	t.cfg.Conditions.Observe(conditions.WorkFailing, noSnapshot, err)
	t.log.Warn("no snapshot was taken, so the log continues to grow", "err", err)
	if requested {
		t.requested.Store(true)
	}
}

// reviewBudget requests a snapshot if the budget has halved and the log exceeds it, or if the extension has ended. Only a
// snapshot shortens the log, and an idle cluster never takes a regular one.
func (t *logTruncater) reviewBudget(r *instance, disk diskspace.Level) {
	budget := trailingBudget(t.cfg, disk, t.cfg.Replica.Room(false))
	hasHalved := budget <= t.checkedBudget/2
	if hasHalved || budget > t.checkedBudget {
		t.checkedBudget = budget
	}
	wasExtended := t.isExtended.Load()
	if !hasHalved && !wasExtended {
		return
	}
	first, err := r.log.FirstIndex()
	if err != nil {
		return // Raft reports a log that cannot be read.
	}
	log := t.measure(first, r.LastIndex())
	if hasHalved && log.exceedsBudget() || wasExtended && !log.isExtended() {
		t.isExtended.Store(false)
		t.requested.Store(true)
	}
}

// inherit notes the log that the previous process has left. It is called before Raft starts.
func (t *logTruncater) inherit(log LogStore) {
	first, _ := log.FirstIndex() // Raft reports a log that cannot be read.
	t.lastAtStart, _ = log.LastIndex()
	t.isExtended.Store(t.cfg.allowsExtension() && first > 0 && t.beyond(BaseTrailingBytes, 0) >= first)
}

// removableTo returns the last entry that a snapshot removes from a log from first to last, and notes its budget.
func (t *logTruncater) removableTo(first, last uint64) uint64 {
	log := t.measure(first, last)
	t.isExtended.Store(log.isExtended())
	return log.firstToKeep() - 1
}

// measure reads the disk, the database, the log and the reports of the members, each once.
func (t *logTruncater) measure(first, last uint64) trailingLog {
	disk, room := t.diskLevel(), t.cfg.Replica.Room(false)
	budget, extended := trailingBudget(t.cfg, disk, room), extendedBudget(t.cfg, disk, room, t.cfg.Replica.DataBytes())
	log := trailingLog{
		first: first, last: last, lastAtStart: t.lastAtStart, droppedTo: t.droppedTo.Load(),
		margin: cmp.Or(t.cfg.TrailingLogs, defaultTrailingLogs) / divisorOf(disk), isFixed: t.cfg.TrailingLogs != 0,
		beyondHalf: t.beyond(budget/2, last), beyondBudget: t.beyond(budget, last), canExtend: extended > 0,
	}
	if log.canExtend {
		log.beyondExtended = t.beyond(extended, last)
	}
	for _, s := range t.node.servers() {
		if string(s.ID) != t.cfg.NodeID {
			log.memberEnds = append(log.memberEnds, t.reports.continuesAfter(string(s.ID)))
		}
	}
	return log
}

// beyond returns the last entry before those that fit into a budget. It returns last for a log that cannot be measured, so
// that a snapshot removes the damage.
func (t *logTruncater) beyond(bytes, last uint64) uint64 {
	first, err := t.sizes.FirstWithin(bytes)
	if err != nil {
		return last
	}
	return max(first, 1) - 1
}

// refreshSnapshot returns the ID of the snapshot to send instead of the newest one, id. It takes a new one if another voter has
// already removed the entries after that one. If that voter were elected during the transfer, it would send a second snapshot.
func (t *logTruncater) refreshSnapshot(ctx context.Context, id string) string {
	if !t.node.isLeader() { // Raft opens the snapshot to restore it.
		return id
	}
	index, err := newestSnapshotIndex(t.snapshots)
	lacksLog := func(s raft.Server) bool { return s.Suffrage == raft.Voter && t.reports.logStart(string(s.ID)) > index }
	r := t.node.current.Load()
	if err != nil || r.AppliedIndex() <= index || !slices.ContainsFunc(t.node.servers(), lacksLog) {
		return id
	}
	if err := r.snapshot(ctx); err != nil {
		t.log.Debug("a member receives an older snapshot", "err", err)
	}
	if all, err := t.snapshots.List(); err == nil && len(all) > 0 {
		return all[0].ID
	}
	return id
}

// snapshot takes a snapshot. Raft begins it only after it has received the snapshot of a leader, which can take hours.
func (r *instance) snapshot(ctx context.Context) error {
	r.log.mark()
	return await(ctx, func() raft.Future { return r.Snapshot() })
}

// divisorOf returns the divisor for the size limits of the log. With a smaller log, a member that
// was away needs a snapshot sooner.
func divisorOf(level diskspace.Level) uint64 {
	switch level {
	case diskspace.Low:
		return diskLowDivisor
	case diskspace.Full:
		return diskFullDivisor
	}
	return 1
}
