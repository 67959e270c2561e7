package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// exportedRanges is a storage.ExportTarget.
type exportedRanges struct {
	ranges  []storage.RecordRange
	records []stream.Offset
}

func (x *exportedRanges) Pair(key, _ []byte) error {
	if incarnation, pos, ok := storage.ParseRecordKey(key); ok {
		x.records = append(x.records, stream.Offset{Incarnation: incarnation, Pos: pos})
	}
	return nil
}

func (x *exportedRanges) Range(r storage.RecordRange) error {
	x.ranges = append(x.ranges, r)
	return nil
}

// export returns an incremental export, or a full one without a base.
func (n *node) export(base *exportedRanges) *exportedRanges {
	n.t.Helper()
	v, err := n.engine.View()
	if err != nil {
		n.t.Fatal(err)
	}
	defer v.Close()
	var exported func(uint64) (uint64, bool)
	if base != nil {
		exported = base.last
	}
	var x exportedRanges
	if err := v.Export(n.t.Context(), exported, &x); err != nil {
		n.t.Fatal(err)
	}
	return &x
}

func (x *exportedRanges) last(incarnation uint64) (uint64, bool) {
	i := slices.IndexFunc(x.ranges, func(r storage.RecordRange) bool { return r.Incarnation == incarnation })
	if i < 0 {
		return 0, false
	}
	return x.ranges[i].Last, true
}

// wantWalksLikeRecords compares a listing and an incremental export with the records. It returns the next base.
func (n *node) wantWalksLikeRecords(base *exportedRanges) *exportedRanges {
	n.t.Helper()
	incremental := n.export(base)
	err := n.List("", "", func(name stream.Name, got *stream.State) bool {
		want, err := n.engine.Stream(name)
		if err != nil {
			n.t.Fatal(err)
		}
		if want.WrittenAt = got.WrittenAt; !want.SoftDeleted && want.End > max(want.OwnStart, want.Earliest) {
			want.WrittenAt = n.lastAppendTime(want)
		}
		if !reflect.DeepEqual(got, want) {
			n.t.Fatalf("entry %d, %s: got %+v, want %+v", n.index, name, got, want)
		}
		return true
	})
	if err != nil {
		n.t.Fatal(err)
	}
	full := n.export(nil)
	newRecords := slices.DeleteFunc(full.records, func(o stream.Offset) bool {
		last, ok := base.last(o.Incarnation)
		return ok && o.Pos <= last
	})
	// A deleted stream keeps only what forks inherit, but its range still ends with the last record of the base.
	for i, r := range full.ranges {
		if last, ok := base.last(r.Incarnation); ok {
			full.ranges[i].Last = max(r.Last, last)
		}
	}
	if !slices.Equal(incremental.ranges, full.ranges) || !slices.Equal(incremental.records, newRecords) {
		n.t.Fatalf("entry %d: got the export %v, want %v and %v", n.index, incremental, full.ranges, newRecords)
	}
	return incremental
}

