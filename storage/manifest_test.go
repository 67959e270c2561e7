package storage

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/internal/faultfs"
	"mainstem/stream"
	"mainstem/test/tiers"
)

const secretID = "4f9d27c1b8e3a605"

// storeSecretBound writes a table whose last key has secretID.
func storeSecretBound(t *testing.T, e *Engine) {
	change(t, e, func(b *Batch) { b.PutProducer(1, secretID, []byte{1}) })
	check(t, e.Flush())
}

func filesWithSecretID(t *testing.T, fs vfs.FS, dir string) (found []string) {
	for _, path := range files(t, fs, dir) {
		if content, _ := durable.ReadFile(fs, path, math.MaxInt32); bytes.Contains(content, []byte(secretID)) {
			found = append(found, path)
		}
	}
	return found
}

// With many tables, the changes of a round are too few for a new MANIFEST.
func TestAnEraseRemovesItsKeysFromTheManifest(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for _, tables := range []uint64{0, 40, 5 * fillersMax} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d tables, restart %v", tables, restarts), func(t *testing.T) {
				fs := vfs.NewMem()
				e := must1[*Engine](t)(Open(testConfig(fs)))
				defer func() { e.Close() }()
				storeInOwnTables(t, e, tables)
				storeSecretBound(t, e)
				change(t, e, func(b *Batch) { check(t, b.DropIncarnation(1)) })
				if check(t, e.Flush()); restarts { // The file of an earlier process or release has the key.
					check(t, e.Close())
					e = must1[*Engine](t)(Open(testConfig(fs)))
				}
				if found := filesWithSecretID(t, fs, e.cfg.Dir); len(pathsWith(found, manifestPrefix)) == 0 {
					t.Fatalf("before the erase, the key is only in %v", found)
				}
				want := must1[Sum](t)(e.Checksum(t.Context()))
				reclaim(t, e)
				check(t, e.Checkpoint(fs.PathJoin(e.cfg.Dir, "copy")))
				if found := filesWithSecretID(t, fs, e.cfg.Dir); len(found) > 0 {
					t.Errorf("%v have the key", found)
				}
				if got := must1[Sum](t)(e.Checksum(t.Context())); got != want {
					t.Errorf("the checksum has changed from %v to %v", want, got)
				}
				wantNoFillers(t, e)
			})
		}
	}
}

func storeInOwnTables(t *testing.T, e *Engine, tables uint64) {
	var cuts [][]byte
	change(t, e, func(b *Batch) {
		for i := range tables {
			b.PutRecord(2+i, 0, randomBytes(i, 100))
			cuts = append(cuts, appendDataKey(nil, 2+i, 0))
		}
	})
	in := e.current.Load()
	in.cuts.setSlices(cuts)
	defer in.cuts.setSlices(nil)
	if compactAll(t, e); e.metrics().Total().TablesCount < int64(tables) {
		t.Fatalf("got %d tables, want %d", e.metrics().Total().TablesCount, tables)
	}
}

func wantNoFillers(t *testing.T, e *Engine) {
	t.Helper()
	in := e.current.Load()
	levels, err := in.db.SSTables()
	check(t, err)
	for _, table := range slices.Concat(levels...) {
		if table.Virtual || table.Largest.UserKey[0] >= prefixFiller {
			t.Errorf("table %s ends at %q; virtual: %v", table.FileNum, table.Largest.UserKey, table.Virtual)
		}
	}
	if found := pathsWith(files(t, in.fs, in.dir), ".dbtmp"); len(found) > 0 {
		t.Errorf("%v remain", found)
	}
}

func TestPowerCutsWhileTheManifestIsReplaced(t *testing.T) {
	tiers.Require(t, tiers.CI)
	points := faultfs.NewCrashPoints()
	e := openWithMemTables(t, points.FS(), defaultMemTableBytes)
	storeSecretBound(t, e)
	change(t, e, func(b *Batch) { check(t, b.DropIncarnation(1)); b.PutErased(1, stream.AllErased) })
	check(t, e.Flush())
	want := must1[Sum](t)(e.Checksum(t.Context()))
	points.Record(func() { reclaim(t, e) })
	points.Each(t, func(t *testing.T, disk *vfs.MemFS) {
		e := openWithMemTables(t, disk, defaultMemTableBytes)
		if e.Reclaimer().Backlog().HasErase {
			reclaim(t, e)
		}
		if got, found := must1[Sum](t)(e.Checksum(t.Context())), filesWithSecretID(t, disk, e.cfg.Dir); got != want || len(found) > 0 {
			t.Fatalf("%v have the key, or the checksum has changed from %v to %v", found, want, got)
		}
		wantNoFillers(t, e)
	})
}

func TestAViewThatBeginsDuringARoundKeepsNoKey(t *testing.T) {
	for name, pebbleCompacts := range map[string]bool{"idle": false, "Pebble compacts meanwhile": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := vfs.NewMem()
				e := openWithMemTables(t, fs, defaultMemTableBytes)
				change(t, e, func(b *Batch) { // Pebble does not rewrite a table for a few tombstones.
					for i := range uint64(1000) {
						b.PutProducer(2, fmt.Sprint(i), randomBytes(i, 100))
					}
				})
				storeSecretBound(t, e)
				change(t, e, func(b *Batch) { check(t, b.DropIncarnation(1)) })
				round, view := must1[*Round](t)(e.Reclaimer().Begin(false)), must1[*View](t)(e.View())
				time.AfterFunc(time.Second, func() {
					if pebbleCompacts {
						change(t, e, func(b *Batch) { b.PutProducer(2, "0", []byte{1}) })
						e.current.Load().cuts.setSlices(nil)
						compactAll(t, e)
					}
					view.Close()
				})
				finish(t, round)
				time.Sleep(time.Minute)
				if found := filesWithSecretID(t, fs, e.cfg.Dir); len(found) > 0 {
					t.Errorf("%v have the key", found)
				}
			})
		})
	}
}
