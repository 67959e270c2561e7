package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"mainstem/cluster"
	"mainstem/internal/diskspace"
)

// Three kinds of work compete for the disk of a node. This file decides between them, in one order:
//
//  1. Appends. They have all room down to the hard watermark.
//  2. The return of a member. The node keeps the log that the member lacks, and the snapshot that it receives. It gives
//     them up if appendsNeed their bytes.
//  3. Rounds. They free nothing that a return keeps, and their new tables would take its room. They therefore wait for
//     it: passTransfers for a snapshot, logClaim for the log. Only an erase ends this wait, after Config.EraseGrace.
//
// The member that returns protects its own disk; see consensus.receiver.
//
// Rounds also wait for a backup. It ends if appendsNeed the bytes that were removed since its start.

const (
	// defaultEraseGrace outlasts the reboot of a server. See Config.EraseGrace.
	defaultEraseGrace = 10 * time.Minute
	// After an erase has ended a transfer, the next ones wait graceFactor times as long for it, at most transferGraceMax. A
	// database that needs longer than the grace thus arrives in spite of regular erases.
	graceFactor      = 8
	transferGraceMax = 24 * time.Hour
	// replicaGrace is how long an erase keeps the log for a read replica that is behind.
	replicaGrace = time.Minute
	// lagGrace is the time that each round gives the members to apply its last entry.
	lagGrace = 5 * time.Second
)

// errMemberReturns ends a round, which begins again after the transfer.
var errMemberReturns = errors.New("a member receives a snapshot")

var errBackupGivesWay = errors.New("the node has ended the backup, because appends need the disk space of the data that was " +
	"removed meanwhile; add disk space, or let the backup run faster")

// runningBackup is the backup that the node sends.
type runningBackup struct {
	removed uint64 // Node.removedBytes at its start
	end     context.CancelCauseFunc
}

// WatchBackup returns a context for the only running backup, which ends if appends need its disk space. The caller calls
// stop after the backup.
func (n *Node) WatchBackup(ctx context.Context) (_ context.Context, stop func()) {
	ctx, end := context.WithCancelCause(ctx)
	n.backup.Store(&runningBackup{n.removedBytes(), end})
	return ctx, func() {
		n.backup.Store(nil)
		end(nil)
	}
}

// removedBytes returns the bytes that this process has removed or replaced.
func (n *Node) removedBytes() uint64 {
	return n.Machine.RemovedBytes() + n.Engine.Reclaimer().Backlog().ReplacedBytes
}

// appendsNeed reports whether bytes that a return or a backup keeps on the disk could soon cause refused appends.
func (n *Node) appendsNeed(bytes int64) bool {
	level := n.diskLevel()
	return bytes >= removedBytesMin && (level == diskspace.Full || level == diskspace.Low && bytes > n.room(false))
}

// appendsNeedLog is appendsNeed for a log that is kept until the next regular snapshot.
func (n *Node) appendsNeedLog() bool {
	return n.appendsNeed(int64(n.cfg.Cluster.WithDefaults().SnapshotBytes))
}

// protectAppends ends the transfers if appends need what has piled up since their start: the log, and the tables that
// only their snapshots still have. The next transfer begins with neither. It ends a backup likewise.
func (n *Node) protectAppends() {
	if b := n.backup.Load(); b != nil && n.appendsNeed(int64(n.removedBytes()-b.removed)) {
		b.end(errBackupGivesWay)
	}
	group := n.Cluster.Group()
	for _, t := range group.Transfers() {
		kept := int64(t.LogBytes)
		if t.IsSending {
			kept += n.snapshots.OutdatedBytes()
		}
		if n.appendsNeed(kept) {
			n.cfg.Log.Warn("appends need the disk space that is kept for a member; it may need another snapshot",
				"member", t.Member, "kept_bytes", kept, "room_bytes", n.room(false))
			resume := group.EndTransfers()
			resume()
			return
		}
	}
}

// isShortOfRoom reports whether a new snapshot could add much to the room, because the last one has replaced tables.
func (n *Node) isShortOfRoom() bool {
	kept := n.Engine.Reclaimer().Backlog().SupersededBytes
	return kept >= removedBytesMin && kept > n.room(false)/2
}

// transferWait is the wait of the rounds for transfers.
type transferWait struct {
	index   uint64 // The round must drop the log up to it. It is 0 if none is due.
	isErase bool
	since   time.Time     // when the erase has begun to wait, or zero
	grace   time.Duration // of this erase
	removed uint64        // reclaimer.removed at the last suspension. Removed bytes end a transfer only once.
	resume  func()        // not nil while the running round has suspended the transfers
}

func (t transferWait) isOverdue() bool {
	return t.isErase && !t.since.IsZero() && time.Since(t.since) > t.grace
}

