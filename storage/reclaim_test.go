package storage

import (
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/faultfs"
	"mainstem/stream"
	"mainstem/test/tiers"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func compactAll(t *testing.T, e *Engine) {
	t.Helper()
	check(t, e.current.Load().db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
}

// reclaim runs a round, and waits until the replaced tables are deleted.
func reclaim(t *testing.T, e *Engine) {
	t.Helper()
	finish(t, must1[*Round](t)(e.Reclaimer().Begin(false)))
}

func finish(t *testing.T, round *Round) {
	t.Helper()
	for done := false; !done; {
		done = must1[bool](t)(round.Step(t.Context(), 1<<40, false))
	}
	check(t, round.ForgetTables(t.Context()))
	for len(must1[[]string](t)(round.UnusedFiles())) > 0 {
		time.Sleep(time.Millisecond)
	}
	check(t, round.Finish(0))
}

// change commits the next index.
func change(t *testing.T, e *Engine, fill func(b *Batch)) {
	t.Helper()
	b := e.NewBatch()
	fill(b)
	check(t, e.Commit(b, globalsAt(e.Globals().Applied+1)))
}

func randomBytes(seed uint64, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), 7}).Read(b)
	b[0] = 1 // not referenceVersion
	return b
}

// removal stores a secret in incarnation 2 or in a state, and removes it.
type removal struct{ store, remove func(*testing.T, *Batch) }

var secretData = randomBytes(9999, 64)

func removals() map[string]removal {
	records := func(count uint64) func(*testing.T, *Batch) {
		return func(_ *testing.T, b *Batch) {
			for pos := range count {
				b.PutRecord(2, 64*pos, secretData)
			}
		}
	}
	drop := func(t *testing.T, b *Batch) { check(t, b.DropIncarnation(2)) }
	return map[string]removal{
		"few records":  {records(1), drop},
		"many records": {records(2 * singleDeletesMax), drop},
		"trim":         {records(3), func(t *testing.T, b *Batch) { check(t, b.FreeRecords(2, 0, 3*64)) }},
		"replaced record": {records(1), func(_ *testing.T, b *Batch) {
			b.ReplaceRecords(stream.Span{Incarnation: 2, To: 64}, []uint64{0}, [][]byte{{1}})
		}},
		"old state": {
			func(_ *testing.T, b *Batch) { b.PutStream("s", secretData) },
			func(_ *testing.T, b *Batch) { b.PutStream("s", []byte("new")) }},
	}
}

// storeBetweenOthers stores the secret as a small part of a table, which Pebble does not rewrite by itself.
func (r removal) storeBetweenOthers(t *testing.T, e *Engine) {
	change(t, e, func(b *Batch) {
		for pos := range uint64(1000) {
			b.PutRecord(1+pos%2*2, pos, randomBytes(pos, 100))
		}
		r.store(t, b)
	})
	compactAll(t, e)
}

// A view makes Pebble keep data together with its tombstone, also in the last level.
func TestARoundRemovesEachKindOfData(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for name, r := range removals() {
		for suffix, withView := range map[string]bool{"": false, " below a view": true} {
			t.Run(name+suffix, func(t *testing.T) {
				fs := vfs.NewMem()
				e := openWithMemTables(t, fs, defaultMemTableBytes)
				r.storeBetweenOthers(t, e)
				older := must1[*View](t)(e.View())
				defer older.Close()
				change(t, e, func(b *Batch) { r.remove(t, b) })
				if withView {
					compactAll(t, e)
				}
				newer := must1[*View](t)(e.View())
				defer newer.Close()
				round, want := must1[*Round](t)(e.Reclaimer().Begin(false)), must1[Sum](t)(e.Checksum(t.Context()))
				if !round.IsPinned() || !tablesContain(t, fs, e.current.Load().dir, secretData) {
					t.Fatal("the round does not wait for the view, or the test does not find the data")
				}
				if check(t, older.Close()); round.IsPinned() {
					t.Fatal("the round waits for a newer view")
				}
				reclaim(t, e)
				got := must1[Sum](t)(e.Checksum(t.Context()))
				if got != want || tablesContain(t, fs, e.current.Load().dir, secretData) {
					t.Fatalf("the data remains, or the checksum has changed from %v to %v", want, got)
				}
			})
		}
	}
}

