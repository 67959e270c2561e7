package fsm

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"mainstem/internal/tasks"
	"mainstem/storage"
	"mainstem/stream"
)

const (
	// trimWindow is the number of longest-waiting streams that are trimmed in the order of their records. Neighbours
	// share table blocks, so each block is decompressed once instead of once per stream.
	trimWindow = 64 * sweepBatch
	// Under heavy load, trims get a share of the apply loop's time, so each one removes more appends. The share grows
	// with the lag, because the smallest one could let a fast node with many streams fill its disk.
	trimShareMin       = 1.0 / 8
	trimShareMax       = 1.0 / 2
	trimSharePerSecond = 1.0 / 32
	// trimPauseMax keeps a disk stall from being multiplied.
	trimPauseMax = time.Second
)

// trimMeter has the measurements that pace the leader's trims. No result of a command depends on them.
type trimMeter struct {
	clock    func() time.Time // Config.Stopwatch
	spent    atomic.Int64     // nanoseconds of the apply loop in trims
	appends  atomic.Int64     // applied so far
	dueSince atomic.Int64     // stream.Time of the longest-waiting trim, or 0
}

func (t *trimMeter) addTimeSince(began time.Time) { t.spent.Add(int64(t.clock().Sub(began))) }

// TrimLag returns for how long the longest-waiting trim has been due. It is 0 unless Sweep is running.
func (m *Machine) TrimLag(now time.Time) time.Duration {
	since := stream.Time(m.trims.dueSince.Load())
	if since == 0 {
		return 0
	}
	return time.Duration(max(m.dueTime(now)-since, 0)) * time.Millisecond
}

// trimDue submits a Trim for each stream that is due at now.
func (m *Machine) trimDue(ctx context.Context, now stream.Time, submit Submit) error {
	byTime := func(a, b storage.Due) int { return cmp.Compare(a.At, b.At) }
	err := m.eachDuePage(storage.TrimIndex, now, trimWindow, func(due []storage.Due) error {
		err := m.engine.SortByIncarnation(due)
		for err == nil && len(due) > 0 {
			since := slices.MinFunc(due, byTime).At
			m.trims.dueSince.Store(int64(since))
			lagSeconds := float64(max(now, m.engine.Globals().Now)-since) / 1000
			share := min(max(lagSeconds*trimSharePerSecond, trimShareMin), trimShareMax)
			n := min(len(due), sweepBatch)
			err = m.trimStep(ctx, due[:n], share, submit)
			due = due[n:]
		}
		return err
	})
	if err == nil {
		m.trims.dueSince.Store(0)
	}
	return err
}

// trimStep trims some streams together, and then leaves the apply loop to the appends.
func (m *Machine) trimStep(ctx context.Context, due []storage.Due, share float64, submit Submit) error {
	began, spent, appends := m.trims.clock(), m.trims.spent.Load(), m.trims.appends.Load()
	trims := commandsFor(due, func(name stream.Name) stream.Command { return stream.Trim{Name: name} })
	if err := submit(ctx, trims...); err != nil {
		return err
	}
	spent, appends = m.trims.spent.Load()-spent, m.trims.appends.Load()-appends
	// The load is 1 if appends arrive as fast as unpaced trims complete. Without appends, there is no pause.
	load := min(float64(appends)/float64(len(due)), 1)
	pause := time.Duration(load*float64(spent)/share) - m.trims.clock().Sub(began)
	if pause <= 0 {
		return nil
	}
	return tasks.Sleep(ctx, min(pause, trimPauseMax))
}
