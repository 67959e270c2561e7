package storage

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/test/tiers"
)

func drop(t testing.TB, b *Batch, incarnation uint64) {
	t.Helper()
	if err := b.DropIncarnation(incarnation); err != nil {
		t.Fatal(err)
	}
}

// The data can be in tables, in memory and in the same batch.
func TestDropIncarnationRemovesAllItsData(t *testing.T) {
	tiers.Require(t, tiers.CI)
	sizes := []int{0, 1, 2, singleDeletesMax - 1, singleDeletesMax, singleDeletesMax + 1, 3 * singleDeletesMax}
	for _, flushed := range sizes {
		for _, committed := range sizes {
			for _, batched := range sizes {
				e := openTest(t, vfs.NewMem())
				n := 0
				put := func(b *Batch, count int) {
					for range count {
						n++
						for incarnation := uint64(1); incarnation <= 3; incarnation++ {
							b.PutRecord(incarnation, uint64(n), []byte("x"))
							b.PutProducer(incarnation, fmt.Sprint(n), []byte("y"))
						}
					}
				}
				commit(t, e, 1, func(b *Batch) { put(b, flushed) })
				if err := e.Flush(); err != nil {
					t.Fatal(err)
				}
				commit(t, e, 2, func(b *Batch) { put(b, committed) })
				commit(t, e, 3, func(b *Batch) {
					put(b, batched)
					drop(t, b, 2)
				})
				for incarnation, want := range map[uint64]int{1: n, 2: 0, 3: n} {
					records, producers := 0, 0
					err := e.Records(incarnation, 0, func(uint64, []byte) bool { records++; return true })
					if err != nil {
						t.Fatal(err)
					}
					for i := 1; i <= n; i++ {
						_, ok, err := e.Producer(incarnation, fmt.Sprint(i))
						if err != nil {
							t.Fatal(err)
						}
						if ok {
							producers++
						}
					}
					if records != want || producers != want {
						t.Fatalf("%d flushed, %d committed, %d in the batch: incarnation %d has %d records and %d "+
							"producers, want %d",
							flushed, committed, batched, incarnation, records, producers, want)
					}
				}
				if err := e.Close(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// Range tombstones slow down the readers of all streams; see singleDeletesMax.
func TestOnlyLargeIncarnationsNeedRangeTombstones(t *testing.T) {
	for name, tt := range map[string]struct{ records, producers, deletes, ranges int }{
		"empty":           {0, 0, 0, 0},
		"small":           {1, 0, 1, 0},
		"with a producer": {3, 1, 4, 0},
		"many records":    {singleDeletesMax, 1, 1, 1},
		"many of both":    {singleDeletesMax, singleDeletesMax, 0, 2},
		"nearly many":     {singleDeletesMax - 1, singleDeletesMax - 1, 2*singleDeletesMax - 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			e := openTest(t, vfs.NewMem())
			commit(t, e, 1, func(b *Batch) {
				for i := range tt.records {
					b.PutRecord(2, uint64(i), []byte("x"))
				}
				for i := range tt.producers {
					b.PutProducer(2, fmt.Sprint(i), []byte("y"))
				}
				b.PutRecord(3, 0, []byte("other"))
			})
			b := e.NewBatch()
			drop(t, b, 2)
			deletes, ranges := 0, 0
			for r := b.inner.Reader(); ; {
				kind, _, _, ok, err := r.Next()
				if err != nil {
					t.Fatal(err)
				}
				if !ok {
					break
				}
				switch kind {
				case pebble.InternalKeyKindDelete:
					deletes++
				case pebble.InternalKeyKindRangeDelete:
					ranges++
				}
			}
			if deletes != tt.deletes || ranges != tt.ranges {
				t.Fatalf("got %d deletes and %d range tombstones, want %d and %d",
					deletes, ranges, tt.deletes, tt.ranges)
			}
		})
	}
}

// FreeRecords also removes records of the same batch.
func TestFreeRecordsAddsFewBytesForManyRecords(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	b := e.NewBatch()
	for i := range uint64(2000) {
		b.PutRecord(7, i*10, []byte("record"))
		b.PutRecord(8, i*10, []byte("another"))
	}
	if err := e.Commit(b, Globals{Applied: 1}); err != nil {
		t.Fatal(err)
	}
	b.Reset()
	b.PutRecord(7, 20_000, []byte("new"))
	b.PutRecord(7, 20_010, []byte("newer"))
	put := b.Bytes()
	if err := b.FreeRecords(7, 50, 20_010); err != nil {
		t.Fatal(err)
	}
	if grown := b.Bytes() - put; grown > 200 {
		t.Errorf("FreeRecords added %d bytes to the batch for 1996 records", grown)
	}
	if err := e.Commit(b, Globals{Applied: 2}); err != nil {
		t.Fatal(err)
	}
	for incarnation, want := range map[uint64]int{7: 6, 8: 2000} {
		got := 0
		if err := e.Records(incarnation, 0, func(uint64, []byte) bool { got++; return true }); err != nil {
			t.Fatal(err)
		}
		if got != want {
			t.Errorf("incarnation %d has %d records left, want %d", incarnation, got, want)
		}
	}
}

func TestFewLargeRecordsNeedARangeTombstone(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	commit(t, e, 1, func(b *Batch) {
		for pos := range uint64(4) {
			b.PutRecord(1, pos, make([]byte, singleDeleteBytesMax/4))
		}
	})
	b := e.NewBatch()
	drop(t, b, 1)
	reader := b.inner.Reader()
	if kind, _, _, _, err := reader.Next(); err != nil || kind != pebble.InternalKeyKindRangeDelete || b.inner.Count() != 1 {
		t.Fatalf("got %d changes, the first of kind %v, and %v; want one range tombstone", b.inner.Count(), kind, err)
	}
}