func TestPowerCutsDuringARound(t *testing.T) {
	tiers.Require(t, tiers.CI)
	points, r := faultfs.NewCrashPoints(), removals()["few records"]
	e := openWithMemTables(t, points.FS(), defaultMemTableBytes)
	r.storeBetweenOthers(t, e)
	change(t, e, func(b *Batch) { r.remove(t, b); b.PutErased(2, stream.AllErased) })
	check(t, e.Flush())
	want := must1[Sum](t)(e.Checksum(t.Context()))
	points.Record(func() { reclaim(t, e) })
	points.Each(t, func(t *testing.T, disk *vfs.MemFS) {
		e := openWithMemTables(t, disk, defaultMemTableBytes)
		isPending := e.Reclaimer().Backlog().HasErase
		if isPending {
			reclaim(t, e)
		}
		got := must1[Sum](t)(e.Checksum(t.Context()))
		if got != want || tablesContain(t, disk, e.current.Load().dir, secretData) {
			t.Fatalf("pending: %v; the data remains, or the checksum has changed from %v to %v", isPending, want, got)
		}
	})
}

// withUsers stores 1 MiB for each incarnation from 1 on.
func withUsers(t *testing.T, e *Engine, users uint64) {
	for user := range users {
		change(t, e, func(b *Batch) { b.PutRecord(1+user, 0, randomBytes(user, 1<<20)) })
	}
	check(t, e.Flush())
}

// The secret shares its flush with one byte of each other user.
func TestARoundLeavesTheTablesOfOtherUsers(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const users, victim = 64, 30
	fs := vfs.NewMem()
	e := openWithMemTables(t, fs, defaultMemTableBytes)
	withUsers(t, e, users)
	change(t, e, func(b *Batch) {
		for user := range uint64(users) {
			b.PutRecord(1+user, 1<<20, []byte("x"))
		}
		b.PutRecord(victim, 2<<20, secretData)
	})
	check(t, e.Flush())
	change(t, e, func(b *Batch) { check(t, b.DropIncarnation(victim)) })
	before := e.metrics().Total().TableBytesCompacted
	reclaim(t, e)
	if written := e.metrics().Total().TableBytesCompacted - before; written > 2*cellBytes ||
		tablesContain(t, fs, e.current.Load().dir, secretData) {
		t.Fatalf("the data remains, or the round has written %d MiB of %d", written>>20, users)
	}
}

func TestAStepReplacesNoMoreThanItsRoom(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const users, room = 32, 12 << 20
	e := openWithMemTables(t, vfs.NewMem(), defaultMemTableBytes)
	withUsers(t, e, users)
	change(t, e, func(b *Batch) {
		for user := uint64(1); user <= users; user += 4 {
			check(t, b.DropIncarnation(user))
		}
	})
	round := must1[*Round](t)(e.Reclaimer().Begin(false))
	if _, err := round.Step(t.Context(), 0, false); !errors.Is(err, ErrNoRoom) {
		t.Fatalf("without room, got %v", err)
	}
	for done := false; !done; {
		before := e.metrics().Total().TableBytesCompacted
		done = must1[bool](t)(round.Step(t.Context(), room, false))
		if written := e.metrics().Total().TableBytesCompacted - before; written > room {
			t.Fatalf("a step has written %d bytes, want at most %d", written, room)
		}
	}
	if size := e.metrics().Total().TablesSize; size > (users*3/4+1)<<20 {
		t.Fatalf("the tables have %d MiB after the removal of a quarter of %d", size>>20, users)
	}
}

