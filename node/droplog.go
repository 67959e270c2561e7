package node

import (
	"context"
	"slices"
	"time"

	"mainstem/cluster"
	"mainstem/internal/tasks"
	"mainstem/stream"
)

// conditionPause is the time between two checks of waitUntil.
const conditionPause = 100 * time.Millisecond

// dropLog replaces the snapshot, and deletes the files of the Raft log with the entries up to index, also on an idle
// cluster. It keeps them if a member has a logClaim. dropLog needs a leader, and can be repeated after an error.
func (r *reclaimer) dropLog(ctx context.Context, index uint64, isErase bool) (dropped bool, _ error) {
	isAway := func(m cluster.Member) bool { // While this node itself catches up, it would time out waiting for its empty entries.
		return isAwayVoter(m) || !isErase && (!m.Reachable || m.NodeID == r.cfg.ID && m.Stalled != "")
	}
	if slices.ContainsFunc(r.members(ctx), isAway) { // The replaced tables need not wait for it.
		if err := r.snapshot(ctx); err != nil || !isErase && !r.appendsNeedLog() {
			return false, err
		}
	}
	end := index
	for isEnded := r.raftLog == nil; !isEnded; {
		if end, isEnded = r.raftLog.EndSegment(index); !isEnded {
			if err := r.writeEmptyEntry(ctx); err != nil {
				return false, err
			}
		}
	}
	if err := r.writeEmptyEntry(ctx); err != nil { // Raft keeps the last entry of a snapshot.
		return false, err
	}
	isClaimed, err := r.waitForClaims(ctx, logClaim{end: end, isErase: isErase, grace: r.cfg.EraseGrace})
	switch {
	case err != nil:
		return false, err
	case isClaimed:
		return false, r.snapshot(ctx)
	}
	r.wait.index = end
	if err := r.passTransfers(ctx); err != nil {
		return false, err
	}
	err = r.Cluster.Group().DropLog(ctx, end)
	return err == nil, err
}

// waitForClaims waits until the log can be dropped. Only an erase waits longer than lagGrace; other rounds then keep the log.
func (r *reclaimer) waitForClaims(ctx context.Context, claim logClaim) (isClaimed bool, _ error) {
	began := time.Now()
	err := waitUntil(ctx, func() (_ bool, err error) {
		members := r.members(ctx)
		claim.waited = time.Since(began)
		claim.first, err = r.Stores.Log.FirstIndex()
		i := slices.IndexFunc(members, claim.isHeldBy)
		switch {
		case i < 0 || claim.waited <= lagGrace:
			return i < 0, err
		case r.appendsNeedLog() || r.wait.resume != nil: // No other round frees space meanwhile, and no transfer runs.
			return true, err
		}
		r.noteWait(members[i].NodeID, claim.waited, claim.grace) // Other rounds end before the first notice.
		isClaimed = !claim.isErase
		return isClaimed, err
	})
	return isClaimed, err
}

// snapshot requests a snapshot, and waits until the newest one has changed.
func (n *Node) snapshot(ctx context.Context) error {
	before, err := n.Stores.Snapshots.List()
	if err != nil {
		return err
	}
	n.Cluster.RequestSnapshot()
	return waitUntil(ctx, func() (bool, error) {
		now, err := n.Stores.Snapshots.List()
		return len(now) > 0 && (len(before) == 0 || now[0].ID != before[0].ID), err
	})
}

// writeEmptyEntry commits a command without an effect.
func (n *Node) writeEmptyEntry(ctx context.Context) error {
	return n.apply(ctx, stream.Touch{Name: "__ds"}) // No stream has this name.
}

// apply commits a command, and waits until this node has applied it.
func (n *Node) apply(ctx context.Context, c stream.Command) error {
	if _, err := n.Cluster.Submit(ctx, c); err != nil {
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
		if err := tasks.Sleep(ctx, conditionPause); err != nil {
			return err
		}
	}
}
