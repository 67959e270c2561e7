package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"mainstem/httpapi"
	"mainstem/internal/loglimit"
	"mainstem/stream"
)

const (
	// purgeInterval is the time between two checks for a new purge.
	purgeInterval = time.Second
	// purgeRetryPause follows a failed purge.
	purgeRetryPause = 10 * time.Second
	// purgePauseFactor multiplies the duration of a purge for the pause after it, up to purgePauseMax.
	// Purges that arrive meanwhile share the next run, so clients cannot keep a node busy with them.
	purgePauseFactor = 4
	purgePauseMax    = 10 * time.Minute
)

// runPurges executes each stream.Purge on this node until ctx ends.
func (n *Node) runPurges(ctx context.Context) {
	warnings := loglimit.Limiter{Interval: time.Minute}
	for pause := purgeInterval; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		began := time.Now()
		err := n.purgeIfRequested(ctx)
		pause = min(max(purgeInterval, purgePauseFactor*time.Since(began)), purgePauseMax)
		if err != nil && ctx.Err() == nil {
			pause = max(purgeRetryPause, time.Since(began))
			if warnings.Allow("") {
				n.cfg.Log.Warn("erased data is still on the disk; the node tries again", "err", err)
			}
		}
	}
}

// purgeIfRequested removes all data that was deleted before the last purge from this node. The other members
// learn the result from Purged, so each place that keeps data of streams needs a step here.
func (n *Node) purgeIfRequested(ctx context.Context) error {
	purges, err := n.Engine.Tier().Purges()
	if err != nil || len(purges) == 0 || purges[len(purges)-1].ID <= n.Engine.Purged() {
		return err
	}
	id := purges[len(purges)-1].ID
	committed := max(id, n.Engine.Globals().Applied) // The commit of the purge can have had later entries.
	complete, err := n.Engine.PurgeAll(ctx)
	if err != nil {
		return err
	}
	// The snapshots that an erase has requested remove the copies in forks.
	if err := waitUntil(ctx, func() (bool, error) { return !n.Engine.IsPurgeDue(), nil }); err != nil {
		return err
	}
	if err := n.dropLog(ctx, committed); err != nil {
		return err
	}
	if err := n.waitForSweep(ctx, committed); err != nil {
		return err
	}
	n.Machine.DropCaches()
	if err := n.Tier.PurgeCaches(); err != nil {
		return err
	}
	n.cfg.Log.Info("erased data removed from this node", "erase_id", id)
	return complete(id)
}

// Purged returns the ID of the last purge that is complete on this node.
func (n local) Purged() uint64 { return n.Engine.Purged() }

// eraseProgress implements httpapi.EraseProgress.
type eraseProgress struct{ *Node }

// EraseStatus uses the oldest known purge in place of an older one, because it includes the work.
func (n eraseProgress) EraseStatus(ctx context.Context, id uint64) (status httpapi.EraseStatus, ok bool, err error) {
	tables := n.Engine.Tier()
	purges, err := tables.Purges()
	if err != nil || len(purges) == 0 {
		return status, false, err
	}
	id = cmp.Or(id, purges[len(purges)-1].ID)
	i, ok := slices.BinarySearchFunc(purges, id, func(p stream.PurgeState, id uint64) int { return cmp.Compare(p.ID, id) })
	if !ok && (i > 0 || len(purges) < stream.PurgesMax) {
		return status, false, nil
	}
	p := purges[i]
	tier, err := tables.State()
	if err != nil {
		return status, false, err
	}
	status = httpapi.EraseStatus{ID: id, RequestedAt: time.UnixMilli(int64(p.At)).UTC(), Holds: []string{},
		TierComplete: p.TierIndex != 0 || tier.Owner == ""}
	for _, m := range n.Cluster.Status(ctx).Members {
		status.Members = append(status.Members,
			httpapi.EraseMember{NodeID: m.NodeID, Reachable: m.Reachable, Complete: m.Purged >= id})
	}
	holds, err := tables.Holds()
	for _, h := range holds {
		if p.TierIndex == 0 || h.From <= p.TierIndex {
			status.Holds = append(status.Holds, h.ID)
		}
	}
	return status, true, err
}