// transferInTheWay returns a member whose transfer keeps data that the round must remove.
func (r *reclaimer) transferInTheWay() (member string, ok bool) {
	for _, t := range r.Cluster.Group().Transfers() {
		if t.IsSending || t.Has <= r.wait.index {
			return t.Member, true
		}
	}
	return "", false
}

// mustWait reports whether the transfer to a member comes before the round.
func (r *reclaimer) mustWait(member string) bool {
	if r.wait.isOverdue() || r.appendsNeed(int64(r.removed-max(r.removedAtLast, r.wait.removed))) {
		return false
	}
	if r.wait.isErase {
		r.wait.since = cmp.Or(r.wait.since, time.Now())
		r.noteWait(member, time.Since(r.wait.since), r.wait.grace)
	}
	return true
}

// beginWait notes that a round is due, and reports whether it can begin.
func (r *reclaimer) beginWait(kind roundKind) bool {
	r.wait.index, r.wait.isErase = cmp.Or(r.wait.index, r.Machine.AppliedIndex()), kind == eraseRound
	member, isInTheWay := r.transferInTheWay()
	return !isInTheWay || !r.mustWait(member)
}

// passTransfers comes before each step of a round that a transfer would make useless. It returns errMemberReturns if the round
// must wait, and otherwise suspends the transfers until endWait. A commit first proves that the quorum needs none of them.
func (r *reclaimer) passTransfers(ctx context.Context) error {
	member, isInTheWay := r.transferInTheWay()
	switch {
	case r.wait.resume != nil:
		return r.writeEmptyEntry(ctx)
	case !isInTheWay:
		return nil
	case r.mustWait(member):
		return errMemberReturns
	}
	if err := r.writeEmptyEntry(ctx); err != nil {
		return err
	}
	r.cfg.Log.Warn("removed data cannot wait any longer for a member; it receives another snapshot after the removal",
		"member", member, "erase_overdue", r.wait.isOverdue(), "grace", r.wait.grace)
	r.wait.resume, r.wait.removed = r.Cluster.Group().EndTransfers(), r.removed
	return nil
}

// endWait follows each round.
func (r *reclaimer) endWait(ctx context.Context, isComplete bool) {
	t, isStalled := &r.wait, func(m cluster.Member) bool { return m.Stalled != "" }
	switch {
	case t.resume != nil && t.isOverdue():
		t.since, t.grace = time.Time{}, max(t.grace, min(t.grace*graceFactor, transferGraceMax))
	case isComplete && !slices.ContainsFunc(r.members(ctx), isStalled):
		t.grace = r.cfg.EraseGrace
	}
	if t.resume != nil {
		t.resume()
		t.resume = nil
	}
	if isComplete {
		t.index, t.since = 0, time.Time{}
	}
}

// logClaim decides which members keep a round from dropping the log from first to end. They would need a snapshot.
type logClaim struct {
	first, end    uint64
	isErase       bool
	waited, grace time.Duration // of an erase
}

// isHeldBy reports whether the log stays for a member. The time of an absence does not begin again with each round. An erase
// hardly waits for a read replica, which no quorum needs.
func (c logClaim) isHeldBy(m cluster.Member) bool {
	away := time.Duration(m.UnreachableSeconds) * time.Second
	switch {
	case !c.isErase: // The budget of the log limits this claim; see consensus/trailing.go.
		return !m.Reachable || m.Stalled != "" || m.Applied <= c.end
	case m.Applied > c.end, c.waited > c.grace:
		return false
	case m.LogEnd > 0 && max(m.LogEnd, m.Snapshot.Index)+1 < c.first: // It needs a snapshot anyway.
		return false
	case m.ReadReplica:
		return m.Reachable && c.waited <= replicaGrace
	}
	return away < c.grace
}

// members returns the members. A voter that has never reported counts as away since the start of this node.
func (r *reclaimer) members(ctx context.Context) []cluster.Member {
	return awaySinceStart(r.Cluster.Status(ctx).Members, time.Since(r.startedAt))
}

func awaySinceStart(members []cluster.Member, uptime time.Duration) []cluster.Member {
	for i, m := range members {
		if isAwayVoter(m) && m.UnreachableSeconds == 0 {
			members[i].UnreachableSeconds = int64(uptime.Seconds())
		}
	}
	return members
}

func isAwayVoter(m cluster.Member) bool { return !m.Reachable && !m.ReadReplica }

// noteWait logs once a minute that an erase waits.
func (r *reclaimer) noteWait(member string, waited, grace time.Duration) {
	if waited > 2*lagGrace && r.notices.Allow("") {
		r.cfg.Log.Info("erased data stays on the disk until a member has caught up, or storage.erase_grace has passed",
			"member", member, "waited", waited.Round(time.Second), "grace", grace)
	}
}
