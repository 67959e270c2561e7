package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"mainstem/httpapi"
	"mainstem/internal/loglimit"
	"mainstem/stream"
)

const (
	// purgeInterval is the time between two checks for a new purge.
	purgeInterval = time.Second
	// purgeRetryPause follows a failed purge.
	purgeRetryPause = 10 * time.Second
	// The pause after a purge is purgePauseFactor times its duration. Purges that arrive meanwhile share the
	// next run, so clients cannot keep a node busy with them. The time in which the node only waits, for example
	// for a backup, extends the pause to at most purgePauseMax.
	purgePauseFactor = 4
	purgePauseMax    = 10 * time.Minute
	// Even the shortest purge empties the caches and drops the log. After purgeBurst of them, a node therefore
	// runs one in each purgeSpacing.
	purgeBurst   = 8
	purgeSpacing = 30 * time.Second
)

// purgeRun describes one attempt to purge.
type purgeRun struct {
	took      time.Duration
	compacted time.Duration // the part of took in which the node has rewritten tables
	failed    bool
}

// purgePacer determines the pauses between purges.
type purgePacer struct{ runs *rate.Limiter }

func newPurgePacer() purgePacer {
	return purgePacer{rate.NewLimiter(rate.Every(purgeSpacing), purgeBurst)}
}

// pauseAfter returns the pause after a run that ends now.
func (p purgePacer) pauseAfter(r purgeRun, now time.Time) time.Duration {
	pause := max(purgeInterval, min(purgePauseFactor*r.took, purgePauseMax))
	if r.failed {
		pause = max(purgeRetryPause, r.took)
	}
	return max(pause, purgePauseFactor*r.compacted, p.runs.ReserveN(now, 1).DelayFrom(now))
}

// runPurges executes each stream.Purge on this node until ctx ends.
func (n *Node) runPurges(ctx context.Context) {
	warnings, pacer := loglimit.Limiter{Interval: time.Minute}, newPurgePacer()
	for pause := purgeInterval; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		purges, err := n.Engine.Tier().Purges()
		if pause = purgeInterval; err == nil && (len(purges) == 0 || purges[len(purges)-1].ID <= n.Engine.Purged()) {
			continue
		}
		var run purgeRun
		began := time.Now()
		if err == nil {
			err = n.purge(ctx, purges[len(purges)-1].ID, &run)
		}
		run.took, run.failed = time.Since(began), err != nil
		pause = pacer.pauseAfter(run, time.Now())
		if err != nil && ctx.Err() == nil && warnings.Allow("") {
			n.cfg.Log.Warn("erased data is still on the disk; the node tries again", "err", err)
		}
	}
}

// purge removes all data that was deleted before a purge from this node, and sets run.compacted. The other members
// learn the result from Purged, so each place that keeps data of streams needs a step here.
func (n *Node) purge(ctx context.Context, id uint64, run *purgeRun) error {
	committed := max(id, n.Engine.Globals().Applied) // The commit of the purge can have had later entries.
	if err := n.Engine.WaitForViews(ctx); err != nil {
		return err
	}
	began := time.Now()
	complete, err := n.Engine.PurgeAll(ctx)
	if run.compacted = time.Since(began); err != nil {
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
