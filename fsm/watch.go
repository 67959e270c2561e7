package fsm

import (
	"fmt"
	"slices"

	"mainstem/stream"
)

// watch keeps the newest data of a stream in memory until unwatch is called. Only the first and the
// last watcher of a stream take the exclusive lock, because many watchers can begin and end at the
// same time when the stream changes.
func (c *streamCache) watch(name stream.Name) {
	s := c.shard(name)
	s.mu.RLock()
	w := s.watched[name]
	counted := w != nil && w.changed != nil
	if counted {
		w.watchers.Add(1)
	}
	s.mu.RUnlock()
	if counted {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if w = c.addWatcher(s, name); w.changed == nil {
		w.changed = make(chan struct{})
	}
}

// addWatcher counts a watcher. The caller holds the lock.
func (c *streamCache) addWatcher(s *cacheShard, name stream.Name) *watchedStream {
	w := s.watched[name]
	if w == nil {
		w = &watchedStream{name: name}
		s.watched[name] = w
		c.watched.Add(1)
	}
	w.watchers.Add(1)
	return w
}

// follow is watch with a function instead of the channel.
func (c *streamCache) follow(name stream.Name, changed func()) (stop func()) {
	s := c.shard(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	w := c.addWatcher(s, name)
	w.followers = append(slices.Clip(w.followers), &changed)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		w.followers = slices.DeleteFunc(slices.Clone(w.followers), func(f *func()) bool { return f == &changed })
		w.watchers.Add(-1)
		c.removeIfUnused(s, w)
	}
}

func (c *streamCache) unwatch(name stream.Name) {
	s := c.shard(name)
	s.mu.RLock()
	watchers := s.watched[name].watchers.Add(-1)
	s.mu.RUnlock()
	if watchers > 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.watched[name]; w != nil { // nil if another watcher has removed it in the meantime
		c.removeIfUnused(s, w)
	}
}

// removeIfUnused removes a watched stream without watchers and data.
func (c *streamCache) removeIfUnused(s *cacheShard, w *watchedStream) {
	if w.watchers.Load() == 0 && w.element == nil {
		delete(s.watched, w.name)
		c.watched.Add(-1)
	}
}

// newBlocks copies the new data of watched streams. The key is the incarnation.
func (c *streamCache) newBlocks(streams []committedStream, records []pendingRecord, now stream.Time) map[uint64]*block {
	if c.watched.Load() == 0 || len(records) == 0 {
		return nil
	}
	var wanted map[uint64]pendingRecord
	for _, s := range streams {
		if s.state == nil || !c.isWatched(s.name) {
			continue
		}
		if wanted == nil {
			wanted = make(map[uint64]pendingRecord, len(streams))
		}
		wanted[s.state.Incarnation] = pendingRecord{}
	}
	if wanted == nil {
		return nil
	}
	for _, r := range records {
		switch record, ok := wanted[r.incarnation]; {
		case !ok:
		case record.appends == nil:
			wanted[r.incarnation] = pendingRecord{r.incarnation, r.start, slices.Clip(r.appends)}
		default: // another entry of the same commit
			record.appends = append(record.appends, r.appends...)
			wanted[r.incarnation] = record
		}
	}
	blocks := make(map[uint64]*block, len(wanted))
	for incarnation, r := range wanted {
		if r.appends == nil || int64(r.bytes()) > c.shards[0].costMax {
			continue
		}
		b, err := newBlock(incarnation, r.start, r.appends)
		if err != nil {
			panic(fmt.Sprintf("fsm: parse a new record: %v", err))
		}
		b.addedAt, blocks[incarnation] = now, b
	}
	return blocks
}

func (c *streamCache) isWatched(name stream.Name) bool {
	s := c.shard(name)
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.watched[name] != nil
}

// update updates a watched stream after a commit and returns its notification. The caller holds
// the lock. Blocks are adjacent and of one incarnation: a block that does not continue the others
// replaces them.
func (c *streamCache) update(
	s *cacheShard, w *watchedStream, state *stream.State, added map[uint64]*block,
) notification {
	if state == nil {
		s.dropBlocks(w)
	} else if b := added[state.Incarnation]; b != nil {
		if !w.endsAt(b.incarnation, b.record.Start) {
			s.dropBlocks(w)
		}
		s.addBlock(w, b)
	}
	if w.watchers.Load() == 0 && w.unread.Add(1) > unreadMax {
		s.dropBlocks(w)
	}
	changed := w.replaceChanged()
	c.removeIfUnused(s, w)
	return changed
}

func (s *cacheShard) addBlock(w *watchedStream, b *block) {
	w.blocks = append(w.blocks, b)
	w.cost += b.cost()
	s.cost += b.cost()
	if w.cost > s.costMax/2 || w.blocks[0].age(b.addedAt) > blockLifetime {
		s.cost -= w.cost
		w.dropOldest(s.costMax/4, b.addedAt, blockLifetime/2) // to half of the limits, so that this is not necessary at each commit
		s.cost += w.cost
	}
	switch {
	case len(w.blocks) == 0:
		s.removeFromRecent(w)
	case w.element == nil:
		w.element = s.recent.PushBack(w)
	default:
		s.recent.MoveToBack(w.element)
	}
}

// dropBlocks removes the blocks of a watched stream.
func (s *cacheShard) dropBlocks(w *watchedStream) {
	s.cost -= w.cost
	w.blocks, w.cost = nil, 0
	s.removeFromRecent(w)
}

func (s *cacheShard) removeFromRecent(w *watchedStream) {
	if w.element != nil {
		s.recent.Remove(w.element)
		w.element = nil
	}
}

// evict removes the blocks of the streams that have been unchanged for the longest time, until the
// shard is within its limit and has no stream whose blocks are all old.
func (c *streamCache) evict(s *cacheShard, now stream.Time) {
	for s.recent.Len() > 0 {
		w := s.recent.Front().Value.(*watchedStream)
		if s.cost <= s.costMax && w.blocks[len(w.blocks)-1].age(now) <= blockLifetime {
			return
		}
		s.dropBlocks(w)
		c.removeIfUnused(s, w)
	}
}

// publish makes committed streams visible to readers, together with their new records. It notifies
// the watchers of a stream: it closes the channel that Machine.Watch has returned to them.
func (c *streamCache) publish(streams []committedStream, records []pendingRecord, now stream.Time) {
	added := c.newBlocks(streams, records, now)
	for _, committed := range streams {
		s := c.shard(committed.name)
		s.mu.Lock()
		s.publications++
		s.store(committed.name, committed.state)
		var changed notification
		if w := s.watched[committed.name]; w != nil {
			changed = c.update(s, w, committed.state, added)
		}
		c.evict(s, now)
		s.mu.Unlock()
		changed.send()
	}
}

// reset removes all cached data after the database was replaced, and notifies all watchers.
func (c *streamCache) reset() {
	c.probes.clear()
	packed := &packedStates{bytesMax: c.packedBytes}
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.publications++
		s.states, s.packed = map[stream.Name]*stream.State{}, packed // clear would keep the memory
		var changes []notification
		for _, w := range s.watched {
			s.dropBlocks(w)
			changes = append(changes, w.replaceChanged())
			c.removeIfUnused(s, w)
		}
		s.mu.Unlock()
		for _, changed := range changes {
			changed.send()
		}
	}
}
