package node

import (
	"context"
	"slices"
	"time"

	"mainstem/cluster"
	"mainstem/stream"
)

const (
	// dropLogGrace is how long a node keeps its log for a member that is behind or away.
	dropLogGrace = time.Minute
	// conditionPause is the time between two checks of waitUntil.
	conditionPause = 100 * time.Millisecond
)

// dropLog replaces the snapshot, and deletes the files of the Raft log with the entries up to index, also on an
// idle cluster. It returns when the older snapshots are gone. It needs a leader, and can be repeated after an error.
func (n *Node) dropLog(ctx context.Context, index uint64) error {
	applied, end := n.Machine.AppliedIndex(), index
	for isEnded := n.raftLog == nil; !isEnded; {
		if end, isEnded = n.raftLog.EndSegment(index); !isEnded {
			if err := n.writeEmptyEntry(ctx); err != nil {
				return err
			}
		}
	}
	if err := n.writeEmptyEntry(ctx); err != nil { // Raft keeps the last entry of a snapshot.
		return err
	}
	deadline := time.Now().Add(dropLogGrace)
	err := waitUntil(ctx, func() (bool, error) {
		isBehind := func(m cluster.Member) bool { return m.Applied <= end }
		return !slices.ContainsFunc(n.Cluster.Status(ctx).Members, isBehind) || time.Now().After(deadline), nil
	})
	if err != nil {
		return err
	}
	if err := n.Cluster.Group().DropLog(end); err != nil {
		return err
	}
	return waitUntil(ctx, func() (bool, error) { // A member can still receive an older snapshot.
		snapshots, err := n.Stores.Snapshots.List()
		return len(snapshots) <= 1 || snapshots[len(snapshots)-1].Index > applied, err
	})
}

// writeEmptyEntry commits a command without an effect, and waits until this node has applied it.
func (n *Node) writeEmptyEntry(ctx context.Context) error {
	if _, err := n.Cluster.Submit(ctx, stream.Touch{Name: "__ds"}); err != nil { // No stream has this name.
		return err
	}
	return n.Cluster.WaitCurrent(ctx)
}

// waitUntil waits until a condition is met, returns an error, or ctx ends.
func waitUntil(ctx context.Context, condition func() (bool, error)) error {
	for {
		if isMet, err := condition(); isMet || err != nil {
			return err
		}
		select {
		case <-time.After(conditionPause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
