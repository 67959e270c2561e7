package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"mainstem/stream"
)

// CacheChecks counts what CheckCaches has compared.
type CacheChecks struct {
	Appends int // that trims take from the memory
	States  int // that the writer would take from the readers' cache
	IDs     int // of streams that the filter of IDs covers
}

// CheckCaches compares the caches and filters that decisions use with the database. It reads all states, links and
// message IDs, so it is for tests.
func (m *Machine) CheckCaches() (checked CacheChecks, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.staged.writing.Wait()
	if m.engine.IsDiscarded() {
		return checked, nil
	}
	var wrong [4]error
	checked.Appends, wrong[0] = m.checkRecentAppends()
	checked.States, wrong[1] = m.checkStates()
	wrong[2] = m.checkLinks()
	wrong[3] = m.engine.EachID(func(key stream.IDKey) error {
		if key.Incarnation > m.txn.newIDs.above {
			checked.IDs++
		}
		if m.txn.newIDs.lacks(key) {
			return fmt.Errorf("the filter lacks the stored message ID %+v", key)
		}
		return nil
	})
	return checked, errors.Join(wrong[:]...)
}

// checkStates finds the names with a scan, which uses no filter.
func (m *Machine) checkStates() (count int, wrong error) {
	err := m.engine.EachName("", "", func(name stream.Name) bool {
		var stored *stream.State
		if stored, wrong = m.engine.Stream(name); stored == nil {
			wrong = cmp.Or(wrong, fmt.Errorf("a lookup misses the stored stream %s", name))
		} else if cached := m.cache.cachedState(name); cached != nil {
			count++
			if cached = cached.SkipErased(m.engine.ErasedTo); !bytes.Equal(stream.AppendState(nil, cached), stream.AppendState(nil, stored)) {
				wrong = fmt.Errorf("%s has the state %+v, but the cache has %+v", name, stored, cached)
			}
		}
		return wrong == nil
	})
	for _, name := range m.cache.names() {
		if stored, err := m.engine.Stream(name); stored == nil {
			return count, cmp.Or(err, fmt.Errorf("the cache has the removed stream %s", name))
		}
	}
	return count, cmp.Or(err, wrong)
}

// names returns the streams whose states are cached. A name can occur twice.
func (c *streamCache) names() (names []stream.Name) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.RLock()
		for name := range s.states {
			names = append(names, name)
		}
		if i == 0 {
			s.packed.mu.Lock()
			for entry := range s.packed.entries {
				names = append(names, stream.Name(entry.Key))
			}
			s.packed.mu.Unlock()
		}
		s.mu.RUnlock()
	}
	return names
}

func (m *Machine) checkLinks() (wrong error) {
	for number := range m.txn.subscriptions.byNumber {
		err := m.engine.Linked(number, "", func(name stream.Name) bool {
			if len(m.txn.subscriptions.probedLinks(name)) == 0 {
				wrong = fmt.Errorf("a lookup misses the stored link of %s to subscription %d", name, number)
			}
			return wrong == nil
		})
		if err = cmp.Or(err, wrong); err != nil {
			return err
		}
	}
	return nil
}