// Only after ErrNoRoom does a node go on to the snapshot and the log, which can make room.
func TestASliceThatFillsTheDiskReportsNoRoom(t *testing.T) {
	var room atomic.Int64
	room.Store(1 << 40)
	cfg, r := testConfig(vfs.NewMem()), removals()["few records"]
	cfg.Room = func(bool) int64 { return room.Load() }
	e := must1[*Engine](t)(Open(cfg))
	defer e.Close()
	r.storeBetweenOthers(t, e)
	change(t, e, func(b *Batch) { r.remove(t, b) })
	room.Store(0)
	round := must1[*Round](t)(e.Reclaimer().Begin(false))
	if _, err := round.Step(t.Context(), 0, true); !errors.Is(err, ErrNoRoom) {
		t.Fatalf("got %v", err)
	}
	room.Store(1 << 40)
	if reclaim(t, e); tablesContain(t, cfg.FS, e.current.Load().dir, secretData) {
		t.Fatal("the data remains after a round with room")
	}
}

func TestAFullDiskTriesALargeSliceOnlyIfNoneFits(t *testing.T) {
	large, small := keyRange{[]byte("a"), []byte("b")}, keyRange{[]byte("c"), []byte("d")}
	l := layout{{{keyRange: large, bytes: 100}, {keyRange: small, bytes: 10}}}
	for room, want := range map[int64]map[int64]bool{10: {10: true}, 9: {10: true, 100: true}} {
		costs := map[int64]bool{}
		for range 100 {
			round := Round{todo: []keyRange{large, small}}
			_, cost := round.take(l, room, stepBytesMax, true)
			costs[cost] = true
		}
		if !maps.Equal(costs, want) {
			t.Errorf("room %d: got steps with the costs %v, want %v", room, costs, want)
		}
	}
}

func TestAnEraseWritesOnlyItsOwnIncarnation(t *testing.T) {
	fs := vfs.NewMem()
	load := func() *eraseFiles {
		f := &eraseFiles{}
		check(t, f.load(fs, "/", &erasures{}, 0))
		return f
	}
	f := load()
	check(t, f.add([]uint64{1, 2}, lateNotes{}))
	check(t, f.finish(1, 0))
	opened := must1[vfs.File](t)(fs.Open("/" + pendingFile)) // It does not see a file that replaces it.
	defer opened.Close()
	check(t, errors.Join(f.add([]uint64{3}, lateNotes{}), f.add([]uint64{4}, lateNotes{})))
	if got := must1[[]byte](t)(io.ReadAll(opened)); len(got) != 3*8 {
		t.Errorf("the first file has %d bytes, want three numbers", len(got))
	}
	check(t, load().add([]uint64{5}, lateNotes{}))
	if got := load().pending(); !slices.Equal(got, []uint64{2, 3, 4, 5}) {
		t.Errorf("got %v after a restart", got)
	}
}

func TestARoundFreesReplacedValues(t *testing.T) {
	e := openWithMemTables(t, vfs.NewMem(), defaultMemTableBytes)
	change(t, e, func(b *Batch) {
		for incarnation := range uint64(100) {
			b.PutRecord(incarnation, 0, randomBytes(incarnation, 10_000))
		}
	})
	check(t, e.Flush())
	change(t, e, func(b *Batch) {
		for incarnation := range uint64(100) {
			b.ReplaceRecords(stream.Span{Incarnation: incarnation, To: 10_000}, []uint64{0}, [][]byte{{1}})
		}
	})
	if reclaim(t, e); e.metrics().Total().TablesSize > 100_000 {
		t.Fatalf("the tables have %d bytes", e.metrics().Total().TablesSize)
	}
}

// The space of an incomplete table would cause refused appends while the compaction waits for its next attempt.
func TestACompactionWithoutRoomEndsAtOnce(t *testing.T) {
	var room atomic.Bool
	var flushes, compactions retryDelay
	fs := tableFS{vfs.NewMem(), room.Load, &flushes, &compactions}
	room.Store(true)
	f := must1[vfs.File](t)(fs.Create("table", compactionCategory))
	defer f.Close()
	must1[int](t)(f.Write(make([]byte, compactionStride)))
	room.Store(false)
	_, err := f.Write(make([]byte, compactionStride))
	if !errors.Is(err, errNoSpace) || !compactions.isDue.Load() || flushes.isDue.Load() {
		t.Fatalf("got %v, want an error and a delay before the next compaction only", err)
	}
}

