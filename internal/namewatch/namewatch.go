package namewatch

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	iradix "github.com/hashicorp/go-immutable-radix"
)

// NamesMax limits the changed names that wait for a prefix, and those that wait for a reader.
const NamesMax = 2048

// Registry contains the watched prefixes. The zero value is empty. It is safe for concurrent use.
type Registry struct {
	mu     sync.Mutex                  // orders the changes of groups
	groups atomic.Pointer[iradix.Tree] // of *group by prefix; nil before the first watch
}

// group contains the watches of one prefix.
type group struct {
	prefix []byte

	mu      sync.Mutex // guards pending and changed
	pending nameSet
	changed chan struct{} // closed by the first pending change

	distributing sync.Mutex // guards watches and their changes; the writer never takes it
	watches      map[*Watch]struct{}
}

// nameSet is a set that stands for all names after it has exceeded NamesMax.
type nameSet struct {
	names map[string]struct{}
	all   bool
}

func (s *nameSet) add(name string) {
	if s.all {
		return
	}
	if s.names == nil {
		s.names = map[string]struct{}{}
	}
	if s.names[name] = struct{}{}; len(s.names) > NamesMax {
		*s = nameSet{all: true}
	}
}

func (s *nameSet) isEmpty() bool { return !s.all && len(s.names) == 0 }

// Watch collects the changes for one reader.
type Watch struct {
	registry *Registry
	group    *group
	keyOf    func(name string) string
	changes  nameSet
}

// Watch begins to collect the changes of the names with a prefix. keyOf returns the name under which
// a change is reported, or "" to ignore it. Other readers can call keyOf until Close returns.
func (r *Registry) Watch(prefix string, keyOf func(name string) string) *Watch {
	r.mu.Lock()
	defer r.mu.Unlock()
	tree := r.groups.Load()
	if tree == nil {
		tree = iradix.New()
	}
	value, ok := tree.Get([]byte(prefix))
	if !ok {
		value = &group{prefix: []byte(prefix), changed: make(chan struct{}), watches: map[*Watch]struct{}{}}
		tree, _, _ = tree.Insert([]byte(prefix), value)
		r.groups.Store(tree)
	}
	w := &Watch{registry: r, group: value.(*group), keyOf: keyOf}
	w.group.distributing.Lock()
	defer w.group.distributing.Unlock()
	w.group.watches[w] = struct{}{}
	return w
}

// Close ends the watch. Call it once.
func (w *Watch) Close() {
	r, g := w.registry, w.group
	r.mu.Lock()
	defer r.mu.Unlock()
	g.distributing.Lock()
	defer g.distributing.Unlock()
	if delete(g.watches, w); len(g.watches) == 0 {
		tree, _, _ := r.groups.Load().Delete(g.prefix)
		r.groups.Store(tree)
	}
}

// Changed reports the change of a name.
func (r *Registry) Changed(name string) {
	if tree := r.groups.Load(); tree != nil && tree.Len() > 0 {
		tree.Root().WalkPath([]byte(name), func(_ []byte, g any) (stop bool) {
			g.(*group).update(func(s *nameSet) { s.add(name) })
			return false
		})
	}
}

// AllChanged reports that any name can have changed.
func (r *Registry) AllChanged() {
	if tree := r.groups.Load(); tree != nil {
		tree.Root().Walk(func(_ []byte, g any) (stop bool) {
			g.(*group).update(func(s *nameSet) { *s = nameSet{all: true} })
			return false
		})
	}
}

func (g *group) update(change func(*nameSet)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.pending.isEmpty() {
		close(g.changed)
	}
	change(&g.pending)
}

func (g *group) take() (pending nameSet, changed <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if pending = g.pending; !pending.isEmpty() {
		g.pending, g.changed = nameSet{}, make(chan struct{})
	}
	return pending, g.changed
}

// Take returns the sorted names that have changed since the last call, each once. With all, there were
// too many or unknown ones. The next change of a name with the prefix closes changed.
func (w *Watch) Take() (names []string, all bool, changed <-chan struct{}) {
	g := w.group
	g.distributing.Lock()
	defer g.distributing.Unlock()
	pending, changed := g.take()
	if !pending.isEmpty() {
		for other := range g.watches {
			other.receive(pending)
		}
	}
	own := w.changes
	w.changes = nameSet{}
	return slices.Sorted(maps.Keys(own.names)), own.all, changed
}

func (w *Watch) receive(pending nameSet) {
	if pending.all {
		w.changes = nameSet{all: true}
	}
	for name := range pending.names {
		if key := w.keyOf(name); key != "" {
			w.changes.add(key)
		}
	}
}
