package fsm

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"mainstem/internal/tasks"
	"mainstem/storage"
	"mainstem/stream"
)

const (
	// cachedTemporariesMax is the number of temporary producers that stay in memory after a commit. They need about 3 MiB.
	cachedTemporariesMax = 16 << 10
	// pageProducersMax is the number of producers in a page of the journal. A change requires a new feature level.
	pageProducersMax = 128
	// heldSweepsMax is the number of streams whose producers are dropped at a time.
	heldSweepsMax = 16
)

// temporaries has the last appends of the temporary producers, in two generations. An append goes to the current one, and
// stream.AgeProducers drops the previous one as a whole. An idle producer therefore lasts for one to two lifetimes, and
// no index orders the producers by time. One jump of the clock ends only one generation, and so no running retry.
//
// A log entry stores all its producers together, in a page of the journal. A producer gets a key of its own only when its
// newest page is overwritten, or when the generation ends. Pages depend only on the entries, so all replicas have the same.
type temporaries struct {
	storage.Generations
	cached   map[string]*temporary // by ID; contains all producers of the journal, and all uncommitted changes
	changed  []*temporary          // by the current entry
	pages    [storage.JournalPages][]*temporary
	lastPage uint64 // The pages of each generation are numbered from 1.
	buf      []byte
}

type temporary struct {
	stream.LastAppendChange
	generation uint64
	page       uint64 // that has the last append; 0 if it has its own key, or is in temporaries.changed
	isChanged  bool
}

func loadTemporaries(engine *storage.Engine) (ts temporaries, err error) {
	ts.cached = map[string]*temporary{}
	if ts.Generations, err = engine.Generations(); err != nil {
		return ts, err
	}
	journal, err := engine.Journal(ts.Current)
	for _, page := range journal {
		changes, pageErr := page.Changes()
		err, ts.lastPage = cmp.Or(err, pageErr), page.Number
		for _, c := range changes {
			p, slot := ts.cache(c.Producer), page.Number%storage.JournalPages
			*p = temporary{LastAppendChange: c, generation: ts.Current, page: page.Number}
			ts.pages[slot] = append(ts.pages[slot], p)
		}
	}
	return ts, err
}

// HasTemporaryProducers implements stream.TemporaryView.
func (t *transaction) HasTemporaryProducers() bool {
	return t.globals.Level >= stream.TemporaryProducersFeatureLevel
}

// LastAppend implements stream.TemporaryView.
func (t *transaction) LastAppend(producer string) (stream.LastAppend, bool) {
	if p := t.temporaries.cached[producer]; p != nil {
		return p.LastAppend, p.generation+1 >= t.temporaries.Current
	}
	last, ok, err := t.engine.LastAppend(t.temporaries.Current, producer)
	must(err)
	return last, ok
}

// cache returns a cached producer, which is empty if it is new.
func (ts *temporaries) cache(id string) *temporary {
	p := ts.cached[id]
	if p == nil {
		p = &temporary{}
		ts.cached[id] = p
	}
	return p
}

// put stores the last append of a producer.
func (ts *temporaries) put(c stream.LastAppendChange, now stream.Time, b *storage.Batch) {
	p := ts.cache(c.Producer)
	if !p.isChanged {
		ts.changed = append(ts.changed, p)
	}
	*p = temporary{LastAppendChange: c, generation: ts.Current, isChanged: true}
	if !ts.IsUsed {
		ts.IsUsed, ts.Since = true, cmp.Or(ts.Since, now)
		b.SetGenerations(ts.Generations)
	}
}

// writeChanged moves the changed producers to new pages of the journal.
func (ts *temporaries) writeChanged(b *storage.Batch) {
	for producers := range slices.Chunk(ts.changed, pageProducersMax) {
		ts.lastPage++
		slot := ts.lastPage % storage.JournalPages
		ts.emptySlot(slot, b)
		ts.pages[slot] = append(ts.pages[slot], producers...)
		ts.buf = ts.buf[:0]
		for _, p := range producers {
			p.page, p.isChanged = ts.lastPage, false
			ts.buf = stream.AppendLastAppendChange(ts.buf, p.LastAppendChange)
		}
		b.PutJournalPage(ts.Current, ts.lastPage, ts.buf)
	}
	clear(ts.changed)
	ts.changed = ts.changed[:0]
}

// emptySlot gives a key of its own to each producer whose last append is in the page of this slot.
func (ts *temporaries) emptySlot(slot uint64, b *storage.Batch) {
	for _, p := range ts.pages[slot] {
		if p.page != 0 && p.page%storage.JournalPages == slot {
			b.PutLastAppend(p.generation, p.Producer, p.LastAppend)
			p.page = 0
		}
	}
	clear(ts.pages[slot])
	ts.pages[slot] = ts.pages[slot][:0]
}

