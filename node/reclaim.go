package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"mainstem/internal/conditions"
	"mainstem/internal/diskspace"
	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
	"mainstem/storage"
)

// Removed data leaves the disk of a node in rounds. Deletes, expiries, trims, uploads to the tier and erases differ
// only in how soon they cause one; see backlog.nextRound. reclaimer.round has the steps, and docs/design/storage.md
// the picture. room.go decides when a round waits for a member.

const (
	// reclaimInterval is the time between two checks whether a round is due. An idle node checks less often.
	reclaimInterval = time.Second
	// upkeepInterval is the time between two sweeps of the kept segments. Without work, a sweep only checks which
	// segments the Raft log still has.
	upkeepInterval = 250 * time.Millisecond
	// retryPause follows a failure.
	retryPause = 10 * time.Second

	// A round for all removals needs removedBytesMin, and one in removedShare of the bytes that the node still has. Its
	// work is thus proportional to the removed data. From removedBytesLarge on, large removals get a round of their own.
	removedBytesMin   = 1 << 20
	removedShare      = 8
	removedBytesLarge = 64 << 20
	// Rounds without an erase have roundSpacing between them. While the stored bytes keep changing, they have
	// busyRoundSpacing unless removedBytesUrgent are waiting: under retention, each round rewrites all retained records.
	roundSpacing       = 5 * time.Second
	busyRoundSpacing   = 30 * time.Second
	idleTime           = 5 * time.Second
	removedBytesUrgent = 256 << 20

	// The pause after a round is pauseFactor times as long as it has compacted, at most pauseMax. Even the shortest erase
	// empties the caches and drops the log, so after eraseBurst of them, one starts in each eraseSpacing. The erases of a
	// pause share the next round.
	pauseFactor  = 4
	pauseMax     = time.Minute
	eraseBurst   = 8
	eraseSpacing = 10 * time.Second
	// An erase also rewrites the tables with the removals of all other users. Beyond eraseBurstBytes, the next one therefore
	// waits until the average is eraseBytesPerSecond, but for at most eraseWaitMax.
	eraseBytesPerSecond = 4 << 20
	eraseBurstBytes     = 256 << 20
	eraseWaitMax        = time.Hour

	// viewPatience is the time after which a round warns that it waits for a view.
	viewPatience = time.Minute
)

// roundKind says what a round removes.
type roundKind int

const (
	noRound    roundKind = iota
	largeRound           // large removals
	fullRound            // all removals
	eraseRound           // all removals, with a proof that no file and no cache has them
)

// backlog is what a node has to reclaim.
type backlog struct {
	hasErase      bool
	isEraseEarly  bool   // see eraseSpacing
	isEraseCostly bool   // see eraseBytesPerSecond
	stored        uint64 // bytes on this node that are not removed
	sinceFull     uint64 // bytes that were removed since the last round for all removals
	sinceLast     uint64 // the same since the last round of any kind
	canDropLog    bool   // The last round has kept the log for a member, which is back.
	disk          diskspace.Level
	rested        time.Duration // since the last round, or the start of the node
	isFirst       bool          // The node has had no round since its start.
	isIdle        bool
}

func (b backlog) nextRound() roundKind {
	isTimely := b.sinceLast >= removedBytesUrgent || b.isIdle || b.disk == diskspace.Low || b.rested >= busyRoundSpacing
	// The cluster rejects appends for a member that returns with a full disk.
	isRested := b.rested >= roundSpacing || b.isFirst && b.disk == diskspace.Full
	isFullDue := isRested &&
		(b.sinceFull > 0 && b.disk == diskspace.Full || b.sinceFull >= max(removedBytesMin, b.stored/removedShare) && isTimely)
	switch {
	case b.hasErase && !b.isEraseEarly && (!b.isEraseCostly || isFullDue): // Both kinds rewrite the same tables.
		return eraseRound
	case !isRested, b.hasErase && !b.isEraseCostly:
		return noRound
	case isFullDue:
		return fullRound
	case b.sinceLast >= removedBytesLarge && isTimely, b.canDropLog:
		return largeRound
	}
	return noRound
}

// eraseBudget limits the bytes that erases rewrite.
type eraseBudget struct{ paidAt time.Time } // From then on, the whole burst is available.

const eraseBurstTime = eraseBurstBytes / eraseBytesPerSecond * time.Second

