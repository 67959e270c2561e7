package storage

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/stream"
)

// commitNoting commits at the level of the notes, and returns the number of written keys.
func commitNoting(t *testing.T, e *Engine, fill func(*Batch)) (keys int) {
	t.Helper()
	b := e.NewBatch()
	fill(b)
	g := Globals{Applied: e.Globals().Applied + 1, Census: Census{isStarted: true}, Level: stream.TailNotesFeatureLevel}
	g.Numbering.IsStarted = true
	e.cfg.CountWork = func(w Work) { keys += w.KeysWritten }
	defer func() { e.cfg.CountWork = nil }()
	if err := e.Commit(b, g); err != nil {
		t.Fatal(err)
	}
	return keys
}

// grow adds a record of ten bytes to the stream "a".
func grow(incarnation, pos uint64) func(*Batch) {
	return func(b *Batch) {
		putRecord(b, incarnation, pos, 10)
		b.PutTail("a", Tail{Incarnation: incarnation, Start: pos, End: pos + 10})
	}
}

func countNotes(t *testing.T, e *Engine) (n int) {
	t.Helper()
	err := eachWithPrefix(e.current.Load().db, []byte{prefixNote}, func(_, _ []byte) (bool, error) { n++; return true, nil })
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// An older program could receive the notes in a snapshot.
func TestEarlierFeatureLevelsStoreNoNotes(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	commit(t, e, 1, func(b *Batch) { putState(b, "a", stream.State{Incarnation: 5}); grow(5, 0)(b) })
	tails := tailsOf(t, e, "a")
	if e.ReleaseCache(); countNotes(t, e) != 0 || tails != [3]uint64{10, 10, 10} {
		t.Fatalf("got %d notes and the tails %v, want 0 and 10", countNotes(t, e), tails)
	}
}

func TestAnActiveStreamWritesNoNotes(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	var got []int
	for i := range uint64(4) {
		got = append(got, commitNoting(t, e, grow(5, 10*i))-2) // without the record and the globals
	}
	if want := []int{1, 1, 0, 0}; !slices.Equal(got, want) {
		t.Fatalf("got %v keys for notes, want %v", got, want)
	}
}

func TestAppendsThatAreHalfAMinuteApartWriteNoNotes(t *testing.T) {
	var tails activeTails
	var got []uint32
	for i, now := range []stream.Time{0, 30_000, 60_000, 90_000} {
		var notes pebble.Batch
		tails.commit(&notes, nil, &Globals{Now: now}, 10) // This would settle an idle stream.
		tails.commit(&notes, []tailChange{{tailMoved, "a", Tail{End: uint64(i), At: now}}}, &Globals{Now: now}, 10)
		got = append(got, notes.Count())
	}
	if want := []uint32{1, 1, 0, 0}; !slices.Equal(got, want) {
		t.Fatalf("got %v keys for notes, want %v", got, want)
	}
}

// The walk finds no note, and writes the result of its search after other commits.
func TestAWalkNotesNothingOutdated(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*Batch)
		notes     int
		tail      uint64
	}{
		"nothing":  {func(*Batch) {}, 1, 10},
		"append":   {grow(5, 10), 1, 20},
		"close":    {func(b *Batch) { grow(5, 10)(b); b.SettleTail("a") }, 1, 20},
		"deletion": {func(b *Batch) { b.DeleteStream("a") }, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			e := openTest(t, vfs.NewMem())
			commitNoting(t, e, func(b *Batch) { putState(b, "a", stream.State{Incarnation: 5}); putRecord(b, 5, 0, 10) })
			err := e.EachStream("", "", func(stream.Name, *stream.State) bool { commitNoting(t, e, c.meanwhile); return true })
			if e.ReleaseCache(); err != nil || countNotes(t, e) != c.notes {
				t.Fatalf("got %d notes, %v, want %d", countNotes(t, e), err, c.notes)
			}
			if c.tail != 0 && tailsOf(t, e, "a") != [3]uint64{c.tail, c.tail, c.tail} {
				t.Fatalf("got the tails %v, want %d", tailsOf(t, e, "a"), c.tail)
			}
		})
	}
}

