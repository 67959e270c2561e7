package node

import (
	"context"
	"slices"
	"time"

	"mainstem/cluster"
	"mainstem/internal/diskspace"
)

// Further writes replace deleted data in the tables, the snapshot, the log and the caches. Without writes, it
// would stay there. An idle node therefore shrinks after streams have expired or were deleted.
const (
	// shrinkIdle is the time without a change of the stored bytes after which a node is idle.
	shrinkIdle = 5 * time.Second
	// A node shrinks after it has removed shrinkBytesMin, and one in shrinkShare of the bytes that it still has.
	// Its work is thus proportional to the removed data.
	shrinkBytesMin = 1 << 20
	shrinkShare    = 8
	// shrinkRetryPause follows a failure.
	shrinkRetryPause = time.Minute
)

// storedBytes changes with nearly every write and removal.
type storedBytes struct{ present, removed uint64 }

// isShrinkDue compares the bytes now with those shrinkIdle earlier. shrunk is the value of removed at the last shrink.
func (now storedBytes) isShrinkDue(earlier storedBytes, shrunk uint64) bool {
	return now == earlier && now.removed-shrunk >= max(shrinkBytesMin, now.present/shrinkShare)
}

// shrinkWhenIdle runs until ctx ends.
func (n *Node) shrinkWhenIdle(ctx context.Context) {
	var earlier storedBytes
	var shrunk uint64
	for pause := shrinkIdle; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		g := n.Engine.Globals()
		now := storedBytes{g.Stored + g.Usage.Bytes, n.Machine.RemovedBytes()}
		isDue := now.isShrinkDue(earlier, shrunk) && n.canShrink(ctx)
		if earlier, pause = now, shrinkIdle; !isDue {
			continue
		}
		if err := n.shrink(ctx); err == nil {
			n.cfg.Log.Info("space of removed data released", "removed_bytes", now.removed-shrunk)
			shrunk = now.removed
		} else if ctx.Err() == nil {
			n.cfg.Log.Warn("space of removed data not released; the node tries again", "err", err)
			pause = shrinkRetryPause
		}
	}
}

// canShrink is false while a member is away or behind, because it would then need a whole snapshot in place
// of the log. A full disk has no room for a compaction, and its own way to free space.
func (n *Node) canShrink(ctx context.Context) bool {
	status := n.Cluster.Status(ctx)
	needsLog := func(m cluster.Member) bool { return !m.Reachable || m.Lag > 0 }
	return status.Leader != "" && !slices.ContainsFunc(status.Members, needsLog) &&
		(n.Space == nil || n.Space.Status().Level != diskspace.Full)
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