// openWithLoneTables opens a database with three tables in L0. Each has records at 0 and at size.
func openWithLoneTables(t *testing.T, size uint64) *Engine {
	e := must1[*Engine](t)(Open(Config{Dir: "database", FS: vfs.NewMem()}))
	t.Cleanup(func() { e.Close() })
	data := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(data)
	for i := range uint64(3) {
		b := e.NewBatch()
		b.PutRecord(1+i, 0, data[:1])
		b.PutRecord(1+i, size, data)
		check(t, errors.Join(e.Commit(b, Globals{Applied: 1 + i}), e.Flush()))
	}
	return e
}

func TestSettleMovesTablesWithoutARewrite(t *testing.T) {
	e := openWithLoneTables(t, settledBytesMin)
	check(t, e.Reclaimer().Settle(t.Context(), 1<<30))
	if m := e.metrics(); m.Levels[0].TablesSize >= settledBytesMin || m.Compact.MoveCount != 3 || m.Compact.DefaultCount != 0 {
		t.Fatalf("L0 has %d bytes after %+v", m.Levels[0].TablesSize, m.Compact)
	}
}

func TestSettleRewritesAtMostOneCellAndOnlyWithRoom(t *testing.T) {
	for room, want := range map[int64]int64{cellBytes: 0, 1 << 30: 1} {
		e := openWithLoneTables(t, cellBytes/2)
		b := e.NewBatch()
		for i := range uint64(3) {
			b.PutRecord(1+i, 1, []byte("x"))
		}
		check(t, e.Commit(b, Globals{Applied: 4}))
		check(t, e.Reclaimer().Settle(t.Context(), room))
		if got := e.metrics().Compact; got.DefaultCount != want {
			t.Errorf("room %d: got %+v, want %d rewrites", room, got, want)
		}
	}
}

// An older view can still have the forks that need a marker, so only a round removes it from memory.
func TestARoundForgetsTheMarkersOfDroppedIncarnations(t *testing.T) {
	const dropped, erasedAgain, droppedDuringRound = 1, 2, 3
	e := openTest(t, vfs.NewMem())
	wantMarkers := func(want ...uint64) {
		t.Helper()
		var got []uint64
		e.current.Load().erased.each(func(incarnation uint64) { got = append(got, incarnation) })
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("got the markers %v, want %v", got, want)
		}
	}
	change(t, e, func(b *Batch) {
		for _, incarnation := range []uint64{dropped, erasedAgain, droppedDuringRound} {
			b.PutErased(incarnation, stream.AllErased)
		}
	})
	change(t, e, func(b *Batch) {
		drop(t, b, dropped)
		drop(t, b, erasedAgain)
		b.PutErased(erasedAgain, stream.AllErased)
	})
	round := must1[*Round](t)(e.Reclaimer().Begin(false))
	change(t, e, func(b *Batch) { drop(t, b, droppedDuringRound) })
	wantMarkers(dropped, erasedAgain, droppedDuringRound)
	check(t, round.Finish(0))
	wantMarkers(erasedAgain, droppedDuringRound)
	reclaim(t, e)
	wantMarkers(erasedAgain)
}

func TestALateWriteDuringARoundNeedsAnotherOne(t *testing.T) {
	fs := vfs.NewMem()
	load := func() *eraseFiles {
		f := new(eraseFiles)
		check(t, f.load(fs, "/", new(erasures), 99))
		return f
	}
	f := load()
	add := func(since stream.Time, index uint64) {
		var late lateNotes
		late.note(since, index)
		check(t, f.add(nil, late))
	}
	add(20, 1)
	add(10, 2)
	add(10, 3)
	taken := len(f.take())
	if hasErase, index := f.backlog(); hasErase || index != 1 || len(f.pending()) != 2 {
		t.Fatalf("got %v and the index %d in %v, want only the index 1 in two numbers", hasErase, index, f.pending())
	}
	add(10, 4)
	check(t, f.finish(taken, 0))
	if _, index := f.backlog(); index != 4 {
		t.Fatalf("after the round, got the index %d, want 4", index)
	}
	if late := load().late; late.unfinished == 0 || late.writes[10] != 99 || late.writes[20] != 99 {
		t.Fatalf("after a restart, got %+v", late)
	}
}