// spend counts a round that has run since began.
func (b *eraseBudget) spend(began time.Time, bytes int64) {
	debt := max(b.paidAt.Sub(began), 0) + time.Duration(bytes>>10)*time.Second/(eraseBytesPerSecond>>10)
	b.paidAt = time.Now().Add(min(debt-time.Since(began), eraseBurstTime+eraseWaitMax))
}

func (b *eraseBudget) isSpent() bool { return time.Until(b.paidAt) > eraseBurstTime }

// reclaimer runs the rounds of a node.
type reclaimer struct {
	*Node
	tables    storage.Reclaimer
	erases    *rate.Limiter
	budget    eraseBudget
	wait      transferWait
	notices   loglimit.Limiter
	startedAt time.Time

	lateRounds *rate.Limiter
	isLateDue  bool // lateRounds has permitted a round, which has not ended yet.

	// The following fields describe the last check. removed only grows.
	stored, removed uint64
	changedAt       time.Time
	inherited       uint64       // removed bytes of the previous process
	isEstimated     bool         // inherited includes the estimate of Pebble.
	saved           storage.Owed // for the next process

	removedAtFull, removedAtLast uint64
	endedAt                      time.Time // of the last round, or the start of the node
	keptLog                      bool      // The last round has not dropped the log.
	lackedRoom                   bool      // The last round has ended with storage.ErrNoRoom.
}

// reclaim runs rounds until ctx ends.
func (n *Node) reclaim(ctx context.Context) {
	now := time.Now()
	r := &reclaimer{Node: n, tables: n.Engine.Reclaimer(), erases: rate.NewLimiter(rate.Every(eraseSpacing), eraseBurst),
		startedAt: now, endedAt: now, wait: transferWait{grace: n.cfg.EraseGrace}, lateRounds: rate.NewLimiter(rate.Every(lateSpacing), lateBurst)}
	r.notices.Interval = time.Minute
	r.saved = r.tables.InheritedOwed()
	r.inherited, r.keptLog = r.saved.SinceFull, r.saved.HasLog
	r.removedAtLast = r.inherited - min(r.saved.SinceLast, r.inherited)
	defer r.saveOwed()
	warnings := loglimit.Limiter{Interval: time.Minute}
	for pause := reclaimInterval; n.pacers.rounds.rest(ctx, pause) == nil; {
		compacted, err := r.check(ctx)
		pause = pauseAfter(compacted, err != nil)
		n.cfg.Conditions.Observe(conditions.WorkFailing, "deleted data stays on the disk", err)
		if err != nil && ctx.Err() == nil && warnings.Allow("") {
			n.cfg.Log.Warn("removed data is still on the disk; the node tries again", "err", err)
		}
	}
}

// pauseAfter returns the time until the next check.
func pauseAfter(compacted time.Duration, hasFailed bool) time.Duration {
	pause := min(pauseFactor*compacted, pauseMax)
	if hasFailed {
		return max(pause, retryPause)
	}
	return max(pause, reclaimInterval)
}

// check runs a round if one is due, and returns for how long it has compacted.
func (r *reclaimer) check(ctx context.Context) (compacted time.Duration, err error) {
	if r.Engine.IsDiscarded() {
		return 0, nil
	}
	r.scheduleLateRound()
	b, purge, err := r.measure(ctx)
	if err != nil {
		return 0, err
	}
	kind := b.nextRound()
	r.rounds.isDue.Store(kind != noRound || b.hasErase)
	r.saveOwed()
	if kind == noRound || !r.beginWait(kind) {
		return 0, nil
	}
	if kind == eraseRound {
		r.erases.Allow()
	}
	if kind == eraseRound && r.lackedRoom && r.Space != nil { // An erase cannot wait until the disk is full or has room.
		defer r.Space.Borrow()()
	}
	compacted, err = r.round(ctx, kind, purge)
	r.endedAt, r.lackedRoom = time.Now(), errors.Is(err, storage.ErrNoRoom)
	r.endWait(ctx, err == nil)
	if errors.Is(err, errMemberReturns) {
		return compacted, nil
	} else if err != nil {
		return compacted, err
	}
	r.rounds.finished.Add(1)
	r.removedAtLast = r.removed
	if kind != largeRound {
		r.removedAtFull = r.removed
	}
	r.saveOwed()
	if kind == eraseRound {
		r.isLateDue = false
		r.cfg.Log.Info("erased data removed from this node", "erase_id", purge)
	} else {
		r.cfg.Log.Debug("space of removed data released", "removed_bytes", b.sinceLast)
	}
	return compacted, nil
}

