package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/stream"
)

// exported collects the result of View.Export.
type exported struct {
	pairs  [][2]string
	ranges []RecordRange
	fail   int // number of the pair for which Pair returns an error; 0 for none
}

var errFull = errors.New("full")

func (x *exported) Pair(key, value []byte) error {
	x.pairs = append(x.pairs, [2]string{string(key), string(value)})
	if x.fail > 0 && len(x.pairs) == x.fail {
		return errFull
	}
	return nil
}

func (x *exported) Range(r RecordRange) error { x.ranges = append(x.ranges, r); return nil }

// nothing is an argument of Export that omits no records.
func nothing(uint64) (uint64, bool) { return 0, false }

func export(t *testing.T, e *Engine, had func(uint64) (uint64, bool)) *exported {
	t.Helper()
	v, err := e.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	var x exported
	if err := v.Export(t.Context(), had, &x); err != nil {
		t.Fatal(err)
	}
	return &x
}

// someStreams adds three incarnations with records and two without.
func someStreams(t *testing.T, e *Engine) {
	commit(t, e, 9, func(b *Batch) {
		for _, inc := range []uint64{1, 2, 1 << 40} {
			for pos := uint64(0); pos < 30; pos += 10 {
				b.PutRecord(inc, pos, fmt.Appendf(nil, "record %d %d", inc, pos))
			}
		}
		b.PutStream("a", stream.AppendState(nil, &stream.State{Incarnation: 3}))
		b.PutStream("b", stream.AppendState(nil, &stream.State{Incarnation: 4}))
		b.PutProducer(3, "p", []byte("producer"))
		b.Reschedule(ExpiryIndex, "a", 0, 77)
	})
}

func TestExportOmitsKnownRecords(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	someStreams(t, e)
	first := export(t, e, nothing)
	if n := len(first.pairs); n != 9+5 {
		t.Fatalf("got %d pairs, want 14", n)
	}
	if !slices.IsSortedFunc(first.pairs, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) }) {
		t.Fatal("the pairs are not in the order of their keys")
	}
	want := []RecordRange{{1, 0, 20}, {2, 0, 20}, {1 << 40, 0, 20}}
	if !slices.Equal(first.ranges, want) {
		t.Fatalf("got ranges %v, want %v", first.ranges, want)
	}
	commit(t, e, 10, func(b *Batch) {
		b.PutRecord(2, 30, []byte("more"))
		b.PutRecord(9, 5, []byte("a fork"))
		if err := b.DropIncarnation(1); err != nil {
			t.Fatal(err)
		}
	})
	known := map[uint64]uint64{1: 20, 2: 20, 1 << 40: 20}
	var calls []uint64
	second := export(t, e, func(inc uint64) (uint64, bool) {
		calls = append(calls, inc)
		last, ok := known[inc]
		return last, ok
	})
	want = []RecordRange{{2, 0, 30}, {9, 5, 5}, {1 << 40, 0, 20}}
	if !slices.Equal(second.ranges, want) {
		t.Fatalf("got ranges %v, want %v", second.ranges, want)
	}
	if got := len(second.pairs); got != 2+5 {
		t.Fatalf("got %d pairs, want two records and all other pairs: %q", got, second.pairs)
	}
	if !slices.IsSorted(calls) || len(calls) != 3 {
		t.Fatalf("got calls for %v, want one for each incarnation, in ascending order", calls)
	}
}

func TestExportIsConsistentAndReturnsErrors(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	someStreams(t, e)
	v, err := e.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	commit(t, e, 10, func(b *Batch) { b.PutRecord(1, 30, []byte("later")) })
	var x exported
	if err := v.Export(t.Context(), nothing, &x); err != nil || len(x.pairs) != 14 {
		t.Fatalf("got %d pairs, %v; want the 14 pairs of the view", len(x.pairs), err)
	}
	if g, err := v.Globals(); err != nil || g.Applied != 9 {
		t.Fatalf("got globals %+v, %v", g, err)
	}
	for _, at := range []int{1, 9, 10, 14} {
		if err := v.Export(t.Context(), nothing, &exported{fail: at}); !errors.Is(err, errFull) {
			t.Fatalf("failing at pair %d: got %v", at, err)
		}
	}
}

