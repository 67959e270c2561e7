package consensus

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/diskspace"
	"mainstem/stream"
)

const (
	// logCheckInterval is the time between two checks of the log size.
	logCheckInterval = time.Second
	// diskLowDivisor and diskFullDivisor divide the size limits of the log on a disk with little or
	// no free space.
	diskLowDivisor, diskFullDivisor = 4, 16
	// reclaimInterval is the time between two snapshots that free disk space. It doubles up to
	// reclaimIntervalMax while nothing is written.
	reclaimInterval    = 5 * time.Second
	reclaimIntervalMax = 5 * time.Minute
)

// logTruncater limits the size of the log. Raft limits only the number of entries, and an entry may
// have a hundred bytes or a megabyte.
type logTruncater struct {
	cfg       Config
	log       *slog.Logger
	node      *raftNode
	submit    func(context.Context, stream.Command, StageFunc) (stream.Result, error)
	requested atomic.Bool   // a snapshot was requested
	droppedTo atomic.Uint64 // see Group.DropLog
	disk      atomic.Value
	reclaim   reclaim // only used by run
}

func (t *logTruncater) diskLevel() diskspace.Level {
	level, _ := t.disk.Load().(diskspace.Level)
	return level
}

// run checks the log until ctx ends.
func (t *logTruncater) run(ctx context.Context) {
	tick := time.NewTicker(logCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		t.check(ctx, t.node.current.Load())
	}
}

// check takes a snapshot if the log has grown too much. Raft then truncates the log.
func (t *logTruncater) check(ctx context.Context, r *instance) {
	level := t.diskLevel()
	if err := t.limitTrailing(r, divisorOf(level)); err != nil {
		t.log.Warn("the number of log entries to keep was not changed", "err", err)
	}
	released := r.transport.transfers.review(transferBytesMax(level, t.cfg.SnapshotBytes))
	requested := t.requested.Swap(false) || released
	if !requested && r.log.storedSinceMark() < t.cfg.SnapshotBytes/divisorOf(level) &&
		!t.reclaim.due(level, r.log.stored()) {
		return
	}
	r.log.mark()
	err := r.Snapshot().Error()
	if requested && errors.Is(err, raft.ErrNothingNewToSnapshot) {
		// After a start, Raft takes no snapshot until it has applied an entry. An idle cluster writes none.
		_, _ = t.submit(ctx, stream.OpenSession{}, nil) // The next check repeats it.
		t.requested.Store(true)
	}
	if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) || errors.Is(err, raft.ErrRaftShutdown) {
		return
	}
	t.log.Warn("no snapshot was taken, so the log continues to grow", "err", err)
	if requested {
		t.requested.Store(true)
	}
}

// limitTrailing sets the number of entries that Raft keeps after a snapshot, so that they have at
// most TrailingBytes.
func (t *logTruncater) limitTrailing(r *instance, divisor uint64) error {
	now := r.ReloadableConfig()
	keep := max(1, r.log.newest(t.cfg.TrailingBytes/divisor, t.cfg.TrailingLogs/divisor))
	if keep = t.entriesAfterDrop(r, keep); keep == now.TrailingLogs {
		return nil
	}
	now.TrailingLogs = keep
	return r.ReloadConfig(now)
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

// reclaim determines when a node with a full disk takes snapshots. A snapshot truncates the log and
// replaces an older snapshot, which may contain deleted data. The compaction after it may free more
// data, which only the next snapshot releases.
type reclaim struct {
	interval time.Duration // until the next snapshot; 0 while the disk is not full
	written  uint64        // size of the log at the last snapshot
	at       time.Time     // of the last snapshot
}

// due reports whether a snapshot should be taken now. written is the number of bytes that were
// stored in the log.
func (r *reclaim) due(level diskspace.Level, written uint64) bool {
	switch {
	case level != diskspace.Full:
		r.interval = 0
		return false
	case r.interval == 0, written != r.written:
		if r.interval > 0 && time.Since(r.at) < reclaimInterval {
			return false
		}
		r.interval = reclaimInterval
	case time.Since(r.at) < r.interval:
		return false
	default:
		r.interval = min(2*r.interval, reclaimIntervalMax)
	}
	r.written, r.at = written, time.Now()
	return true
}