// measure returns the backlog, and the ID of the last stream.Purge.
func (r *reclaimer) measure(ctx context.Context) (_ backlog, purge uint64, _ error) {
	purges, purgesErr := r.Engine.Tier().Purges()
	tier, err := r.Engine.Tier().State()
	if len(purges) > 0 {
		purge = purges[len(purges)-1].ID
	}
	tables, g, rested := r.tables.Backlog(), r.Engine.Globals(), time.Since(r.endedAt)
	if !r.isEstimated && time.Since(r.startedAt) >= roundSpacing { // Earlier versions and received snapshots have no storage.Owed.
		estimate := r.tables.EstimateRemoved()
		r.inherited, r.isEstimated = r.inherited+estimate-min(estimate, r.countRemoved()), true
	}
	stored, removed := g.Usage.Bytes+g.Stored-min(tier.ArchivedBytes, g.Stored), r.countRemoved()
	if stored != r.stored || removed != r.removed {
		r.stored, r.removed, r.changedAt = stored, removed, time.Now()
	}
	claim := logClaim{end: max(g.Applied, 1) - 1}
	return backlog{
		hasErase:     tables.HasErase || purge > tables.Purged || r.isLateDue,
		isEraseEarly: r.erases.Tokens() < 1, isEraseCostly: r.budget.isSpent(),
		stored: stored, sinceFull: removed - r.removedAtFull, sinceLast: removed - r.removedAtLast,
		canDropLog: r.keptLog && (r.appendsNeedLog() || !slices.ContainsFunc(r.members(ctx), claim.isHeldBy)),
		disk:       r.diskLevel(), rested: rested, isIdle: time.Since(r.changedAt) >= idleTime,
		isFirst: r.endedAt.Equal(r.startedAt),
	}, purge, errors.Join(purgesErr, err)
}

func (r *reclaimer) countRemoved() uint64 { return r.inherited + r.removedBytes() }

// saveOwed keeps the backlog through a restart. The tables do not show how much data is in the log, in kept segments or
// below replaced records. Small changes cause no write.
func (r *reclaimer) saveOwed() {
	removed := r.countRemoved()
	owed := storage.Owed{SinceFull: removed - r.removedAtFull, SinceLast: removed - r.removedAtLast, HasLog: r.keptLog}
	differs := func(now, saved uint64) bool { return now < saved || now-saved >= max(removedBytesMin, saved)/8 }
	if !differs(owed.SinceFull, r.saved.SinceFull) && !differs(owed.SinceLast, r.saved.SinceLast) && r.keptLog == r.saved.HasLog {
		return
	}
	if err := r.tables.SaveOwed(owed); err != nil {
		r.cfg.Log.Debug("a restart would delay the next round", "err", err)
		return
	}
	r.saved = owed
}

// round removes data from each place of the node that keeps data of streams. A new place needs a step here.
func (r *reclaimer) round(ctx context.Context, kind roundKind, purge uint64) (compacted time.Duration, _ error) {
	if kind == eraseRound {
		if err := r.clearLeftovers(ctx); err != nil {
			return 0, err
		}
	}
	round, err := r.tables.Begin(kind == largeRound)
	if err != nil {
		return 0, err
	}
	if err := r.waitForViews(ctx, round); err != nil {
		return 0, err
	}
	began := time.Now()
	compacted, tablesErr := r.compact(ctx, round)
	if kind == eraseRound {
		r.budget.spend(began, round.Cost)
	}
	if kind == eraseRound && tablesErr == nil { // The snapshot of dropLog copies the MANIFEST.
		tablesErr = round.ForgetTables(ctx)
	}
	if tablesErr != nil && !errors.Is(tablesErr, storage.ErrNoRoom) { // The log and the snapshot can make room.
		return compacted, tablesErr
	}
	isErase := kind == eraseRound && tablesErr == nil
	dropped, err := r.dropLog(ctx, round.Index, isErase)
	r.keptLog = !dropped
	if err := errors.Join(tablesErr, err); err != nil || !isErase {
		return compacted, err // upkeep clears the kept segments.
	}
	if err := r.waitForFiles(ctx, round); err != nil {
		return compacted, err
	}
	r.Machine.DropCaches()
	if purge > r.tables.Backlog().Purged { // The erases of single streams are too frequent for a useful list.
		r.Vitals.ForgetNames()
	}
	if err := r.Tier.PurgeCaches(); err != nil {
		return compacted, err
	}
	return compacted, round.Finish(purge)
}