// evict limits the cache at a commit, after which the database has all producers.
func (ts *temporaries) evict() {
	if len(ts.cached) > cachedTemporariesMax {
		maps.DeleteFunc(ts.cached, func(_ string, p *temporary) bool { return p.page == 0 })
	}
}

// isDue reports whether the current generation has lasted for its time.
func isDue(g storage.Generations, repairs stream.ClockRepairs, now stream.Time) bool {
	return g.Since != 0 && repairs.Adjust(g.Since, now).Add(stream.TemporaryProducerLifetime) <= now
}

// ageProducers executes stream.AgeProducers.
func (t *transaction) ageProducers() {
	ts := &t.temporaries
	if !isDue(ts.Generations, t.globals.ClockRepairs, t.globals.Now) {
		return
	}
	ts.writeChanged(t.batch)
	for slot := range uint64(storage.JournalPages) { // Nothing reads the journal of the previous generation.
		ts.emptySlot(slot, t.batch)
	}
	if ts.Current > 0 {
		t.batch.DropGeneration(ts.Current - 1)
	}
	next := storage.Generations{Current: ts.Current + 1}
	if ts.IsUsed {
		next.Since = t.globals.Now
	}
	ts.Generations, ts.lastPage = next, 0
	t.batch.SetGenerations(next)
}

// dropProducers removes the producers that the current command has dropped from its stream.
func (t *transaction) dropProducers(s *cachedStream) {
	for _, id := range t.change.DroppedProducers {
		incarnation := s.current.Incarnation
		t.producers[producerKey{incarnation, id}] = pendingProducer{isDropped: true}
		s.producers = slices.DeleteFunc(s.producers, func(p stream.ProducerChange) bool { return p.ID == id })
		s.growth.producerBytes -= stream.UsageOfProducer(id).Bytes
		t.uncountProducer(incarnation, id)
	}
}

// sweepTemporaries ends the current generation if it is due.
func (m *Machine) sweepTemporaries(ctx context.Context, now stream.Time, submit Submit) error {
	g, err := m.engine.Generations()
	if err != nil || !isDue(g, m.engine.Globals().ClockRepairs, now) {
		return err
	}
	return submit(ctx, stream.AgeProducers{})
}

// sweepHeldProducers removes the temporary producers that streams have stored while the cluster held a lower feature
// level. No stream gets further ones, so it returns after one complete search. It first lets their retries end.
func (m *Machine) sweepHeldProducers(ctx context.Context, submit Submit) {
	for {
		hasLevel := m.UsedLevel() >= stream.TemporaryProducersFeatureLevel
		if tasks.Sleep(ctx, stream.TemporaryProducerLifetime) != nil {
			return
		}
		if !hasLevel {
			continue
		}
		err := m.dropHeldProducers(ctx, submit)
		if err == nil || ctx.Err() != nil {
			return
		}
		m.log.Warn("removal of temporary producers failed", "err", err)
	}
}

func (m *Machine) dropHeldProducers(ctx context.Context, submit Submit) error {
	incarnations, err := m.engine.IncarnationsWithProducers(stream.TemporaryProducerPrefix)
	if err != nil || len(incarnations) == 0 {
		return err
	}
	var after stream.Name
	for visited := sweepBatch; visited == sweepBatch; {
		page := map[stream.Name]uint64{}
		visited = 0
		err := m.List("", after, func(name stream.Name, s *stream.State) bool {
			if incarnations[s.Incarnation] && !s.SoftDeleted {
				page[name] = s.Incarnation
			}
			after, visited = name, visited+1
			return visited < sweepBatch
		})
		var step errgroup.Group
		step.SetLimit(heldSweepsMax)
		for name, incarnation := range page {
			step.Go(func() error { return m.dropProducersOf(ctx, name, incarnation, submit) })
		}
		if err := cmp.Or(err, step.Wait(), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func (m *Machine) dropProducersOf(ctx context.Context, name stream.Name, incarnation uint64, submit Submit) error {
	var ids []string
	err := m.EachProducer(incarnation, func(id string, _ stream.ProducerState) bool {
		if stream.IsTemporaryProducer(id) {
			ids = append(ids, id)
		}
		return true
	})
	for some := range slices.Chunk(ids, stream.DropProducersMax) {
		if err == nil {
			err = submit(ctx, stream.DropProducers{Name: name, IDs: some})
		}
	}
	return err
}
