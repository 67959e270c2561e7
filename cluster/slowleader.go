package cluster

import (
	"context"
	"slices"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/internal/conditions"
	"mainstem/internal/tasks"
)

const (
	// slowChecksMin is the number of checks that must find a slow disk before the leader hands over. Each check with
	// another result cancels slowChecksCancelled of them, so short bursts do not add up.
	slowChecksMin       = 8
	slowChecksCancelled = 2

	// After each attempt, a node waits twice as long before its next one. This bounds the leader changes if the load of
	// the leadership itself slows each disk. The backoff starts over after twice its maximum without an attempt.
	slowBackoffMin = 30 * time.Second
	slowBackoffMax = 16 * time.Minute
	// A failed attempt changes no leader, so its backoff is divided by slowRetryDivisor. It still needs one, as it pauses writes.
	slowRetryDivisor = 4
)

// handoverBackoff spaces the attempts of a slow leader to hand over.
type handoverBackoff struct {
	attempted time.Time
	delay     time.Duration
	hasFailed bool
}

func (b *handoverBackoff) isOver(now time.Time) bool {
	if b.hasFailed {
		return now.Sub(b.attempted) >= b.delay/slowRetryDivisor
	}
	return now.Sub(b.attempted) >= b.delay
}

func (b *handoverBackoff) record(now time.Time, err error) {
	b.delay = min(2*b.delay, slowBackoffMax)
	if now.Sub(b.attempted) > 2*slowBackoffMax {
		b.delay = slowBackoffMin
	}
	b.attempted, b.hasFailed = now, err != nil
}

// stepDownWhenDiskIsSlow transfers the leadership if the disk of this leader stays much slower than those of a quorum.
// Each commit waits for the leader's disk, but not for that of one follower.
func (t *leadershipTransfer) stepDownWhenDiskIsSlow(ctx context.Context) {
	var (
		slowChecks int
		backoff    handoverBackoff
	)
	for {
		select {
		case <-tasks.NextTick(t.cfg.StatusInterval):
		case <-ctx.Done():
			return
		}
		if !t.group.Status().Leading {
			slowChecks = 0
			continue
		}
		own, hasWritten := t.group.RecentSyncTime(t.cfg.StatusInterval)
		if !hasWritten {
			continue
		}
		targets := t.fasterQuorumBy(t.group.SustainedWeightedSyncTime, own)
		if len(targets) == 0 {
			slowChecks = max(slowChecks-slowChecksCancelled, 0)
			continue
		}
		slowChecks = min(slowChecks+1, slowChecksMin)
		if slowChecks < slowChecksMin || !backoff.isOver(time.Now()) {
			continue
		}
		slowChecks = 0
		t.log.Warn("the disk of the leader is much slower than the others, so it transfers the leadership", "fsync", own)
		limited, cancel := context.WithTimeout(ctx, transferElections*t.group.ElectionTimeout())
		err := t.group.Transfer(limited, targets)
		if err != nil {
			t.log.Warn("leadership not transferred", "err", err)
		}
		cancel()
		backoff.record(time.Now(), err)
	}
}

// fasterQuorum returns the healthy voters whose fsync is much faster than own. It returns nil unless they are a quorum,
// because commits would otherwise wait for a slow disk under any leader.
func (t *leadershipTransfer) fasterQuorum(own time.Duration) []consensus.Member {
	return t.fasterQuorumBy(t.group.SustainedSyncTime, own)
}

func (t *leadershipTransfer) fasterQuorumBy(syncTimeOf func(id string) time.Duration, own time.Duration) (faster []consensus.Member) {
	reports := t.recentReports()
	isCut := func(c conditions.Condition) bool { // As the leader, that voter would lose a member that works now.
		_, isReachable := reports[c.Subject]
		return c.Kind == conditions.MemberUnreachable.Name && isReachable
	}
	voters := slices.DeleteFunc(t.group.Members(), func(m consensus.Member) bool { return !m.Voter })
	for _, m := range voters {
		r, theirs := reports[m.ID], syncTimeOf(m.ID)
		isFaster := theirs > 0 && consensus.IsMuchSlower(own, theirs)
		if isFaster && t.obstacle(m, reports) == "" && r.NotReady == "" && !r.leaving() && !slices.ContainsFunc(r.Conditions, isCut) {
			faster = append(faster, m)
		}
	}
	if len(faster) <= len(voters)/2 {
		return nil
	}
	return faster
}