// waitForViews waits until no view can see the removed data.
func (r *reclaimer) waitForViews(ctx context.Context, round *storage.Round) error {
	began, warnings := time.Now(), loglimit.Limiter{Interval: viewPatience}
	return waitUntil(ctx, func() (bool, error) {
		isPinned, waited := round.IsPinned(), time.Since(began)
		if isPinned && waited >= viewPatience && warnings.Allow("") {
			r.cfg.Log.Warn("removed data stays on the disk until a backup or a checksum of this node has ended",
				"waited", waited.Round(time.Second))
		}
		return !isPinned, nil
	})
}

// clearLeftovers removes the data that is unreadable but still stored.
func (n *Node) clearLeftovers(ctx context.Context) error {
	return n.Machine.ClearLeftovers(ctx, n.apply)
}

// compact rewrites the tables in steps that fit into the free space. After each step, a snapshot releases the replaced
// tables, and clients have the disk to themselves for as long as the step has taken.
func (r *reclaimer) compact(ctx context.Context, round *storage.Round) (compacted time.Duration, _ error) {
	for {
		if err := r.passTransfers(ctx); err != nil {
			return compacted, err
		}
		if r.isShortOfRoom() {
			if err := r.snapshot(ctx); err != nil {
				return compacted, err
			}
		}
		began := time.Now()
		done, err := round.Step(ctx, r.room(false), r.diskLevel() == diskspace.Full)
		took := time.Since(began)
		compacted += took
		if done || err != nil {
			return compacted, err
		}
		if err := errors.Join(r.snapshot(ctx), tasks.Sleep(ctx, took)); err != nil {
			return compacted, err
		}
	}
}

// waitForFiles waits for the deletions that run in the background: of older snapshots, which a member can still
// receive, of the data in kept segments, and of replaced tables.
func (r *reclaimer) waitForFiles(ctx context.Context, round *storage.Round) error {
	newest, listErr := r.Stores.Snapshots.List()
	unused, err := round.UnusedFiles()
	if err := errors.Join(listErr, err, round.MarkSpared(ctx)); err != nil {
		return err
	}
	return waitUntil(ctx, func() (bool, error) {
		oldest := r.snapshots.OldestIndex()
		if oldest < newest[0].Index {
			if err := r.passTransfers(ctx); err != nil {
				return false, err
			}
		}
		sweptTo, sweepErr := r.tables.Sweep(ctx, oldest)
		still, err := round.UnusedFiles()
		unused = slices.DeleteFunc(unused, func(name string) bool { return !slices.Contains(still, name) })
		return oldest >= newest[0].Index && sweptTo >= round.Index && len(unused) == 0, errors.Join(sweepErr, err)
	})
}

// upkeep frees the space that needs no round, also while a round waits: it sweeps the kept segments, and replaces a
// snapshot whose tables or log take the room that the disk lacks. It also keeps L0 small, so that rounds stay cheap,
// and records the erases that other members have completed meanwhile.
func (n *Node) upkeep(ctx context.Context) {
	wasFull := false
	for pause := upkeepInterval; n.pacers.upkeep.rest(ctx, pause) == nil; {
		if n.Engine.IsDiscarded() {
			continue
		}
		isFull := n.diskLevel() == diskspace.Full
		if isFull && !wasFull || n.isShortOfRoom() {
			n.Cluster.RequestSnapshot()
		}
		n.protectAppends()
		pause, wasFull = upkeepInterval, isFull
		_, err := n.Engine.Reclaimer().Sweep(ctx, n.snapshots.OldestIndex())
		n.cfg.Conditions.Observe(conditions.WorkFailing, "old segments stay on the disk", err)
		if err != nil && ctx.Err() == nil {
			n.cfg.Log.Warn("removed data stays on the disk until the next attempt", "err", err)
			pause = retryPause
		}
		settling, cancel := context.WithTimeout(ctx, time.Second) // It can wait for long compactions.
		if err := n.Engine.Reclaimer().Settle(settling, n.room(false)); err != nil {
			n.cfg.Log.Debug("tables stay in L0 until the next attempt", "err", err)
		}
		cancel()
		if err := n.recordPurged(ctx); err != nil {
			n.cfg.Log.Debug("the end of an erase is not in the log yet", "err", err)
		}
		if err := n.forgetLateWrites(ctx); err != nil {
			n.cfg.Log.Debug("a restart would repeat the round for a late write", "err", err)
		}
	}
}
