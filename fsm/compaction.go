package fsm

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/storage"
	"mainstem/stream"
)

// CompactionConfig configures the compaction of state streams. The zero value selects
// DefaultCompaction.
type CompactionConfig struct {
	MinAge          time.Duration // younger messages are not compacted
	DeleteRetention time.Duration // how long a delete message stays after it was compacted
}

// DefaultCompaction is the default configuration.
var DefaultCompaction = CompactionConfig{MinAge: 24 * time.Hour, DeleteRetention: 24 * time.Hour}

// command returns the command for the next step of a stream.
func (c CompactionConfig) command(name stream.Name) stream.Compact {
	return stream.Compact{Name: name, MinAge: stream.Time(c.MinAge.Milliseconds()),
		DeleteRetention: stream.Time(c.DeleteRetention.Milliseconds())}
}

const (
	// compactionInterval is the time between two searches for streams that are due.
	compactionInterval = time.Second
	// compactionsMax limits the concurrent Compact commands, because appends wait for them in the log.
	compactionsMax = 4
)

// CompactStreams submits Compact commands for the streams that are due, until ctx ends. Only the
// leader needs to run it.
func (m *Machine) CompactStreams(
	ctx context.Context, cfg CompactionConfig, now func() time.Time, submit func(context.Context, stream.Command) error,
) {
	cfg = cmp.Or(cfg, DefaultCompaction)
	m.repeat(ctx, compactionInterval, "compaction of state streams failed", func() (err error) {
		// The clock is read once, so that new appends cannot prolong the loop.
		dueBy := m.dueTime(now())
		for more := true; more && err == nil; {
			more, err = m.compactDue(ctx, cfg, dueBy, submit)
		}
		return err
	})
}

// compactDue submits one command for each stream that is due. It reports whether one of them has
// changed its stream.
func (m *Machine) compactDue(
	ctx context.Context, cfg CompactionConfig, dueBy stream.Time, submit func(context.Context, stream.Command) error,
) (bool, error) {
	due, err := m.engine.Due(storage.CompactionIndex, storage.Due{}, dueBy, sweepBatch)
	if err != nil {
		return false, err
	}
	var changed atomic.Bool
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(compactionsMax)
	for _, d := range due {
		g.Go(func() error {
			before, err := m.cache.state(d.Name)
			if err != nil || before == nil {
				return err
			}
			if err := submit(ctx, cfg.command(d.Name)); err != nil {
				return err
			}
			after, err := m.cache.state(d.Name)
			if after == nil || !after.EqualExceptEnd(before) {
				changed.Store(true)
			}
			return err
		})
	}
	err = g.Wait()
	return changed.Load(), err
}
