package stream

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// replica is a View in memory that also executes changes. After each command it checks invariants.
type replica struct {
	level byte // 0 for FeatureLevel
	View       // nil; the tests of package fsm cover the methods for rows

	t             testing.TB
	now           Time
	limits        Limits
	counts        CountLimits
	lastAllocated uint64
	streams       map[Name]*State
	producers     map[producerKey]ProducerState
	data          map[uint64][]Write  // by incarnation, in order
	records       map[uint64][]uint64 // start positions of records
	erased        map[uint64]bool
}

type producerKey struct {
	incarnation uint64
	id          string
}

func newReplica(t testing.TB) *replica {
	return &replica{
		t: t, now: 1_700_000_000_000,
		streams: map[Name]*State{}, producers: map[producerKey]ProducerState{},
		data: map[uint64][]Write{}, records: map[uint64][]uint64{}, erased: map[uint64]bool{},
	}
}

func (r *replica) Stream(name Name) *State { return r.streams[name] }
func (r *replica) BranchedAt() uint64      { return 0 }
func (r *replica) LastAllocated() uint64   { return r.lastAllocated }
func (r *replica) HasBlocks() bool         { return false } // The tests of package fsm cover blocks.
func (r *replica) Limits() Limits          { return r.limits }
func (r *replica) FeatureLevel() byte      { return cmp.Or(r.level, FeatureLevel) }

func (r *replica) CountLimits() CountLimits { return r.counts }

func (r *replica) Usage() (u Usage) {
	for name, s := range r.streams {
		u.Add(s.Usage(name))
		u.Bytes += r.ProducerUsage(s.Incarnation).Bytes
	}
	return u
}

func (r *replica) ProducerUsage(incarnation uint64) (u Usage) {
	for key := range r.producers {
		if key.incarnation == incarnation {
			u.Add(UsageOfProducer(key.id))
		}
	}
	return u
}

func (r *replica) StoredBytes() (n uint64) {
	for _, s := range r.streams {
		n += s.StoredBytes()
	}
	return n
}

// FindID finds nothing. Package fsm tests message IDs.
func (r *replica) FindID(IDKey) (IDRecord, bool) { return IDRecord{}, false }

// Package fsm also tests temporary producers.
func (r *replica) HasTemporaryProducers() bool          { return false }
func (r *replica) LastAppend(string) (LastAppend, bool) { return LastAppend{}, false }

func (r *replica) Producer(incarnation uint64, id string) (ProducerState, bool) {
	p, ok := r.producers[producerKey{incarnation, id}]
	return p, ok
}

func (r *replica) IsAppendEnd(incarnation, pos uint64) bool {
	return slices.ContainsFunc(r.data[incarnation], func(w Write) bool { return w.Pos+uint64(len(w.Append.Data)) == pos })
}

func (r *replica) ErasedTo(incarnation uint64) uint64 {
	if r.erased[incarnation] {
		return AllErased
	}
	return 0
}

func (r *replica) IsArchived(_, _ uint64) bool { return false }

func (r *replica) AppendAt(incarnation, pos uint64) (StoredAppend, bool) {
	for _, w := range r.data[incarnation] {
		if w.Pos == pos {
			return w.Append, true
		}
	}
	return StoredAppend{}, false
}

func (r *replica) PrefixBytes(incarnation, pos, count uint64) (uint64, bool) {
	a, _ := r.AppendAt(incarnation, pos)
	a, ok := a.Prefix(count)
	return uint64(len(a.Data)), ok
}

func (r *replica) Prefix(incarnation, pos, count uint64) StoredAppend {
	a, _ := r.AppendAt(incarnation, pos)
	a, _ = a.Prefix(count)
	return a
}

func (r *replica) AppendContaining(incarnation, pos uint64) (AppendBounds, bool) {
	for _, w := range r.data[incarnation] {
		if end := w.Pos + uint64(len(w.Append.Data)); w.Pos <= pos && pos < end {
			return AppendBounds{w.Pos, end, w.Append.At}, true
		}
	}
	return AppendBounds{}, false
}

func (r *replica) IndexAt(incarnation, pos uint64) Index {
	a, _ := r.AppendAt(incarnation, pos)
	return a.Index
}

// FreeableEnd treats an append that begins at a multiple of three as the start of a record. The
// last record can still grow.
func (r *replica) FreeableEnd(incarnation, pos uint64) uint64 {
	i := slices.IndexFunc(r.records[incarnation], func(start uint64) bool { return start >= pos })
	switch {
	case i >= 0 && r.records[incarnation][i] == pos:
		return pos
	case i < 0:
		i = len(r.records[incarnation])
	}
	return r.records[incarnation][i-1]
}

func (r *replica) do(c Command) Result {
	r.t.Helper()
	var change Change
	before := map[Name]State{}
	for name, s := range r.streams {
		before[name] = *s
	}
	result := Decide(r, r.now, c, &change)
	for name, s := range r.streams {
		if fmt.Sprint(before[name]) != fmt.Sprint(*s) {
			r.t.Fatalf("Decide changed the state of %q", name)
		}
	}
	r.apply(&change)
	r.check(c)
	return result
}

