package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

// Purged returns the ID of the last purge that is complete on this node.
func (n local) Purged() uint64 { return n.Engine.Reclaimer().Backlog().Purged }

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
