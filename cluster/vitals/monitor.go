package vitals

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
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
	// reminderInterval is the time between two warnings about the same concern.
	reminderInterval = 10 * time.Minute
)

// State rates a limit or a task.
type State string

// The values of State.
const (
	Near    State = "near"    // A limit will soon refuse requests, or refuses large ones.
	Reached State = "reached" // A limit refuses requests.
	Stuck   State = "stuck"   // A task has waited for longer than its patience.
)

// Concern is a limit or a task that needs attention. It contains its texts, because the node that shows it can be
// older than the node that has it.
type Concern struct {
	Name    string `json:"name"`           // Limit.Setting or Task.Name
	Node    string `json:"node,omitempty"` // "" if it is about the cluster
	State   State  `json:"state"`
	Message string `json:"message"`
	Fix     string `json:"fix"`
}

// kinds has the kind of condition of each state.
var kinds = map[State]*conditions.Kind{Near: conditions.LimitNear, Reached: conditions.LimitReached, Stuck: conditions.TaskStuck}

// Condition returns the concern as a condition without a start.
func (c Concern) Condition() conditions.Condition {
	return cmp.Or(kinds[c.State], conditions.LimitNear).Condition(c.Node, c.fault(), time.Time{})
}

func (c Concern) fault() conditions.Fault {
	return conditions.Fault{Subject: c.Name, Cause: c.Message, Fix: c.Fix, IsOfCluster: c.Node == ""}
}

// StopsWrites reports whether all nodes refuse writes.
func (c Concern) StopsWrites() bool { return c.State == Reached && c.Node == "" }

// Merge returns one concern for each name and node. A limit that is reached on one node replaces one that is near.
func Merge(lists ...[]Concern) (merged []Concern) {
	for _, c := range slices.Concat(lists...) {
		i := slices.IndexFunc(merged, func(o Concern) bool { return o.Name == c.Name && o.Node == c.Node })
		switch {
		case i < 0:
			merged = append(merged, c)
		case c.State == Reached && merged[i].State != Reached:
			merged[i] = c
		}
	}
	return merged
}

// Config configures a Monitor.
type Config struct {
	NodeID     string
	IsLeader   func() bool
	Log        *slog.Logger
	Metrics    prometheus.Registerer
	Conditions *conditions.List // receives the concerns
}

// Monitor watches the limits and the tasks of one node. It is safe for concurrent use. A nil Monitor ignores WatchLimit
// and all that it should count.
type Monitor struct {
	cfg     Config
	refused refusalCounts
	streaks *streaks

	mu     sync.Mutex // guards the slices, which only grow
	limits []*watchedLimit
	tasks  []*watchedTask

	// Only Run uses the following fields.
	warnings loglimit.Limiter
	warned   map[string]bool // by the name of the concern
}

// New returns a Monitor that watches nothing yet.
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, warnings: loglimit.Limiter{Interval: reminderInterval}, warned: map[string]bool{}}
	m.streaks = newStreaks(cfg.Conditions)
	cfg.Metrics.MustRegister(newMetrics(m))
	for state, kind := range kinds {
		cfg.Conditions.Watch(kind, func() (faults []conditions.Fault) {
			for _, c := range m.Concerns() {
				if c.State == state {
					faults = append(faults, c.fault())
				}
			}
			return faults
		})
	}
	return m
}

func (m *Monitor) watched() ([]*watchedLimit, []*watchedTask) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.limits, m.tasks
}

// Concerns returns the concerns of this node. It reads only values in memory.
func (m *Monitor) Concerns() (concerns []Concern) {
	limits, tasks := m.watched()
	isLeader := m.cfg.IsLeader()
	for _, l := range limits {
		if c, ok := l.concern(m.cfg.NodeID, isLeader); ok {
			concerns = append(concerns, c)
		}
	}
	for _, t := range tasks {
		if c, ok := t.concern(m.cfg.NodeID, isLeader); ok {
			concerns = append(concerns, c)
		}
	}
	return concerns
}

// Run checks the tasks, logs the concerns, and forgets old refusals until ctx ends.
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
		m.refused.expire()
		m.logConcerns()
	}
}

// logConcerns logs the end of a concern only after a warning, so that a limit that comes and goes fills no log.
func (m *Monitor) logConcerns() {
	concerns := m.Concerns()
	for _, c := range concerns {
		if !m.warnings.Allow(c.Name + " " + string(c.State)) {
			continue
		}
		m.warned[c.Name] = true
		attrs := []any{"name", c.Name, "problem", c.Message, "fix", c.Fix, "condition", kinds[c.State].Name}
		switch c.State {
		case Near:
			m.cfg.Log.Warn("a limit is nearly reached", attrs...)
		case Reached:
			m.cfg.Log.Error("a limit is reached", attrs...)
		case Stuck:
			m.cfg.Log.Warn("a task is stuck", attrs...)
		}
	}
	for name := range m.warned {
		if !slices.ContainsFunc(concerns, func(c Concern) bool { return c.Name == name }) {
			delete(m.warned, name)
			m.cfg.Log.Info("this node no longer reports a limit or a task", "name", name)
		}
	}
}
