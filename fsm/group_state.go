package fsm

import (
	"slices"

	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// This file has the workers, timers and errors of consumer groups as the writer sees them.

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

// Timers merges the stored timers of a subscription with the uncommitted changes.
func (s *subscriptionState) Timers(number uint64, from subs.Timer, limit int) (timers []subs.Timer) {
	must(s.txn.engine.EachTimer(number, from.At, byte(from.Kind), from.Name, func(at stream.Time, kind byte, name string) bool {
		t := subs.Timer{At: at, Kind: subs.TimerKind(kind), Name: name}
		_, isChanged := s.changedWorkers[workerKey{number, name}]
		if t.Kind == subs.LinkTimer {
			_, isChanged = s.changedLinks[linkKey{number, stream.Name(name)}]
		}
		if !isChanged {
			timers = append(timers, t)
		}
		return len(timers) < limit
	}))
	add := func(of uint64, t subs.Timer) {
		if of == number && t.At != 0 && t.Compare(from) >= 0 {
			timers = append(timers, t)
		}
	}
	for key, c := range s.changedWorkers {
		add(key.number, subs.Timer{At: timerOf(c.After), Kind: subs.WorkerTimer, Name: key.name})
	}
	for key, c := range s.changedLinks {
		add(key.number, subs.Timer{At: c.link.TimerAt(), Kind: subs.LinkTimer, Name: string(key.name)})
	}
	slices.SortFunc(timers, subs.Timer.Compare)
	return timers[:min(limit, len(timers))]
}

func timerOf(w *subs.Worker) stream.Time {
	if w == nil {
		return 0
	}
	return w.TimerAt
}

func (s *subscriptionState) LastTimeRepair() stream.RewindStep {
	return stream.RewindStep{From: s.txn.globals.Rewind.From, To: s.txn.globals.Rewind.To}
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
		b.MoveTimer(key.number, byte(subs.WorkerTimer), key.name, timerOf(c.Before), timerOf(c.After))
	}
}

// stageWork makes the stored timer and error follow the link.
func (c *linkChange) stageWork(b *storage.Batch, key linkKey) {
	b.MoveTimer(key.number, byte(subs.LinkTimer), string(key.name), c.storedLink.TimerAt(), c.link.TimerAt())
	switch {
	case c.link.IsFailing() && c.errorText != "":
		b.PutLinkError(key.number, key.name, c.errorText)
	case !c.link.IsFailing() && c.storedLink.IsFailing():
		b.PutLinkError(key.number, key.name, "")
	}
}
