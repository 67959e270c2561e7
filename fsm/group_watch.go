package fsm

import (
	"slices"
	"sync"
	"sync/atomic"

	"mainstem/stream/subs"
)

// groupWatches has the requests of workers on this node.
type groupWatches struct {
	mu       sync.Mutex // guards the following fields, and groupWatch.demand
	byNumber map[uint64]watchedGroup
	hasEnded bool // a watch has ended since the last call of isUsed
}

// watchedGroup has the requests for one subscription. Each list is in the order of arrival, and none is empty.
type watchedGroup struct {
	byWorker map[string][]*groupWatch
	queues   map[subs.Demand][]*groupWatch
}

type groupWatch struct {
	changed       chan struct{}
	workerChanged atomic.Bool
	demand        *subs.Demand // nil unless it is in a queue
}

// WatchGroup returns a channel that receives a value after each change of a worker, and each change of its subscription that
// concerns all workers. workerChanged reports whether the record of the worker can have changed since its last call.
//
// enqueue moves the watch into the queue for a demand. The first watch of a queue gets a value when it takes this place, and
// after every change of the subscription. The caller calls stop once.
func (m *Machine) WatchGroup(number uint64, worker string) (
	changed <-chan struct{}, workerChanged func() bool, enqueue func(subs.Demand), stop func(),
) {
	g, w := &m.subscriptions.watches, &groupWatch{changed: make(chan struct{}, 1)}
	w.workerChanged.Store(true)
	g.mu.Lock()
	defer g.mu.Unlock()
	group, ok := g.byNumber[number]
	if !ok {
		group = watchedGroup{map[string][]*groupWatch{}, map[subs.Demand][]*groupWatch{}}
		g.byNumber[number] = group
	}
	group.byWorker[worker] = append(group.byWorker[worker], w)
	enqueue = func(demand subs.Demand) {
		g.mu.Lock()
		defer g.mu.Unlock()
		group.enqueue(w, demand)
	}
	return w.changed, func() bool { return w.workerChanged.Swap(false) }, enqueue, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		group.dequeue(w)
		if removeWatch(group.byWorker, worker, w); len(group.byWorker) == 0 {
			delete(g.byNumber, number)
		}
		g.hasEnded = true
	}
}

func (g watchedGroup) enqueue(w *groupWatch, demand subs.Demand) {
	if w.demand != nil && *w.demand == demand {
		return
	}
	g.dequeue(w)
	if w.demand, g.queues[demand] = &demand, append(g.queues[demand], w); g.queues[demand][0] == w {
		w.notify(false)
	}
}

func (g watchedGroup) dequeue(w *groupWatch) {
	if w.demand == nil {
		return
	}
	if queue := g.queues[*w.demand]; queue[0] == w && len(queue) > 1 {
		queue[1].notify(false) // Work can be left.
	}
	removeWatch(g.queues, *w.demand, w)
}

func removeWatch[K comparable](lists map[K][]*groupWatch, key K, w *groupWatch) {
	if lists[key] = slices.DeleteFunc(lists[key], func(other *groupWatch) bool { return other == w }); len(lists[key]) == 0 {
		delete(lists, key)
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

// notify reports the changes of a commit. before has the subscriptions without them.
func (g *groupWatches) notify(changes *subscriptionChanges, before map[uint64]*subs.Subscription) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, key := range changes.workers {
		for _, w := range g.byNumber[key.number].byWorker[key.name] {
			w.notify(true)
		}
	}
	for number, s := range changes.byNumber {
		if s.ConcernsAllWorkers(before[number]) {
			g.byNumber[number].notifyAll(false)
		}
		for _, queue := range g.byNumber[number].queues {
			queue[0].notify(false)
		}
	}
}

// notifyAll reports that the database was replaced.
func (g *groupWatches) notifyAll() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, group := range g.byNumber {
		group.notifyAll(true)
	}
}

func (g watchedGroup) notifyAll(ofWorkers bool) {
	for _, watches := range g.byWorker {
		for _, w := range watches {
			w.notify(ofWorkers)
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
