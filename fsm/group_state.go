package fsm

import (
	"slices"

	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// This file has the workers, deadlines and errors of consumer groups as the writer sees them.

type workerKey struct {
	number uint64
	name   string
}

func loadWorker(engine *storage.Engine, number uint64, name string) (*subs.Worker, error) {
	encoded, ok, err := engine.Worker(number, name)
	if err != nil || !ok {
		return nil, err
	}
	return subs.DecodeWorker(encoded)
}

func (s *subscriptionState) Worker(number uint64, name string) *subs.Worker {
	if c, ok := s.changedWorkers[workerKey{number, name}]; ok {
		return c.After
	}
	w, err := loadWorker(s.txn.engine, number, name)
	must(err)
	return w
}

func (s *subscriptionState) putWorker(c subs.WorkerChange) {
	key := workerKey{c.Number, c.Name}
	if earlier, ok := s.changedWorkers[key]; ok {
		c.Before = earlier.Before
	}
	s.changedWorkers[key] = c
}

// Deadlines merges the stored deadlines of a subscription with the uncommitted changes.
func (s *subscriptionState) Deadlines(number uint64, from subs.Deadline, limit int) (deadlines []subs.Deadline) {
	must(s.txn.engine.EachDeadline(number, from.At, byte(from.Kind), from.Name, func(at stream.Time, kind byte, name string) bool {
		t := subs.Deadline{At: at, Kind: subs.DeadlineKind(kind), Name: name}
		_, isChanged := s.changedWorkers[workerKey{number, name}]
		if t.Kind == subs.LinkDeadline {
			_, isChanged = s.changedLinks[linkKey{number, stream.Name(name)}]
		}
		if !isChanged {
			deadlines = append(deadlines, t)
		}
		return len(deadlines) < limit
	}))
	add := func(of uint64, t subs.Deadline) {
		if of == number && t.At != 0 && t.Compare(from) >= 0 {
			deadlines = append(deadlines, t)
		}
	}
	for key, c := range s.changedWorkers {
		add(key.number, subs.Deadline{At: deadlineOf(c.After), Kind: subs.WorkerDeadline, Name: key.name})
	}
	for key, c := range s.changedLinks {
		add(key.number, subs.Deadline{At: c.link.DeadlineAt(), Kind: subs.LinkDeadline, Name: string(key.name)})
	}
	slices.SortFunc(deadlines, subs.Deadline.Compare)
	return deadlines[:min(limit, len(deadlines))]
}

func deadlineOf(w *subs.Worker) stream.Time {
	if w == nil {
		return 0
	}
	return w.DeadlineAt
}

func (s *subscriptionState) LastTimeRepair() stream.ClockRepair {
	return stream.ClockRepair{From: s.txn.globals.ClockRepairs.From, To: s.txn.globals.ClockRepairs.To}
}

func (s *subscriptionState) BranchedAt() uint64 { return s.txn.branchedAt }

func (s *subscriptionState) FirstAppendAt(state *stream.State, at stream.Time) uint64 {
	return stream.FirstAppendAt(s.txn, state, at)
}

// stageWorkers leaves the changes, because their publication needs them.
func (s *subscriptionState) stageWorkers(b *storage.Batch) {
	for key, c := range s.changedWorkers {
		if c.After != nil {
			b.PutWorker(key.number, key.name, subs.AppendWorker(nil, c.After))
		} else if c.Before != nil {
			b.PutWorker(key.number, key.name, nil)
		}
		b.MoveDeadline(key.number, byte(subs.WorkerDeadline), key.name, deadlineOf(c.Before), deadlineOf(c.After))
	}
}

// stageWork makes the stored deadline, error and reason follow the link.
func (c *linkChange) stageWork(b *storage.Batch, key linkKey) {
	b.MoveDeadline(key.number, byte(subs.LinkDeadline), string(key.name), c.storedLink.DeadlineAt(), c.link.DeadlineAt())
	switch {
	case c.link.IsFailing() && c.errorText != "":
		b.PutLinkError(key.number, key.name, c.errorText)
	case !c.link.IsFailing() && c.storedLink.IsFailing():
		b.PutLinkError(key.number, key.name, "")
	}
	switch {
	case c.link.IsDeferred && c.errorText != "":
		b.PutWaitReason(key.number, key.name, c.errorText)
	case !c.link.IsDeferred && c.storedLink.IsDeferred:
		b.PutWaitReason(key.number, key.name, "")
	}
}
