package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"mainstem/cluster"
	"mainstem/internal/diskspace"
)

// Further writes replace deleted data in the tables, the snapshot, the log and the caches. Without writes, it
// would stay there. An idle node therefore shrinks after streams have expired or were deleted.
const (
	// shrinkIdle is the time without a change of the stored bytes after which a node is idle.
	// It doubles, up to shrinkIdleMax, each time that writes interrupt a shrink.
	shrinkIdle    = 5 * time.Second
	shrinkIdleMax = 10 * time.Minute
	// A node shrinks after it has removed shrinkBytesMin, and one in shrinkShare of the bytes that it still has.
	// Its work is thus proportional to the removed data.
	shrinkBytesMin = 1 << 20
	shrinkShare    = 8
	// shrinkRetryPause follows a failure.
	shrinkRetryPause = time.Minute
)

var errWritesResumed = errors.New("writes have resumed")

// storedBytes changes with nearly every write and removal.
type storedBytes struct{ present, removed uint64 }

// isShrinkDue compares the bytes now with those of the last check. shrunk is the value of removed at the last shrink.
func (now storedBytes) isShrinkDue(earlier storedBytes, shrunk uint64) bool {
	return now == earlier && now.removed-shrunk >= max(shrinkBytesMin, now.present/shrinkShare)
}

// shrinker decides when a node shrinks.
type shrinker struct {
	stored    func() storedBytes
	canShrink func(context.Context) bool
	shrink    func(context.Context) error
	log       *slog.Logger
}

// shrinkWhenIdle runs until ctx ends.
func (n *Node) shrinkWhenIdle(ctx context.Context) {
	shrinker{
		stored: func() storedBytes {
			g := n.Engine.Globals()
			return storedBytes{g.Stored + g.Usage.Bytes, n.Machine.RemovedBytes()}
		},
		canShrink: func(ctx context.Context) bool {
			return canShrink(n.Cluster.Status(ctx), n.Space != nil && n.Space.Status().Level == diskspace.Full)
		},
		shrink: n.shrink, log: n.cfg.Log,
	}.run(ctx)
}

func (s shrinker) run(ctx context.Context) {
	var earlier storedBytes
	var shrunk uint64
	for pause, idle := shrinkIdle, shrinkIdle; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		now := s.stored()
		isDue := now.isShrinkDue(earlier, shrunk) && s.canShrink(ctx)
		if earlier, pause = now, idle; !isDue {
			continue
		}
		switch err := s.shrinkUntilWrite(ctx, now); {
		case err == nil:
			s.log.Info("space of removed data released", "removed_bytes", now.removed-shrunk)
			shrunk, pause, idle = now.removed, shrinkIdle, shrinkIdle
		case errors.Is(err, errWritesResumed): // The next pause of the load is probably as short.
			idle = min(2*idle, shrinkIdleMax)
		case ctx.Err() == nil:
			s.log.Warn("space of removed data not released; the node tries again", "err", err)
			pause = max(idle, shrinkRetryPause)
		}
	}
}

// shrinkUntilWrite stops the shrink when the stored bytes change. A compaction or a snapshot that has
// begun still ends.
func (s shrinker) shrinkUntilWrite(ctx context.Context, idle storedBytes) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		if waitUntil(ctx, func() (bool, error) { return s.stored() != idle, nil }) == nil {
			cancel(errWritesResumed)
		}
	})
	if err := s.shrink(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// canShrink is false while a member is away or behind, because it would then need a whole snapshot in place
// of the log. A read replica that is away has only the grace of dropLog, because no quorum waits for it. A full
// disk has no room for a compaction, and its own way to free space.
func canShrink(status cluster.Status, isDiskFull bool) bool {
	needsLog := func(m cluster.Member) bool {
		if !m.Reachable {
			return !m.ReadReplica
		}
		return m.Lag > 0
	}
	return status.Leader != "" && !slices.ContainsFunc(status.Members, needsLog) && !isDiskFull
}

func (n *Node) shrink(ctx context.Context) error {
	applied := n.Machine.AppliedIndex()
	if _, err := n.Engine.PurgeAll(ctx); err != nil {
		return err
	}
	if err := n.dropLog(ctx, applied); err != nil {
		return err
	}
	if err := n.waitForSweep(ctx, applied); err != nil {
		return err
	}
	n.Machine.ReleaseCaches()
	if n.cfg.ReleaseMemory != nil {
		n.cfg.ReleaseMemory()
	}
	return nil
}