func (r *replica) apply(change *Change) {
	if change.Allocated != 0 {
		if change.Allocated != r.lastAllocated+1 {
			r.t.Fatalf("allocated %d after %d", change.Allocated, r.lastAllocated)
		}
		r.lastAllocated = change.Allocated
	}
	for _, c := range change.Streams {
		if c.Removed {
			delete(r.streams, c.Name)
			continue
		}
		s := c.State
		r.streams[c.Name] = &s
	}
	for _, p := range change.Producers {
		r.producers[producerKey{p.Incarnation, p.ID}] = p.State
	}
	for _, w := range change.Writes {
		w.Append.Data = slices.Clone(w.Append.Data)
		r.data[w.Incarnation] = append(r.data[w.Incarnation], w)
		if w.Pos%3 == 0 || r.records[w.Incarnation] == nil {
			r.records[w.Incarnation] = append(r.records[w.Incarnation], w.Pos)
		}
	}
	for _, f := range change.Freed {
		if f.From >= f.To {
			r.t.Fatalf("empty range: %+v", f)
		}
		r.data[f.Incarnation] = slices.DeleteFunc(r.data[f.Incarnation], func(w Write) bool {
			return w.Pos >= f.From && r.recordOf(f.Incarnation, w.Pos) < f.To
		})
	}
	for _, c := range change.Cleared {
		for _, w := range r.data[c.Record.Incarnation] {
			Clear(w.Append.Data, w.Pos, c.Range)
		}
	}
	if change.ErasedIncarnation != 0 {
		r.erased[change.ErasedIncarnation] = true
		for name, s := range r.streams {
			r.streams[name] = s.SkipErased(r.ErasedTo)
		}
	}
	for _, dropped := range change.Dropped {
		delete(r.data, dropped)
		for key := range r.producers {
			if key.incarnation == dropped {
				delete(r.producers, key)
			}
		}
	}
}

// check checks that fork counts are correct, that no unnecessary data is stored, that the expiry
// index is not later than a deadline, and that all data can be read.
func (r *replica) check(after Command) {
	r.t.Helper()
	fail := func(name Name, s *State, what string) {
		r.t.Helper()
		r.t.Fatalf("after %T %q: %s: %q is %+v (origin %+v)", after, after.streamName(), what, name, s, s.Origin)
	}
	refs, living := map[Name]uint64{}, map[uint64]bool{}
	for _, s := range r.streams {
		living[s.Incarnation] = true
		if s.Origin != nil {
			refs[s.Origin.SourceName(r.Stream)]++
		}
	}
	for name, s := range r.streams {
		switch {
		case s.ForkCount != refs[name]:
			fail(name, s, fmt.Sprintf("%d forks refer to it", refs[name]))
		case s.SoftDeleted && s.ForkCount == 0 && s.IndexedDeadline != 1:
			fail(name, s, "soft-deleted without forks")
		case s.SoftDeleted && (s.Deadline != 0 || s.IndexedDeadline != 0 && s.ForkCount > 0):
			fail(name, s, "soft-deleted with a deadline")
		case s.Deadline != 0 && (s.IndexedDeadline == 0 || s.IndexedDeadline > s.Deadline):
			fail(name, s, "the expiry index is later than the deadline")
		case s.Deadline == 0 && s.IndexedDeadline != 0 && !s.SoftDeleted:
			fail(name, s, "indexed without a deadline")
		case s.Origin != nil && r.streams[s.Origin.SourceName(r.Stream)] == nil:
			fail(name, s, "the source does not exist")
		case s.Origin == nil && (s.OwnStart != 0 || s.Inherited != nil):
			fail(name, s, "inherited data without a source")
		}
		r.checkOwn(name, s, fail)
		_ = r.body(s)
	}
	for incarnation := range r.data {
		if !living[incarnation] {
			r.t.Fatalf("after %T %q: the data of incarnation %d was not dropped", after, after.streamName(), incarnation)
		}
	}
	for key := range r.producers {
		if !living[key.incarnation] {
			r.t.Fatalf("after %T %q: producer %v was not dropped", after, after.streamName(), key)
		}
	}
}

