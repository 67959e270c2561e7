package storage

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/stream"
)

// Records can be missing although all blocks have a valid checksum.
func TestMissingRecordsAtEndOfStreamAreDetected(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(b *Batch)
		stored uint64 // Globals.Stored
		want   string // part of the error, or ""
	}{
		"none":         {func(*Batch) {}, 35, ""},
		"the last one": {func(b *Batch) { free(b, 5, 20, 30) }, 35, "have 25 bytes, want 35"},
		"records in the stored state": {func(b *Batch) { free(b, 5, 10, 30) }, 15,
			`records of stream "a", which ends at 20, are missing`},
		"all":                  {func(b *Batch) { free(b, 5, 0, 30) }, 5, `"a", which ends at 20`},
		"an additional record": {func(b *Batch) { putRecord(b, 5, 30, 4) }, 35, "have 39 bytes, want 35"},
		"a fork without records": {func(b *Batch) {
			putState(b, "b", stream.State{Incarnation: 6, OwnStart: 9, End: 9})
		}, 35, ""},
		"the record of a fork": {func(b *Batch) {
			putState(b, "b", stream.State{Incarnation: 6, OwnStart: 9, End: 12})
		}, 38, `"b", which ends at 12`},
		"trimmed to the tail": {func(b *Batch) {
			putState(b, "a", stream.State{Incarnation: 5, End: 30, Earliest: 30, FreedTo: 30})
			free(b, 5, 0, 30)
		}, 5, ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			cfg := testConfig(vfs.Default)
			cfg.Dir = dir
			e, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			for n, change := range []func(*Batch){func(b *Batch) {
				putState(b, "a", stream.State{Incarnation: 5, End: 20})
				for pos := uint64(0); pos < 30; pos += 10 {
					putRecord(b, 5, pos, 10)
				}
				putState(b, "c", stream.State{Incarnation: 7, End: 5})
				putRecord(b, 7, 0, 5)
			}, tt.change} {
				b := e.NewBatch()
				change(b)
				if err := e.Commit(b, Globals{Applied: uint64(n + 1), Stored: tt.stored}); err != nil {
					t.Fatal(err)
				}
			}
			if err := errors.Join(e.Flush(), e.Close()); err != nil {
				t.Fatal(err)
			}
			_, err = InspectDatabase(dir, func(int64, int64) {})
			if tt.want == "" {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), tt.want) ||
				!strings.Contains(err.Error(), dir) {
				t.Fatalf("got %v, want %q", err, tt.want)
			}
		})
	}
}

func free(b *Batch, incarnation, from, to uint64) {
	if err := b.FreeRecords(incarnation, from, to); err != nil {
		panic(err)
	}
}
