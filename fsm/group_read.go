package fsm

import (
	"sync"
	"sync/atomic"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// This file serves the readers of consumer groups.

// Worker returns a worker of a subscription, or nil.
func (m *Machine) Worker(number uint64, name string) (*subs.Worker, error) {
	return loadWorker(m.engine, number, name)
}

// EachWorker visits the workers of a subscription in the order of their names, until visit returns false.
func (m *Machine) EachWorker(number uint64, visit func(*subs.Worker) bool) error {
	return m.engine.EachWorker(number, func(encoded []byte) (bool, error) {
		w, err := subs.DecodeWorker(encoded)
		return err == nil && visit(w), err
	})
}

// EachLinkError visits the failing streams of a subscription with their last errors, until visit returns false.
func (m *Machine) EachLinkError(number uint64, visit func(name stream.Name, text string) bool) error {
	return m.engine.EachLinkError(number, visit)
}

// ReuseIterators speeds up reads of many streams; see storage.Engine.ReuseIterators.
func (m *Machine) ReuseIterators() (stop func()) { return m.engine.ReuseIterators() }

// IndexAt returns the index of the message after an offset. Its errors are those of Resolve.
func (m *Machine) IndexAt(name stream.Name, o stream.Offset) (index uint64, err error) {
	err = m.search(name, func(q *search) error {
		pos, err := startPosition(q.State, stream.FromOffset(o))
		if err != nil {
			return err
		}
		b, err := q.numberedBoundary(pos)
		index = b.index.Number()
		return err
	})
	return index, err
}

// FindMessage returns the start of the append that contains a message, and the number of messages between the two. Its errors
// are those of Resolve.
func (m *Machine) FindMessage(name stream.Name, index uint64) (o stream.Offset, before uint64, err error) {
	if s, _ := m.cache.state(name); s != nil && s.NextIndex == stream.IndexOf(index) {
		return s.Tail(), 0, nil
	}
	err = m.search(name, func(q *search) error {
		pos, err := q.resolve(stream.Position{Kind: stream.IndexPosition, Number: index}, 0)
		if err != nil {
			return err
		}
		b, err := q.numberedBoundary(pos)
		o, before = q.OffsetAt(pos), index-b.index.Number()
		return err
	})
	return o, before, err
}

// IndexAfterAppend returns the index that follows the append with a message. Its errors are those of Resolve.
func (m *Machine) IndexAfterAppend(name stream.Name, index uint64) (next uint64, err error) {
	err = m.search(name, func(q *search) error {
		pos, err := q.resolve(stream.Position{Kind: stream.IndexPosition, Number: index}, 0)
		if err != nil || pos == q.End {
			next = index
			return err
		}
		return q.eachAppend(pos, func(a numberedAppend) bool {
			next = a.index.Number() + a.messages
			return a.End <= pos
		})
	})
	return next, err
}

// groupWatches has the requests of workers on this node.
type groupWatches struct {
	mu       sync.Mutex // guards the following fields
	byNumber map[uint64]map[*groupWatch]struct{}
	hasEnded bool // a watch has ended since the last call of isUsed
}

type groupWatch struct {
	worker        string
	changed       chan struct{}
	workerChanged atomic.Bool
}

// WatchGroup returns a channel that receives a value after each change of a subscription. workerChanged reports whether the record
// of a worker can have changed since its last call. The caller calls stop once.
func (m *Machine) WatchGroup(number uint64, worker string) (changed <-chan struct{}, workerChanged func() bool, stop func()) {
	g, w := &m.subscriptions.watches, &groupWatch{worker: worker, changed: make(chan struct{}, 1)}
	w.workerChanged.Store(true)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byNumber[number] == nil {
		g.byNumber[number] = map[*groupWatch]struct{}{}
	}
	g.byNumber[number][w] = struct{}{}
	return w.changed, func() bool { return w.workerChanged.Swap(false) }, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if delete(g.byNumber[number], w); len(g.byNumber[number]) == 0 {
			delete(g.byNumber, number)
		}
		g.hasEnded = true
	}
}

// isUsed also reports a worker that is between two requests.
func (g *groupWatches) isUsed() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	isUsed := len(g.byNumber) > 0 || g.hasEnded
	g.hasEnded = false
	return isUsed
}

// notify reports the changes of a commit.
func (g *groupWatches) notify(writer *subscriptionState) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for number := range writer.changed {
		for w := range g.byNumber[number] {
			_, isOwn := writer.changedWorkers[workerKey{number, w.worker}]
			w.notify(isOwn)
		}
	}
}

// notifyAll reports that the database was replaced.
func (g *groupWatches) notifyAll() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, watches := range g.byNumber {
		for w := range watches {
			w.notify(true)
		}
	}
}

func (w *groupWatch) notify(ofWorker bool) {
	if ofWorker {
		w.workerChanged.Store(true)
	}
	select {
	case w.changed <- struct{}{}:
	default:
	}
}
