package fsm

import (
	"cmp"
	"context"
	"iter"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// rescheduleInterval is the time between two rounds of a Rescheduler.
const rescheduleInterval = time.Second

// repairClock executes stream.RepairClock. Streams and subscriptions keep their times: the rules read
// them through stream.ClockRepairs.Adjust, and a Rescheduler reschedules them in small steps.
func (t *transaction) repairClock() {
	g := &t.globals
	if t.proposedAt.Add(stream.ClockRepairMin) >= g.Now || !g.Census.IsStarted() {
		return
	}
	g.ClockRepairs, g.Now = g.ClockRepairs.Then(g.Now, t.proposedAt), t.proposedAt
	t.sessions.limitLastUse(g.Now, t.batch)
}

// adjust returns the time from which the age of an event with a stored time counts.
func (t *transaction) adjust(stored stream.Time) stream.Time {
	return t.globals.ClockRepairs.Adjust(stored, t.globals.Now)
}

// Rows implements stream.View.
func (t *transaction) Rows(incarnation, from uint64) iter.Seq[stream.Row] {
	return func(yield func(stream.Row) bool) {
		for row := range t.pendingRows.Rows(incarnation, from) {
			if row.CompactedAt = t.adjust(row.CompactedAt); !yield(row) {
				return
			}
		}
	}
}

// LogTime returns the time of the last applied entry.
func (m *Machine) LogTime() stream.Time { return m.engine.Globals().Now }

// Rescheduler updates streams, subscriptions and blocks after the time of the log was set back. Only the leader
// needs to run it. A new leader begins again with the first stream.
type Rescheduler struct {
	Machine    *Machine
	Compaction CompactionConfig
	Now        func() time.Time
	Submit     Submit
}

// Run returns when ctx ends.
func (r Rescheduler) Run(ctx context.Context) {
	m := r.Machine
	var done stream.ClockRepairs
	m.repeat(ctx, rescheduleInterval, "repair of the time of the log failed", func() error {
		if m.LogTime() > stream.TimeOf(r.Now()).Add(stream.ClockRepairMin) {
			// The leader compares the times when it writes an entry, and an idle cluster writes none.
			if err := r.Submit(ctx, stream.Probe{}); err != nil {
				return err
			}
		}
		g := m.engine.Globals()
		if g.ClockRepairs == done || g.Now >= g.ClockRepairs.Peak() {
			return nil
		}
		if err := r.updateSubscriptions(ctx); err != nil {
			return err
		}
		if err := r.updateStreams(ctx); err != nil {
			return err
		}
		if err := m.sweepBlocks(ctx, math.MaxInt64, r.Submit); err != nil {
			return err
		}
		done = g.ClockRepairs
		m.log.Info("streams and subscriptions follow the repaired time of the log")
		return nil
	})
}

// updateSubscriptions submits a command for each subscription that waits for a time. Every
// command limits the times of its subscription, and subs.ExpireLease ends no lease early.
func (r Rescheduler) updateSubscriptions(ctx context.Context) error {
	m := r.Machine
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(sweepBatch)
	m.EachSubscription(func(s *subs.Subscription) bool {
		if max(s.LeaseUntil, s.NextAttempt, s.NotBefore, s.PendingSince, s.Rounds.Since, s.Rounds.NextSince, s.Group.Due) > m.LogTime() {
			g.Go(func() error { return r.Submit(ctx, subs.Wrap(subs.ExpireLease{Number: s.Number})) })
		}
		return ctx.Err() == nil
	})
	return g.Wait()
}

// updateStreams reads all streams in pages, and submits the commands of stream.State.Reschedule.
func (r Rescheduler) updateStreams(ctx context.Context) error {
	m, compact := r.Machine, cmp.Or(r.Compaction, DefaultCompaction).command("")
	var after stream.Name
	for visited := sweepBatch; visited == sweepBatch; {
		var commands []stream.Command
		visited = 0
		err := m.List("", after, func(name stream.Name, s *stream.State) bool {
			commands = append(commands, s.Reschedule(name, m.LogTime(), compact)...)
			after, visited = name, visited+1
			return visited < sweepBatch
		})
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		var light, heavy errgroup.Group
		heavy.SetLimit(compactionsMax)
		for _, c := range commands {
			g := &light
			if _, ok := c.(stream.Compact); ok {
				g = &heavy
			}
			g.Go(func() error { return r.Submit(ctx, c) })
		}
		if err := cmp.Or(light.Wait(), heavy.Wait()); err != nil {
			return err
		}
	}
	return nil
}