func TestImportCreatesAnEqualDatabase(t *testing.T) {
	from := openTest(t, vfs.NewMem())
	someStreams(t, from)
	x := export(t, from, nothing)
	cfg := testConfig(vfs.NewMem())
	f, err := OpenImporter(cfg)
	if err != nil {
		t.Fatal(err)
	}
	// The import is interrupted. The pairs after the last call of ingest are lost.
	for i, p := range x.pairs[:11] {
		if err := f.Add([]byte(p[0]), []byte(p[1])); err != nil {
			t.Fatal(err)
		}
		if i == 4 {
			if err := f.ingest(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if f, err = OpenImporter(cfg); err != nil {
		t.Fatal(err)
	}
	if got := string(f.Last()); got != x.pairs[4][0] {
		t.Fatalf("got last key %x, want %x", got, x.pairs[4][0])
	}
	if err := f.Add([]byte(x.pairs[4][0]), nil); err == nil {
		t.Fatal("a key was added twice")
	}
	for _, p := range x.pairs[5:] {
		if err := f.Add([]byte(p[0]), []byte(p[1])); err != nil {
			t.Fatal(err)
		}
	}
	g, err := f.Finish()
	want := globalsAt(9)
	if err != nil || g != want {
		t.Fatalf("got %+v, %v; want %+v", g, err, want)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	e, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if got := e.Globals(); got != g {
		t.Fatalf("after a reopen: got %+v, want %+v", got, g)
	}
	again := export(t, e, nothing)
	differ := func(a, b [2]string) bool { return a == b || a[0] == "g" && b[0] == "g" }
	if !slices.EqualFunc(again.pairs, x.pairs, differ) || !slices.Equal(again.ranges, x.ranges) {
		t.Fatalf("got %q %v, want %q %v", again.pairs, again.ranges, x.pairs, x.ranges)
	}
}

func TestImportWithoutGlobalsIsRejected(t *testing.T) {
	f, err := OpenImporter(testConfig(vfs.NewMem()))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Add([]byte("s a"), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Finish(); err == nil {
		t.Fatal("a database without globals was accepted")
	}
}

// The record comes from a base backup, and the marker from a later one.
func TestImportErasesACopyThatTheBaseHad(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	appends := []stream.StoredAppend{{Data: []byte("SECRET")}, {Data: []byte("own")}}
	header := stream.AppendRecordHeader(nil, appends)
	commit(t, e, 9, func(b *Batch) {
		b.PutRecord(2, 10, header, []byte("SECRETown"))
		b.PutErased(2, 16)
	})
	cfg := Config{Dir: "restored", FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: 1 << 20}
	importer, err := OpenImporter(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, pair := range export(t, e, nothing).pairs {
		if err := importer.Add([]byte(pair[0]), []byte(pair[1])); err != nil {
			t.Fatal(err)
		}
	}
	_, err = importer.Finish()
	if err := errors.Join(err, importer.Close()); err != nil {
		t.Fatal(err)
	}
	restored, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer restored.Close()
	got, want := export(t, restored, nothing).pairs[0][1], string(header)+"\x00\x00\x00\x00\x00\x00own"
	if got != want || !restored.Reclaimer().Backlog().HasErase {
		t.Fatalf("got %q, want %q and a purge", got, want)
	}
}

// The records come from a base backup, and the state from one after a trim. A fork inherits the first append.
func TestImportRemovesTrimmedDataThatTheBaseHad(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	defer e.Close()
	appends := []stream.StoredAppend{{Data: []byte("ab")}, {Data: []byte("cd")}}
	header := stream.AppendRecordHeader(nil, appends)
	commit(t, e, 9, func(b *Batch) {
		for pos := uint64(0); pos < 12; pos += 4 {
			b.PutRecord(2, pos, header, []byte("abcd"))
		}
		b.PutStream("s", stream.AppendState(nil, &stream.State{Incarnation: 2, End: 12, Earliest: 10, FreedTo: 8, ForkCount: 1,
			Pins: []stream.Pin{{FirstFork: 3, Forks: 1, Range: stream.Range{To: 2}}}}))
	})
	cfg := testConfig(vfs.NewMem())
	importer := must1[*Importer](t)(OpenImporter(cfg))
	for _, pair := range export(t, e, nothing).pairs {
		check(t, importer.Add([]byte(pair[0]), []byte(pair[1])))
	}
	_, err := importer.Finish()
	check(t, errors.Join(err, importer.Close()))
	restored, got := must1[*Engine](t)(Open(cfg)), ""
	defer restored.Close()
	check(t, restored.Records(2, 0, func(_ uint64, value []byte) bool {
		got += string(value[len(header):]) + ","
		return true
	}))
	if want := "ab\x00\x00,\x00\x00cd,"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}
