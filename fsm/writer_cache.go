package fsm

import (
	"slices"

	"mainstem/storage"
	"mainstem/stream"
)

// cachedStream is a stream as the writer sees it, including uncommitted changes.
type cachedStream struct {
	name           stream.Name
	current        *stream.State // nil if the stream does not exist; replaced, never changed
	indexed        indexEntries  // as stored
	dirty          bool          // changed since the last commit
	growth         growth        // since the last commit
	lastRecord     lastRecord    // since the last commit
	changedInEntry bool          // the current entry has changed more than the end of the data
	mustStore      bool          // toStore must be written by the next commit
	toStore        *stream.State // the state after the last entry that changed more than the end
	erases         uint64        // value of writerCache.erases that current reflects
	links          *linkCache    // links of subscriptions; nil until they are needed
	recent         *recentAppends

	isEvicted bool
	written   bool                    // had an append since it entered its queue in the cache
	producers []stream.ProducerChange // the last new ones among those that appended, with their current states
}

// indexEntries are the entries of a stream in the indexes of the database. Zero values mean no entry.
type indexEntries struct {
	expiry, trim, compaction stream.Time
	leased                   bool
}

func indexEntriesOf(s *stream.State) (e indexEntries) {
	if s == nil {
		return e
	}
	e.expiry, e.trim, e.leased = s.IndexedDeadline, s.NextTrim(), s.Lease.Active()
	if s.IsCompacted() {
		e.compaction = s.Compaction.DueAt
	}
	return e
}

const (
	// cachedProducersMax is the number of producers that a cachedStream keeps.
	cachedProducersMax = 4
	// idleShare is the part of the cache for streams without recent appends: one in so many.
	idleShare = 4
)

// producer returns a cached producer, or nil. s can be nil.
func (s *cachedStream) producer(incarnation uint64, id string) *stream.ProducerChange {
	for i := 0; s != nil && i < len(s.producers); i++ {
		if p := &s.producers[i]; p.Incarnation == incarnation && p.ID == id {
			return p
		}
	}
	return nil
}

// putProducer caches a producer if it belongs to s. Incarnations are never used twice, so the
// producers of a removed one need no invalidation.
func (s *cachedStream) putProducer(c stream.ProducerChange) {
	if p := s.producer(c.Incarnation, c.ID); p != nil {
		p.State = c.State
	} else if s.current != nil && s.current.Incarnation == c.Incarnation {
		if len(s.producers) == cachedProducersMax {
			s.producers = slices.Delete(s.producers, 0, 1)
		}
		s.producers = append(s.producers, c)
	}
}

// writerCache caches streams in two queues. A stream enters the short one. At the end of a queue, it
// moves to the long one if it had an append in the meantime, and leaves the cache otherwise. Many
// streams that are only created or read thus use little memory, and do not replace the active ones.
type writerCache struct {
	engine       *storage.Engine
	committed    *streamCache
	max          int // of both queues together
	byName       map[stream.Name]*cachedStream
	idle, active []*cachedStream // oldest first
	last         *cachedStream   // result of the last get; nil after evict
	erases       uint64          // number of erases since the cache was created

	recentAppends int // the room that all streams use for them
}

func newWriterCache(engine *storage.Engine, committed *streamCache, max int) *writerCache {
	return &writerCache{engine: engine, committed: committed, max: max, byName: map[stream.Name]*cachedStream{}}
}

func (c *writerCache) get(name stream.Name) *cachedStream {
	s := c.last
	if s == nil || s.name != name {
		s = c.byName[name]
	}
	if s == nil {
		s = &cachedStream{name: name, current: c.load(name), erases: c.erases}
		s.indexed = indexEntriesOf(s.current)
		c.byName[name], c.idle = s, append(c.idle, s)
	}
	c.last = s
	c.skipErased(s)
	return s
}

// skipErased applies the erases since the last use of a stream to its state.
func (c *writerCache) skipErased(s *cachedStream) {
	if s.erases != c.erases && s.current != nil {
		s.current = s.current.SkipErased(c.engine.ErasedTo)
	}
	s.erases = c.erases
}

// evict shortens the queues to their limits. It is called when all changes are staged.
func (c *writerCache) evict() {
	c.last = nil
	c.shorten(&c.idle, c.max/idleShare+1)
	c.shorten(&c.active, c.max-c.max/idleShare)
}

func (c *writerCache) shorten(queue *[]*cachedStream, length int) {
	for len(*queue) > length {
		s := (*queue)[0]
		(*queue)[0], *queue = nil, (*queue)[1:]
		if s.written {
			s.written, c.active = false, append(c.active, s)
		} else {
			c.forgetAppends(s)
			delete(c.byName, s.name)
			s.isEvicted = true
		}
	}
}

// load returns the committed state of a stream. It need not wait for a commit in the background, because the streams
// of such a commit are still in this cache; see transaction.stage.
func (c *writerCache) load(name stream.Name) *stream.State {
	if s := c.committed.cachedState(name); s != nil {
		return s.SkipErased(c.engine.ErasedTo)
	}
	s, err := c.engine.Stream(name)
	must(err)
	return s
}
