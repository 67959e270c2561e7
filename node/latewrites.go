package node

import (
	"context"
	"math"
	"time"

	"mainstem/cluster"
	"mainstem/storage"
	"mainstem/stream"
)

// A late write that reaches the log causes another round of the erase on each node; see fsm/late.go. Each node keeps
// its note until all members have had this round.

const (
	// A client can keep writing through a node that does not reject it. After lateBurst rounds, one starts in each lateSpacing.
	lateBurst   = 3
	lateSpacing = time.Minute
	// blockToPurge is the time that a request has from its block to its purge; see lateIndexOf.
	blockToPurge stream.Time = 60 * 1000
)

// scheduleLateRound sets isLateDue if late writes need a round.
func (r *reclaimer) scheduleLateRound() {
	r.isLateDue = r.isLateDue || len(r.tables.LateWrites()) > 0 && r.tables.Backlog().LateIndex != 0 && r.lateRounds.Allow()
}

// assumeLateWrites makes the node repeat the last purge if a version that notes no late writes can have used its data.
func (s *Storage) assumeLateWrites() error {
	if s.Engine.Globals().Level >= stream.LateRoundsFeatureLevel {
		return nil
	}
	return s.Engine.Reclaimer().RepeatPurge()
}

// CleanIndex implements cluster.Local.
func (n local) CleanIndex() uint64 {
	applied := n.Engine.Globals().Applied // A commit stores its notes first.
	if late := n.Engine.Reclaimer().Backlog().LateIndex; late != 0 {
		return min(applied, late-1)
	}
	return applied
}

// cleanIndexOf returns the index up to which a member has no late write on its disk.
func cleanIndexOf(m cluster.Member, purges []stream.PurgeState) uint64 {
	// A member lacks notes for data below stream.LateRoundsFeatureLevel. It then repeats the last purge.
	if m.Purged == 0 && len(purges) > 0 {
		return m.Purged
	}
	return max(m.Purged, m.CleanIndex)
}

// forgetLateWrites removes the notes of the writes that have left all members.
func (n *Node) forgetLateWrites(ctx context.Context) error {
	if len(n.Engine.Reclaimer().LateWrites()) == 0 {
		return nil
	}
	members := n.Cluster.Status(ctx).Members
	purges, err := n.Engine.Tier().Purges()
	if err != nil || len(members) == 0 {
		return err
	}
	clean := uint64(math.MaxUint64)
	for _, m := range members {
		clean = min(clean, cleanIndexOf(m, purges))
	}
	return n.Engine.Reclaimer().ForgetLateWrites(clean)
}

// lateIndexOf returns the index of the last late write that can belong to purges[i], or 0. A purge names no folder. The
// writes to a blocked folder therefore count for the first purge after the start of the block, and for all within blockToPurge.
// These include the purges of other folders. No other purge waits, even if it is of the same folder, but the bytes
// leave the disks nevertheless.
func lateIndexOf(writes storage.LateWrites, purges []stream.PurgeState, i int) (last uint64) {
	at := purges[i].At
	for since, index := range writes {
		if since != 0 && since <= at && (at <= since+blockToPurge || i == 0 || purges[i-1].At < since) {
			last = max(last, index)
		}
	}
	return last
}
