package node

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/storage/raftlog"
)

const (
	// segmentSweepInterval is the time between two sweeps of the kept segments. A sweep without work only
	// checks which segments the Raft log still has.
	segmentSweepInterval = 250 * time.Millisecond
	segmentRetryInterval = 5 * time.Second
)

// keptLog implements storage.RaftLog. The database is opened before the log, and writes only afterwards.
type keptLog struct{ *raftlog.Log }

// Uses also works before the log is open, for the metrics of the database.
func (l *keptLog) Uses(id raftlog.SegmentID) bool { return l.Log == nil || l.Log.Uses(id) }

// sweepSegments removes unused data from the kept segments until the Storage is closed.
func (s *Storage) sweepSegments() {
	ctx, cancel := context.WithCancel(context.Background())
	var sweeper errgroup.Group
	sweeper.Go(func() error {
		for delay := segmentSweepInterval; ; {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(delay):
			}
			delay = segmentSweepInterval
			if _, err := s.Engine.SweepSegments(ctx, s.snapshots.OldestIndex()); err != nil && ctx.Err() == nil {
				s.cfg.Log.Warn("removed data stays on the disk until the next attempt", "err", err)
				delay = segmentRetryInterval
			}
		}
	})
	s.opened.Push("sweep of the segments", func() error {
		cancel()
		return sweeper.Wait()
	})
}

// waitForSweep waits until the kept segments have no data that was removed up to an index. The log must have
// released this entry.
func (s *Storage) waitForSweep(ctx context.Context, index uint64) error {
	return waitUntil(ctx, func() (bool, error) {
		sweptTo, err := s.Engine.SweepSegments(ctx, s.snapshots.OldestIndex())
		return sweptTo >= index, err
	})
}
