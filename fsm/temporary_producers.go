package fsm

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"mainstem/internal/tasks"
	"mainstem/storage"
	"mainstem/stream"
)

const (
	// cachedTemporariesMax is the number of temporary producers that stay in memory after a commit. They need about 3 MiB.
	cachedTemporariesMax = 16 << 10
	// heldSweepsMax is the number of streams whose producers are dropped at a time.
	heldSweepsMax = 16
)

// temporaries has the last appends of the temporary producers, in two generations. An append goes to the current one, and
// stream.AgeProducers drops the previous one as a whole. An idle producer therefore lasts for one to two lifetimes, and
// no index orders the producers by time. One jump of the clock ends only one generation, and so no running retry.
type temporaries struct {
	storage.Generations
	cached  map[string]*temporary // by ID; contains all uncommitted changes
	changed []*temporary          // not yet in the batch
}

type temporary struct {
	stream.LastAppendChange
	generation uint64
	isChanged  bool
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

// put stores the last append of a producer.
func (ts *temporaries) put(c stream.LastAppendChange, now stream.Time, b *storage.Batch) {
	p := ts.cached[c.Producer]
	if p == nil {
		p = &temporary{}
		ts.cached[c.Producer] = p
	}
	if !p.isChanged {
		ts.changed = append(ts.changed, p)
	}
	*p = temporary{c, ts.Current, true}
	if !ts.IsUsed {
		ts.IsUsed, ts.Since = true, cmp.Or(ts.Since, now)
		b.SetGenerations(ts.Generations)
	}
}

// writeChanged moves the changed producers to a batch.
func (ts *temporaries) writeChanged(b *storage.Batch) {
	for _, p := range ts.changed {
		b.PutLastAppend(p.generation, p.Producer, p.LastAppend)
		p.isChanged = false
	}
	clear(ts.changed)
	ts.changed = ts.changed[:0]
}

// stage is writeChanged for a commit, after which the database has all producers.
func (ts *temporaries) stage(b *storage.Batch) {
	ts.writeChanged(b)
	if len(ts.cached) > cachedTemporariesMax {
		ts.cached = map[string]*temporary{}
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
	ts.writeChanged(t.batch) // The ending generation must get its producers on all replicas, wherever they commit.
	if ts.Current > 0 {
		t.batch.DropGeneration(ts.Current - 1)
	}
	next := storage.Generations{Current: ts.Current + 1}
	if ts.IsUsed {
		next.Since = t.globals.Now
	}
	ts.Generations = next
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
