package fsm

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/storage"
	"mainstem/stream"
)

// Limits of a sweep.
const (
	sweepBatch  = 256 // streams per step
	sweepErases = 16  // steps of an erase per interval
	sweepSlow   = 10  // number of intervals to skip after an error
)

// restMax limits the pause of a task on an idle node.
const restMax = time.Second

// Submit writes commands to the log together, and returns when they have been applied.
type Submit func(ctx context.Context, commands ...stream.Command) error

// Sweep removes expired streams, data beyond the retention of a stream, ended blocks and idle temporary producers until
// ctx ends. In each interval it submits Expire and Trim commands for the streams that are due. The rules check each
// command again in the order of the log, so a stream that was renewed in the meantime remains. Only
// the leader needs to run it.
func (m *Machine) Sweep(ctx context.Context, interval time.Duration, now func() time.Time, submit Submit) {
	run := func(warning string, pass sweepPass, indexes ...storage.TimeIndex) {
		var before uint64 // the applied index at the previous pass
		m.repeat(ctx, interval, warning, func() error {
			applied := m.AppliedIndex()
			err := pass(ctx, m.dueTime(now()), submit)
			if err == nil && applied == before && !m.hasDue(indexes, m.dueTime(now()).Add(restMax)) {
				m.rest(ctx, applied, now())
			}
			before = applied
			return err
		})
	}
	var others sync.WaitGroup // Each kind has its own loop, so that its backlog does not delay the others.
	others.Go(func() { m.sweepHeldProducers(ctx, submit) })
	others.Go(func() { run("removal of old data failed", m.trimDue, storage.TrimIndex) })
	run("removal of expired streams and old data failed", m.sweep, storage.ExpiryIndex, storage.BlockIndex)
	others.Wait()
	m.trims.dueSince.Store(0)
}

// sweepPass submits the commands that are due at now.
type sweepPass func(ctx context.Context, now stream.Time, submit Submit) error

// hasDue reports whether an entry of the indexes may be due at a time.
func (m *Machine) hasDue(indexes []storage.TimeIndex, at stream.Time) bool {
	return slices.ContainsFunc(indexes, func(index storage.TimeIndex) bool {
		due, err := m.engine.Due(index, storage.Due{}, at, 1)
		return err != nil || len(due) > 0
	})
}

// rest pauses a task that has no work until an entry after index is applied, but at most until the next multiple
// of restMax. The other periodic checks of the node run at this time too.
func (m *Machine) rest(ctx context.Context, index uint64, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, restMax-now.Sub(now.Truncate(restMax)))
	defer cancel()
	_ = m.applied.wait(ctx, index+1) // The caller checks for work in both cases.
}

// dueTime returns the time up to which streams are due. The rules use the log time, which is ahead of
// now if the clock of an earlier leader was.
func (m *Machine) dueTime(now time.Time) stream.Time {
	return max(stream.TimeOf(now), m.engine.Globals().Now)
}

// repeat runs a task in each interval until ctx ends. After an error, it logs warning and pauses.
func (m *Machine) repeat(ctx context.Context, interval time.Duration, warning string, task func() error) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	pause := 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if pause--; pause > 0 {
			continue
		}
		if err := task(); err != nil && ctx.Err() == nil {
			m.log.Warn(warning, "err", err)
			pause = sweepSlow
		}
	}
}

func (m *Machine) sweep(ctx context.Context, now stream.Time, submit Submit) error {
	if err := m.continueCensus(ctx, submit); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		m.advanceNumbering(ctx, submit)
		return nil
	})
	g.Go(func() error { return m.continueErases(ctx, submit) })
	g.Go(func() error { return m.sweepTemporaries(ctx, now, submit) })
	g.Go(func() error { return m.sweepBlocks(ctx, now, submit) })
	g.Go(func() error {
		return m.submitDue(ctx, storage.ExpiryIndex, now, submit, func(name stream.Name) stream.Command { return stream.Expire{Name: name} })
	})
	return g.Wait()
}

// submitDue submits a command for each entry of an index up to now, sweepBatch at a time.
func (m *Machine) submitDue(
	ctx context.Context, index storage.TimeIndex, now stream.Time, submit Submit, command func(stream.Name) stream.Command,
) error {
	return m.eachDuePage(index, now, sweepBatch, func(due []storage.Due) error { return submit(ctx, commandsFor(due, command)...) })
}

// eachDuePage passes the entries of an index up to now to fn, oldest first. fn may reorder them. Each page continues
// after the previous one, so that a stream that stays due cannot prolong the loop.
func (m *Machine) eachDuePage(index storage.TimeIndex, now stream.Time, size int, fn func([]storage.Due) error) error {
	for after := (storage.Due{}); ; {
		due, err := m.engine.Due(index, after, now, size)
		if err != nil || len(due) == 0 {
			return err
		}
		after = due[len(due)-1]
		if err := fn(due); err != nil || len(due) < size {
			return err
		}
	}
}

func commandsFor(due []storage.Due, command func(stream.Name) stream.Command) []stream.Command {
	commands := make([]stream.Command, len(due))
	for i, d := range due {
		commands[i] = command(d.Name)
	}
	return commands
}

// continueCensus writes a log entry if the census needs one, because an idle cluster has none. Earlier
// erases need the census to find their copies.
func (m *Machine) continueCensus(ctx context.Context, submit Submit) error {
	census := m.engine.Globals().Census
	if census.IsComplete() {
		return nil
	}
	hasErased, _, err := m.engine.Erasures()
	if err == nil && (census.IsStarted() || hasErased) {
		_ = submit(ctx, stream.Probe{}) // A full disk refuses the command, which must not stop the removal of data.
	}
	return err
}

// continueErases removes the copies of erased data that no request waits for any more.
func (m *Machine) continueErases(ctx context.Context, submit Submit) error {
	for range sweepErases {
		if _, pending, err := m.engine.Erasures(); err != nil || !pending {
			return err
		}
		if err := submit(ctx, stream.ContinueErase{}); err != nil {
			return err
		}
	}
	return nil
}
