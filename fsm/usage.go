package fsm

import (
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// censusKeysMax is the number of keys that one log entry counts. A change of this value requires a new
// feature level.
const censusKeysMax = 1024

// usage maintains storage.Globals.Usage, and implements stream.UsageView.
//
// A database from before stream.BoundsFeatureLevel has state that nobody has counted. A census visits its
// keys in order, one step before each log entry of this level. The totals contain exactly the keys that
// the census has passed: a command changes them only for such a key, and the census finds the others
// later. In a new database, the first step completes the census.
type usage struct {
	engine    *storage.Engine
	globals   *storage.Globals        // of the transaction
	limits    stream.CountLimits      // of the current entry
	producers map[uint64]stream.Usage // uncommitted values by incarnation
}

// beginEntry sets the limits of a log entry, and continues the census. A step reads only the database, so
// it commits the earlier entries first. Its result is then the same for every grouping of the entries.
func (m *Machine) beginEntry(entry []byte) {
	t := m.txn
	t.usage.limits = stream.EntryCountLimits(entry)
	if t.globals.Census.IsComplete() || stream.EntryFeatureLevel(entry) < stream.BoundsFeatureLevel {
		return
	}
	if t.globals.Applied > m.engine.Globals().Applied {
		m.commit()
	}
	total := &t.globals.Usage
	census, err := m.engine.ContinueCensus(t.globals.Census, censusKeysMax, storage.CensusVisitor{
		Link:     func(name stream.Name) { total.Bytes += subs.LinkBytes(name) },
		Producer: t.usage.countProducer,
		Stream: func(name stream.Name, s *stream.State) {
			total.Add(s.Usage(name))
			t.indexOldCopy(name, s)
		},
		Subscription: func(number uint64) { total.Bytes += t.subscriptions.byNumber[number].UsedBytes() },
	})
	must(err)
	t.globals.Census = census
}

func (u *usage) Usage() stream.Usage { return u.globals.Usage }

func (u *usage) CountLimits() stream.CountLimits { return u.limits }

func (u *usage) ProducerUsage(incarnation uint64) stream.Usage {
	if p, ok := u.producers[incarnation]; ok {
		return p
	}
	p, err := u.engine.ProducerUsage(incarnation)
	must(err)
	return p
}

// countStream counts the change of a stream. nil means that the stream does not exist.
func (u *usage) countStream(name stream.Name, before, after *stream.State) {
	if u.globals.Census.HasStream(name) {
		u.globals.Usage.Add(after.Usage(name))
		u.globals.Usage.Subtract(before.Usage(name))
	}
}

// countProducers counts the producers that a command has added or removed.
func (u *usage) countProducers(c *stream.Change) {
	for _, p := range c.Producers {
		if p.IsNew && u.globals.Census.HasProducer(p.Incarnation, p.ID) {
			u.countProducer(p.Incarnation, p.ID)
		}
	}
	for _, incarnation := range c.Dropped {
		if p := u.ProducerUsage(incarnation); p.Count > 0 {
			u.globals.Usage.Bytes -= p.Bytes
			u.producers[incarnation] = stream.Usage{}
		}
	}
}

func (u *usage) countProducer(incarnation uint64, id string) {
	all, one := u.ProducerUsage(incarnation), stream.UsageOfProducer(id)
	all.Add(one)
	u.producers[incarnation] = all
	u.globals.Usage.Bytes += one.Bytes
}

func (u *usage) uncountProducer(incarnation uint64, id string) {
	if u.globals.Census.HasProducer(incarnation, id) {
		all, one := u.ProducerUsage(incarnation), stream.UsageOfProducer(id)
		all.Subtract(one)
		u.producers[incarnation] = all
		u.globals.Usage.Bytes -= one.Bytes
	}
}

// countLink counts a link that was added or removed.
func (u *usage) countLink(c subs.LinkChange, existed bool) {
	if existed == c.Removed && u.globals.Census.HasLink(c.Number, c.Name) {
		u.countBytes(subs.LinkBytes(c.Name), c.Removed)
	}
}

// countSubscription counts a subscription that was added or removed.
func (u *usage) countSubscription(s *subs.Subscription, isRemoved bool) {
	if u.globals.Census.HasSubscription(s.Number) {
		u.countBytes(s.UsedBytes(), isRemoved)
	}
}

func (u *usage) countBytes(n uint64, isRemoved bool) {
	if isRemoved {
		u.globals.Usage.Bytes -= n
	} else {
		u.globals.Usage.Bytes += n
	}
}

// stageUsage moves the uncommitted values to a batch.
func (u *usage) stageUsage(b *storage.Batch) {
	for incarnation, p := range u.producers {
		b.SetProducerUsage(incarnation, p)
	}
	clear(u.producers)
}

// HasRoom implements subs.View.
func (s *subscriptionState) HasRoom(n uint64) bool {
	t := s.txn
	return t.level < stream.BoundsFeatureLevel || t.limits.TotalBytes == 0 ||
		t.globals.Stored+t.globals.Usage.Bytes+n <= t.limits.TotalBytes
}
