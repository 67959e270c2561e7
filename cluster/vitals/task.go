package vitals

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"mainstem/internal/conditions"
)

const taskRunbook = ": docs/runbooks/TaskStuck.md"

// Backlog is the work of a task that is due.
type Backlog struct {
	// Age is the time for which the oldest work has been due, or AgeUnknown. It is 0 or less without such work.
	Age time.Duration
	// Progress changes when the task completes work. Only a task with AgeUnknown needs it.
	Progress uint64
	Detail   string // what the task waits for; it has no name that a client has chosen
}

// AgeUnknown lets the Monitor measure the wait.
const AgeUnknown = time.Duration(1<<63 - 1)

type watchedTask struct {
	Task
	backlog func(context.Context) (Backlog, error)
	last    atomic.Pointer[Backlog] // its Age is the wait

	seenAt time.Time // of the first check that has found work since the last progress; only check uses it
}

// WatchTask adds a task. Run calls backlog.
func (m *Monitor) WatchTask(t Task, backlog func(context.Context) (Backlog, error)) {
	w := &watchedTask{Task: t, backlog: backlog}
	w.last.Store(&Backlog{})
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tasks = append(m.tasks, w)
}

func (m *Monitor) checkTasks(ctx context.Context) {
	_, tasks := m.watched()
	for _, t := range tasks {
		if err := t.check(ctx); err != nil {
			m.cfg.Log.Debug("the backlog of a task is unknown", "task", t.Name, "err", err)
		}
	}
}

// check counts only the wait that this process has seen. A restart, a corrected clock, or a time in an index that is too
// early thus raises no alarm. Followers measure too, so that an election does not begin the wait again.
func (t *watchedTask) check(ctx context.Context) error {
	b, err := t.backlog(ctx)
	switch {
	case err != nil:
		return err
	case b.Age <= 0:
		t.seenAt = time.Time{}
		t.last.Store(&Backlog{})
		return nil
	case t.seenAt.IsZero(), b.Progress != t.last.Load().Progress:
		t.seenAt = time.Now()
	}
	b.Age = min(b.Age, time.Since(t.seenAt))
	t.last.Store(&b)
	return nil
}

// wait leaves a task of the cluster to the leader, because a follower that is behind sees old work.
func (t *watchedTask) wait(isLeader bool) Backlog {
	if t.IsOfCluster && !isLeader {
		return Backlog{}
	}
	return *t.last.Load()
}

func (t *watchedTask) fault(node string, b Backlog) conditions.Fault {
	f := conditions.Fault{Subject: t.Name, Cause: t.Late, Fix: t.Fix + taskRunbook, IsOfCluster: t.IsOfCluster}
	if !t.IsOfCluster {
		f.Cause = "on " + node + ", " + t.Late
	}
	f.Cause += fmt.Sprintf(" (for %dh%02dm)", b.Age/time.Hour, b.Age%time.Hour/time.Minute)
	if b.Detail != "" {
		f.Cause += ": " + b.Detail
	}
	return f
}
