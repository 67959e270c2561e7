package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"mainstem/stream"
	"mainstem/test/tiers"
)

// family is a stream and its forks. The model has all their appends, whatever the node has freed, compacted or archived.
type family struct {
	*tierModel
	live   []*relative
	serial int
}

type relative struct {
	name    stream.Name
	changes []string // one for each append that a reader gets
	bounds  []uint64 // the start of each change, and the tail
}

// someBound returns a bound that compaction has left, and the tail in half of the calls.
func (f *family) someBound(r *relative) (int, *stream.Offset) {
	s, err := f.engine.Stream(r.name)
	if err != nil {
		f.t.Fatal(err)
	}
	first := slices.Index(r.bounds, s.Earliest)
	i := min(first+f.random.IntN(2*(len(r.bounds)-first)), len(r.bounds)-1)
	return i, new(s.OffsetAt(r.bounds[i]))
}

// write stores up to three appends in one record.
func (f *family) write(r *relative) {
	var appends []stream.Command
	for range 1 + f.random.IntN(3) {
		f.serial++
		change := setRow(f.random.IntN(12), f.serial*min(f.random.IntN(5), 1))
		a := appendChanges(change)
		a.Name = r.name
		appends, r.changes = append(appends, a), append(r.changes, change)
	}
	for _, result := range f.apply(appends...) {
		r.bounds = append(r.bounds, result.Outcome.Next.Pos)
	}
}

func (f *family) fork(r *relative) {
	f.serial++
	i, at := f.someBound(r)
	name := stream.Name(fmt.Sprint("f", f.serial))
	f.must(stream.Create{Name: name, Fork: &stream.Fork{Source: r.name, Offset: at}})
	f.live = append(f.live, &relative{name, slices.Clone(r.changes[:i]), slices.Clone(r.bounds[:i+1])})
}

func (f *family) delete(i int) {
	f.must(stream.Delete{Name: f.live[i].name})
	f.live = slices.Delete(f.live, i, i+1)
}

// change prefers the oldest stream, because its data has the most readers.
func (f *family) change(isCompacted bool) {
	i := f.random.IntN(len(f.live)) * min(f.random.IntN(3), 1)
	switch r, action := f.live[i], f.random.IntN(10); {
	case action < 4:
		f.write(r)
	case action < 6:
		f.fork(r)
	case action < 7 && i > 0:
		f.delete(i)
	case !isCompacted || r.name != "s":
		to, at := f.someBound(r)
		f.must(stream.Trim{Name: r.name, To: at})
		r.changes, r.bounds = r.changes[to:], r.bounds[to:]
	}
}

// maintain does one step of the work of the leader.
func (f *family) maintain() {
	switch f.random.IntN(8) {
	case 0, 1:
		f.apply(stream.Compact{Name: "s"})
	case 2, 3:
		f.apply(tierOf(f.upload(stream.ObjectID{})))
	case 4:
		f.apply(tierOf(f.upload(f.last)), tierOf(stream.ReclaimExtents{}), f.forgetAll())
	case 5:
		if f.level >= stream.ClearingFeatureLevel {
			f.clearLeftovers()
			f.wantNoUnreadable()
		}
	case 6:
		if f.random.IntN(4) == 0 {
			f.apply(f.recallAll()...)
			state, _ := f.engine.Tier().State()
			f.last.Epoch = state.Last.Epoch
		}
	}
}

// wantNoUnreadable checks that the local records have only zeros before the earliest position and outside the pins.
func (f *family) wantNoUnreadable() {
	err := f.engine.EachStream("", "", func(name stream.Name, s *stream.State) bool {
		gaps := s.Unreadable(stream.Range{To: s.End})
		err := f.engine.Tier().Records(stream.Span{Incarnation: s.Incarnation, To: s.End}, func(r stream.Record) bool {
			if stream.Clear(slices.Clone(r.Data), r.Start, gaps...) {
				f.t.Errorf("%s at entry %d: the record at %d has data in %v", name, f.index, r.Start, gaps)
			}
			return true
		})
		if err != nil {
			f.t.Error(err)
		}
		return true
	})
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *family) check() {
	for _, r := range f.live {
		got, want := newStateReader(r.name), newStateReader(r.name)
		for _, change := range r.changes {
			want.apply(f.t, change)
		}
		for upToDate := false; !upToDate; {
			chunk, err := f.Read(r.name, got.from, 1<<16)
			if archived, ok := err.(*stream.ArchivedChunk); ok {
				chunk, err = archived.Complete(f.load)
			}
			if err != nil {
				f.t.Fatalf("%s at entry %d: %v", r.name, f.index, err)
			}
			got.apply(f.t, body(chunk))
			got.from, upToDate = stream.FromOffset(chunk.Next), chunk.UpToDate()
		}
		s, _ := f.engine.Stream(r.name)
		if fmt.Sprint(got.rows) != fmt.Sprint(want.rows) || s.Compaction == nil && got.messages != want.messages {
			f.t.Fatalf("%s at entry %d: got %v in %d messages, want %v in %d",
				r.name, f.index, got.rows, got.messages, want.rows, want.messages)
		}
	}
}

// A family begins at a released feature level or at the current one, and is upgraded after a third of its changes.
func TestForksKeepTheirDataThroughCompactionTheTierAndAnUpgrade(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const steps = 60
	levels, loaded := []byte{levelBeforeBounds, stream.PositionsFeatureLevel, stream.FeatureLevel}, 0
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := &family{tierModel: newTierModel(t, seed), live: []*relative{{name: "s", bounds: []uint64{0}}}}
			root := createCompacted
			root.Compact, f.level = seed%2 == 0, levels[seed%3]
			f.must(root)
			for step := 0; len(f.live) > 0; step++ {
				if step == steps/3 {
					f.level = stream.FeatureLevel
				}
				f.change(root.Compact)
				if step == 2*steps/3 {
					f.delete(0)
				} else if step > steps && step%2 == 0 {
					f.delete(f.random.IntN(len(f.live)))
				}
				f.maintain()
				f.check()
			}
			f.apply(tierOf(stream.ReclaimExtents{}), f.forgetAll())
			f.wantState(0, 0)
			f.wantInNoRecord("upsert")
			if stored := f.engine.Globals().Stored; stored != 0 {
				t.Errorf("got %d stored bytes without a stream", stored)
			}
			loaded += f.loaded
		})
	}
	if loaded == 0 {
		t.Error("the tier was never read")
	}
}
