package consensus

import (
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

	checkedBudget uint64      // see hasOutgrownBudget; only check uses it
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
	isTooLong := t.hasOutgrownBudget(r, level) || t.hasExtensionEnded(r)
	requested := t.requested.Swap(false) || released || isAwaited || isTooLong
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
