package vitals

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/conditions"
	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
)

const (
	checkInterval = time.Second
	// taskChecks is the number of intervals between two checks of the tasks, which read the database.
	taskChecks = 10
	// reminderInterval is the time between two warnings about the same limit or task.
	reminderInterval = 10 * time.Minute
)

// kinds are the conditions that a Monitor reports.
var kinds = []*conditions.Kind{conditions.LimitNear, conditions.LimitReached, conditions.TaskStuck}

// Config configures a Monitor.
type Config struct {
	NodeID     string
	IsLeader   func() bool
	Log        *slog.Logger
	Metrics    prometheus.Registerer
	Conditions *conditions.List // receives the limits and the tasks that need attention
}

// Monitor watches the limits and the tasks of one node. It is safe for concurrent use. A nil Monitor ignores WatchLimit
// and all that it should count.
type Monitor struct {
	cfg Config
	top topLists

	mu     sync.Mutex // guards the slices, which only grow
	limits []*watchedLimit
	tasks  []*watchedTask

	// Only Run uses the following fields.
	warnings loglimit.Limiter
	warned   map[string]bool // by the limit or the task
}

// New returns a Monitor that watches nothing yet.
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, warnings: loglimit.Limiter{Interval: reminderInterval}, warned: map[string]bool{}}
	cfg.Metrics.MustRegister(newMetrics(m))
	for _, kind := range kinds {
		cfg.Conditions.Watch(kind, func() []conditions.Fault { return m.faults(kind) })
	}
	return m
}

func (m *Monitor) watched() ([]*watchedLimit, []*watchedTask) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.limits, m.tasks
}

// faults returns the limits and the tasks that have a condition of this kind. It reads only values in memory.
func (m *Monitor) faults(kind *conditions.Kind) (faults []conditions.Fault) {
	limits, tasks := m.watched()
	isLeader := m.cfg.IsLeader()
	for _, l := range limits {
		if u := l.use(m.cfg.NodeID); l.rate(u, isLeader) == kind {
			faults = append(faults, l.fault(u, kind))
		}
	}
	for _, t := range tasks {
		if b := t.wait(isLeader); kind == conditions.TaskStuck && b.Age > t.Patience {
			faults = append(faults, t.fault(m.cfg.NodeID, b))
		}
	}
	return faults
}

// Run checks the tasks, logs the faults, and forgets old names until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for round := 1; ; round++ {
		select {
		case <-tasks.NextTick(checkInterval):
		case <-ctx.Done():
			return
		}
		if round%taskChecks == 0 {
			m.checkTasks(ctx)
		}
		m.top.tick()
		m.logFaults()
	}
}

// logFaults logs the end of a fault only after a warning, so that a limit that comes and goes fills no log.
func (m *Monitor) logFaults() {
	stands := map[string]bool{}
	for _, kind := range kinds {
		for _, f := range m.faults(kind) {
			stands[f.Subject] = true
			if !m.warnings.Allow(f.Subject + " " + kind.Name) {
				continue
			}
			m.warned[f.Subject] = true
			attrs := []any{"name", f.Subject, "problem", f.Cause, "fix", f.Fix, "condition", kind.Name}
			switch kind {
			case conditions.LimitNear:
				m.cfg.Log.Warn("a limit is nearly reached", attrs...)
			case conditions.LimitReached:
				m.cfg.Log.Error("a limit is reached", attrs...)
			default:
				m.cfg.Log.Warn("a task is stuck", attrs...)
			}
		}
	}
	for name := range m.warned {
		if !stands[name] {
			delete(m.warned, name)
			m.cfg.Log.Info("this node no longer reports a limit or a task", "name", name)
		}
	}
}