func (n *node) lastAppendTime(s *stream.State) (last stream.Time) {
	err := n.engine.Records(s.Incarnation, s.End-1, func(start uint64, value []byte) bool {
		r, _ := stream.ParseRecord(start, value)
		r.EachAppend(func(_, _ uint64, at stream.Time) bool { last = at; return true })
		return true
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return last
}

// restart opens the database again after a flush. The tails of the active streams are lost, as after a crash.
func (n *node) restart(database storage.Config) *node {
	n.t.Helper()
	if err := n.engine.Flush(); err != nil {
		n.t.Fatal(err)
	}
	if err := n.engine.Close(); err != nil {
		n.t.Fatal(err)
	}
	next := openNodeWith(n.t, database, fsm.Config{})
	next.now, next.level = n.now, n.level
	return next
}

// One replica walks and restarts at random times, so it has other notes than the second one.
func TestWalksShowWhatTheRecordsHave(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(12) {
		// The smallest cache has room for two active streams.
		database := storage.Config{Dir: "db", FS: vfs.NewMem(), CacheBytes: []int64{1 << 10, 1 << 20}[seed%2], MemTableBytes: 1 << 20}
		n, other := openNodeWith(t, database, fsm.Config{}), newNode(t)
		g, base := rand.New(rand.NewPCG(seed, 9)), new(exportedRanges)
		batches, times := script(t, seed, 150)
		for i, batch := range batches {
			for _, replica := range []*node{n, other} {
				replica.now, replica.level = times[i]+stream.Time(i/30*20_000), stream.TailNotesFeatureLevel
				if i < 20 {
					replica.level--
				}
				replica.apply(batch...)
			}
			switch k := g.IntN(20); {
			case k == 0:
				n = n.restart(database)
			case k == 1:
				n.engine.ReleaseCache()
			case k < 12:
				base = n.wantWalksLikeRecords(base)
			}
		}
		if got, want := n.checksum(), other.checksum(); got != want {
			t.Fatalf("seed %d: got %+v, want %+v", seed, got, want)
		}
	}
}

func TestWalksReadNoData(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const streams, appends, appendBytes, bytesPerStreamMax = 600, 3, 3000, 200
	fill := func(n *node, closes bool) {
		g := rand.NewChaCha8([32]byte{})
		for range streams {
			name, noise := stream.Name(fmt.Sprintf("chats/%x", g.Uint64())), make([]byte, appendBytes)
			n.must(create(name, ""))
			for range appends {
				_, _ = g.Read(noise) // never fails
				n.must(add(name, string(noise)))
			}
			if closes {
				n.must(stream.Append{Name: name, Close: true})
			}
		}
	}
	list := func(n *node) {
		count := 0
		err := n.List("", "", func(_ stream.Name, s *stream.State) bool {
			if s.End == appends*appendBytes && s.WrittenAt == epoch {
				count++
			}
			return true
		})
		if err != nil || count != streams {
			n.t.Fatalf("got %d complete streams, %v, want %d", count, err, streams)
		}
	}
	for name, prepare := range map[string]func(n *node){
		"closed":                func(n *node) { fill(n, true) },
		"after a load":          func(n *node) { fill(n, false); n.engine.ReleaseCache() },
		"of an earlier version": func(n *node) { n.level--; fill(n, false); n.level++; n.must(stream.Probe{}); list(n) },
		"idle": func(n *node) {
			fill(n, false)
			n.now += 60_000
			for range streams / 16 {
				n.must(stream.Probe{})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs := readCountingFS{vfs.NewMem(), new(atomic.Int64)}
			database := storage.Config{Dir: "db", FS: fs, CacheBytes: 1 << 20, MemTableBytes: 16 << 20}
			n := openNodeWith(t, database, fsm.Config{})
			n.level = stream.TailNotesFeatureLevel
			prepare(n)
			n = n.restart(database)
			var base *exportedRanges
			wantFewBytes := func(walk string, run func()) {
				fs.bytes.Store(0)
				if run(); fs.bytes.Load() > streams*bytesPerStreamMax {
					t.Errorf("%s has read %d bytes for each stream, want at most %d", walk, fs.bytes.Load()/streams, bytesPerStreamMax)
				}
			}
			wantFewBytes("the listing", func() { list(n) })
			wantFewBytes("the count", func() {
				if u, err := n.FolderUsage("chats"); err != nil || u.Bytes < streams*appends*appendBytes {
					t.Fatalf("got %+v, %v", u, err)
				}
			})
			base = n.export(nil)
			wantFewBytes("the incremental export", func() {
				if x := n.export(base); len(x.records) > 0 || !slices.Equal(x.ranges, base.ranges) {
					t.Fatalf("got %d records and %d ranges, want 0 and %d", len(x.records), len(x.ranges), streams)
				}
			})
		})
	}
}