// checkOwn checks that a stream's own data has no holes, and that data is removed if neither
// readers nor forks can read it.
func (r *replica) checkOwn(name Name, s *State, fail func(Name, *State, string)) {
	r.t.Helper()
	switch {
	case s.Earliest > s.End:
		fail(name, s, "the earliest position is beyond the tail")
	case s.FreedTo > max(s.Earliest, s.OwnStart):
		fail(name, s, "data was removed that can be read")
	case s.ForkCount == 0 && (s.RetainedForForks != Range{} || s.Pins != nil):
		fail(name, s, "data retained without forks")
	case r.FeatureLevel() < ClearingFeatureLevel && !slices.Equal(s.Pins, s.pinsByStart()): // Earlier releases rely on it.
		fail(name, s, "the start of the pins decreases")
	case s.SoftDeleted && s.TrimAt != 0:
		fail(name, s, "soft-deleted with a trim time")
	case s.Retention.Age > 0 && s.RetainedBytes() > 0 && s.TrimAt == 0 && !s.SoftDeleted:
		fail(name, s, "no trim is scheduled")
	}
	stored := uint64(0)
	for _, w := range r.data[s.Incarnation] {
		stored += uint64(len(w.Append.Data))
	}
	if s.Earliest <= s.OwnStart && stored != s.StoredBytes() { // none of its own data was removed
		fail(name, s, fmt.Sprintf("%d bytes of own data, StoredBytes is %d", stored, s.StoredBytes()))
	}
	own := max(s.Earliest, s.OwnStart)
	for _, w := range r.data[s.Incarnation] {
		end := w.Pos + uint64(len(w.Append.Data))
		switch {
		case end == w.Pos || end > s.End || w.Pos < s.OwnStart:
			fail(name, s, fmt.Sprintf("an append from %d to %d", w.Pos, end))
		case w.Pos < own && end > own:
			fail(name, s, "the earliest position is inside an append")
		case w.Pos > own:
			fail(name, s, fmt.Sprintf("own data is missing from %d to %d", own, w.Pos))
		case w.Pos == own:
			own = end
		case end <= s.FreedTo && !slices.ContainsFunc(append([]Pin{{Range: s.RetainedForForks}}, s.Pins...), func(p Pin) bool {
			return end > p.From && r.recordOf(s.Incarnation, w.Pos) < p.To
		}):
			fail(name, s, fmt.Sprintf("the append from %d to %d is not needed", w.Pos, end))
		}
	}
	if own != s.End {
		fail(name, s, fmt.Sprintf("its own data ends at %d", own))
	}
}

// recordOf returns the start of the record that contains pos.
func (r *replica) recordOf(incarnation, pos uint64) (start uint64) {
	for _, s := range r.records[incarnation] {
		if s <= pos {
			start = s
		}
	}
	return start
}

// body returns the data of a stream and checks that it is complete.
func (r *replica) body(s *State) string {
	r.t.Helper()
	var b strings.Builder
	for pos := s.Earliest; pos < s.End; {
		incarnation, end := s.IncarnationAt(pos)
		if end <= pos {
			r.t.Fatalf("no progress at %d of %+v", pos, s)
		}
		for pos < end {
			a, ok := r.AppendAt(incarnation, pos)
			if !ok {
				r.t.Fatalf("no append of incarnation %d at %d for %+v", incarnation, pos, s)
			}
			b.Write(a.Data)
			pos += uint64(len(a.Data))
		}
		if pos != end {
			r.t.Fatalf("an append of incarnation %d crosses its end at %d", incarnation, end)
		}
	}
	return b.String()
}

// offsets returns all offsets that a reader of s can receive, in order.
func (r *replica) offsets(s *State) []Offset {
	offsets := []Offset{s.EarliestOffset()}
	for pos := s.Earliest; pos < s.End; {
		incarnation, _ := s.IncarnationAt(pos)
		a, _ := r.AppendAt(incarnation, pos)
		pos += uint64(len(a.Data))
		offsets = append(offsets, s.OffsetAt(pos))
	}
	return offsets
}

// Helpers that keep test tables short.

// must executes a command that is accepted.
func (r *replica) must(c Command) Outcome {
	r.t.Helper()
	result := r.do(c)
	if result.Rejection != nil {
		r.t.Fatalf("%T %q: %v", c, c.streamName(), result.Rejection)
	}
	return result.Outcome
}

// rejected executes a command that is rejected with a code.
func (r *replica) rejected(code Code, c Command) *Rejection {
	r.t.Helper()
	result := r.do(c)
	if result.Rejection == nil || result.Rejection.Code != code {
		r.t.Fatalf("%T %q: outcome %+v, rejection %+v (%v); want code %d",
			c, c.streamName(), result.Outcome, result.Rejection, result.Rejection, code)
	}
	return result.Rejection
}

func (r *replica) text(name Name) string {
	r.t.Helper()
	s := r.streams[name]
	if s == nil {
		r.t.Fatalf("%q does not exist", name)
	}
	return r.body(s)
}

func text(name Name, body string) Create {
	return Create{Name: name, ContentType: "text/plain", Body: Payload{Data: []byte(body)}}
}

func add(name Name, body string) Append {
	return Append{Name: name, ContentType: "text/plain", Body: Payload{Data: []byte(body)}}
}

func jsonBody(t testing.TB, body string) Payload {
	t.Helper()
	p, err := Frame("application/json", []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func fork(name, source Name, offset *Offset, sub uint64) Create {
	return Create{Name: name, Fork: &Fork{Source: source, Offset: offset, SubOffset: sub}}
}

func by(a Append, id string, epoch, seq uint64) Append {
	a.Producer = &Producer{id, epoch, seq}
	return a
}

func closing(a Append) Append {
	a.Close = true
	return a
}

func at(incarnation, pos uint64) *Offset { return &Offset{Incarnation: incarnation, Pos: pos} }

func ascending(offsets []Offset) bool {
	return slices.IsSortedFunc(offsets, func(a, b Offset) int { return cmp.Compare(a.String(), b.String()) })
}