func TestAWalkIgnoresTheTailsOfLaterCommits(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	commitNoting(t, e, func(b *Batch) { putState(b, "a", stream.State{Incarnation: 5}); grow(5, 0)(b) })
	commitNoting(t, e, grow(5, 10))
	err := e.walk(nameKeys("", ""), func(_ *pebble.Iterator, tails *tailReader) error {
		commitNoting(t, e, grow(5, 20))
		got, err := tails.find("a", &stream.State{Incarnation: 5})
		if got.End != 20 {
			t.Errorf("got the tail %d, want 20", got.End)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestADeletedStreamLeavesNoNote(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	commitNoting(t, e, grow(5, 0))
	commitNoting(t, e, grow(5, 10))
	commitNoting(t, e, func(b *Batch) { b.DeleteStream("a") })
	if e.ReleaseCache(); countNotes(t, e) != 0 {
		t.Fatal("the name of the stream is still in a note")
	}
}

func TestAnExportPlansManyStreamsInSeveralPasses(t *testing.T) {
	const streams = 50
	e := openTest(t, vfs.NewMem())
	commitNoting(t, e, func(b *Batch) {
		for i := range uint64(streams) {
			name := stream.Name(fmt.Sprint(i * 37 % streams))
			putState(b, name, stream.State{Incarnation: i + 1})
			putRecord(b, i+1, 0, 10)
			b.PutTail(name, Tail{Incarnation: i + 1, End: 10})
		}
	})
	v := must1[*View](t)(e.View())
	defer v.Close()
	var got exported
	x := exporter{view: v, exported: func(i uint64) (uint64, bool) { return 0, i%2 == 0 }, to: &got}
	if err := x.newRecords(t.Context(), 8); err != nil {
		t.Fatal(err)
	}
	if want := export(t, e, nil).ranges; !slices.Equal(got.ranges, want) || len(want) != streams || len(got.pairs) != streams/2 {
		t.Fatalf("got %d records and the ranges %v, want %d and %v", len(got.pairs), got.ranges, streams/2, want)
	}
}

func TestAWrongNoteChangesNoState(t *testing.T) {
	for name, wrong := range map[string]Tail{
		"before the first append": {Incarnation: 5},
		"outdated":                {Incarnation: 5, Start: 10, End: 20},
		"ahead":                   {Incarnation: 5, Start: 30, End: 40},
		"within a record":         {Incarnation: 5, Start: 25, End: 30},
		"too long":                {Incarnation: 5, Start: 20, End: 35},
		"other number":            {Incarnation: 5, Start: 20, End: 30, Next: stream.IndexOf(7)},
		"other incarnation":       {Incarnation: 4, End: 10},
	} {
		e := openTest(t, vfs.NewMem())
		commitNoting(t, e, func(b *Batch) {
			putState(b, "a", stream.State{Incarnation: 5})
			for i := range uint64(3) {
				putRecord(b, 5, 10*i, 10)
			}
			b.PutTail("a", wrong)
		})
		for _, place := range []string{"memory", "database"} {
			if s, err := e.Stream("a"); err != nil || s.End != 30 || s.NextIndex.IsSet() {
				t.Errorf("%s, in the %s: got %+v, %v, want the tail 30", name, place, s, err)
			}
			e.ReleaseCache()
		}
	}
}

func TestActiveAndIdleStreamsAreSortedByIncarnation(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	commitNoting(t, e, func(b *Batch) {
		grow(5, 0)(b)
		putState(b, "b", stream.State{Incarnation: 9})
		putState(b, "c", stream.State{Incarnation: 2})
	})
	due := []Due{{1, "a"}, {2, "b"}, {3, "c"}, {4, "deleted"}}
	want := []Due{due[3], due[2], due[0], due[1]}
	if err := e.SortByIncarnation(due); err != nil || !slices.Equal(due, want) {
		t.Fatalf("got %v, %v, want %v", due, err, want)
	}
}
