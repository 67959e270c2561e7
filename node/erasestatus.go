package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

// Purged returns the ID of the last purge that is complete on this node.
func (n local) Purged() uint64 { return n.Engine.Reclaimer().Backlog().Purged }

// HasQuarantine reports whether the data directory has old data that no erase reaches.
func (n local) HasQuarantine() bool { return n.hasQuarantine.Load() }

// forgetRemovedQuarantines needs no search for new ones, because only a stopped node gets one.
func (s *Storage) forgetRemovedQuarantines() {
	if s.hasQuarantine.Load() {
		s.hasQuarantine.Store(len(s.cfg.dataDir().Quarantines(s.cfg.FS)) > 0)
	}
}

// recordPurged lets the leader write to the log which purge all members have completed.
func (n *Node) recordPurged(ctx context.Context) error {
	purged := local{n}.Purged()
	if purged == 0 || n.Cluster.Group().Leader().ID != n.cfg.ID {
		return nil
	}
	recorded, err := n.Engine.Tier().PurgedOnMembers()
	if err != nil || purged <= recorded {
		return err
	}
	for _, m := range n.Cluster.Status(ctx).Members {
		purged = min(purged, m.Purged)
	}
	if purged <= recorded {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // The upkeep must continue without a quorum.
	defer cancel()
	_, err = n.Cluster.Submit(ctx, stream.AdvancePurge{ID: purged, HasLeftMembers: true})
	return err
}

// eraseProgress implements httpapi.EraseProgress.
type eraseProgress struct{ *Node }

// EraseStatus uses the next known purge in place of one that a full list has lost, because it includes the work.
func (n eraseProgress) EraseStatus(ctx context.Context, id uint64) (status httpapi.EraseStatus, ok bool, err error) {
	tables := n.Engine.Tier()
	purges, err := tables.Purges()
	if err != nil || len(purges) == 0 {
		return status, false, err
	}
	id = cmp.Or(id, purges[len(purges)-1].ID)
	i, ok := slices.BinarySearchFunc(purges, id, func(p stream.PurgeState, id uint64) int { return cmp.Compare(p.ID, id) })
	if !ok && (i == len(purges) || len(purges) < stream.PurgesMax) {
		return status, false, nil
	}
	p, late := purges[i], lateIndexOf(n.Engine.Reclaimer().LateWrites(), purges, i)
	tier, tierErr := tables.State()
	recorded, err := tables.PurgedOnMembers()
	if err = errors.Join(tierErr, err); err != nil {
		return status, false, err
	}
	status = httpapi.EraseStatus{ID: id, RequestedAt: time.UnixMilli(int64(p.At)).UTC(), Holds: []string{},
		TierComplete: p.TierIndex != 0 || tier.Owner == ""}
	for _, m := range n.Cluster.Status(ctx).Members {
		isComplete := max(m.Purged, recorded) >= id && max(cleanIndexOf(m, purges), recorded) >= late
		status.Members = append(status.Members, httpapi.EraseMember{NodeID: m.NodeID, Reachable: m.Reachable, Complete: isComplete})
		if m.HasQuarantine { // Also a later one can have the data, because the member may have missed the erase.
			status.Quarantines = append(status.Quarantines, m.NodeID)
		}
	}
	holds, err := tables.Holds()
	for _, h := range holds {
		if p.TierIndex == 0 || h.From <= p.TierIndex {
			status.Holds = append(status.Holds, h.ID)
		}
	}
	return status, true, err
}
