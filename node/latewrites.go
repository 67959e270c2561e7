package node

import (
	"context"
	"slices"
	"time"

	"mainstem/cluster"
	"mainstem/stream"
)

// A late write that reaches the log causes another round of the erase on each node; see fsm/late.go.

// lateRoundsFeatureLevel is the level of the first version that begins such a round by itself.
const lateRoundsFeatureLevel = 10

// latePace limits these rounds, because a client can keep writing through a node that does not reject it. The pause
// after each round doubles, from roundSpacing to eraseWaitMax. It is short again after a quiet time of twice its length.
type latePace struct {
	endedAt time.Time
	pause   time.Duration

	purgedBelow uint64 // A stream.Purge follows the late writes below this index, so a failed round needs no other.
}

func (p *latePace) isRested() bool { return time.Since(p.endedAt) >= p.pause }

// spend counts a round that has run since began.
func (p *latePace) spend(began time.Time) {
	if began.Sub(p.endedAt) > 2*p.pause+eraseSpacing {
		p.pause = 0
	}
	p.endedAt, p.pause = time.Now(), min(max(2*p.pause, roundSpacing), eraseWaitMax)
}

// overlooksLateWrites reports whether a member needs a stream.Purge for another round.
func (n *Node) overlooksLateWrites(m cluster.Member) bool {
	return m.NodeID != n.cfg.ID && m.Level < lateRoundsFeatureLevel && !m.HoldsLevel && !n.Cluster.Supports(lateRoundsFeatureLevel)
}

// purgeForOlderMembers begins a round on the members that overlook late writes.
func (r *reclaimer) purgeForOlderMembers(ctx context.Context) error {
	last := r.Machine.LastLateWrite().Index
	if last < r.late.purgedBelow || !slices.ContainsFunc(r.members(ctx), r.overlooksLateWrites) {
		return nil
	}
	if err := r.apply(ctx, stream.Purge{}); err != nil {
		return err
	}
	r.late.purgedBelow = last + 1
	return nil
}

// LateSince implements cluster.Local.
func (n local) LateSince() stream.Time { return n.Engine.Reclaimer().Backlog().LateSince }

// hasLateWrite reports whether a late write can have brought the data of a purge back to a member.
func (n *Node) hasLateWrite(m cluster.Member, p stream.PurgeState) bool {
	if m.LateSince != 0 && m.LateSince <= p.At {
		return true
	}
	last := n.Machine.LastLateWrite()
	if last.Index < p.ID || last.Since > p.At {
		return false
	}
	// The member reports nothing before it has applied the write, or if a snapshot has replaced its database.
	return m.Applied < last.Index || m.Purged < p.ID || n.overlooksLateWrites(m) && m.Purged < last.Index
}
