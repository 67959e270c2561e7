package storage

import (
	"errors"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"mainstem/internal/durable"
	"mainstem/internal/faultfs"
)

func withUnsynced(percent int) vfs.CrashCloneCfg {
	return vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(1, 2))}
}

func TestOpenRepeatsAWriteWhoseFsyncHasFailed(t *testing.T) {
	flush := func(t *testing.T, e *Engine, first, last uint64) error {
		history(t, e, first, last)
		return e.Flush()
	}
	hasAppended := false
	for name, c := range map[string]struct {
		file   string
		change func(*testing.T, *Engine) error
	}{
		"table": {tableSuffix, func(t *testing.T, e *Engine) error { return flush(t, e, 11, 15) }},
		"flush": {manifestPrefix, func(t *testing.T, e *Engine) error { return flush(t, e, 11, 15) }},
		"compaction": {manifestPrefix, func(t *testing.T, e *Engine) error {
			return e.current.Load().db.Compact(t.Context(), []byte{0}, []byte{0xff}, false)
		}},
		"erase": {pendingFile, func(_ *testing.T, e *Engine) error { return e.current.Load().erases.add([]uint64{8}, lateNotes{}) }},
	} {
		// Pebble begins a new MANIFEST with some changes, and appends the others.
		for flushes := range uint64(3) {
			t.Run(name, func(t *testing.T) {
				var cache faultfs.PageCache
				mem := faultfs.NewMem()
				e := must1[*Engine](t)(Open(testConfig(cache.FS(mem))))
				err := e.current.Load().erases.add([]uint64{7}, lateNotes{})
				for n := range flushes + 1 {
					err = errors.Join(err, flush(t, e, n+1, n+1))
				}
				err = errors.Join(err, flush(t, e, flushes+2, 10))
				var left *faultfs.Mem // by the process that the failure has ended
				cache.FailSync(func(path string) bool { return strings.Contains(path, c.file) }, func() error {
					left = mem.Clone(withUnsynced(100))
					return nil
				})
				if err := errors.Join(err, c.change(t, e), e.Close()); err != nil || left == nil {
					t.Fatalf("got %v, and the failure of an fsync: %t", err, left != nil)
				}
				start := func(fs vfs.FS) (applied, lastErase uint64) {
					e := must1[*Engine](t)(Open(testConfig(fs)))
					defer e.Close()
					pending := e.current.Load().erases.pending()
					return wantHistory(t, e), pending[len(pending)-1]
				}
				wantApplied, wantErase := start(cache.FS(left))
				hasAppended = hasAppended || wantApplied == 15
				if err := cache.PowerCut(left); err != nil {
					t.Fatal(err)
				}
				if applied, erase := start(left); applied != wantApplied || erase != wantErase {
					t.Fatalf("got entry %d and erase %d, want %d and %d", applied, erase, wantApplied, wantErase)
				}
			})
		}
	}
	if !hasAppended {
		t.Error("no start has read a change of the MANIFEST whose fsync has failed")
	}
}

// A process can end between a rename and the sync of the directory. The next one then removes what the new file replaces.
func TestOpenSyncsARenameBeforeItReliesOnIt(t *testing.T) {
	t.Run("pointer", func(t *testing.T) {
		mem := vfs.NewCrashableMem()
		cfg := testConfig(mem)
		e := must1[*Engine](t)(Open(cfg))
		cfg.FS = endsAfterRename(mem)
		history(t, e, 1, 5)
		err := errors.Join(e.Checkpoint("copy"), e.createFrom("copy", instanceName(2)), e.Close())
		if err != nil || savePointer(cfg.FS, cfg.Dir, instanceName(2)) == nil {
			t.Fatalf("got %v, or a complete write", err)
		}
		if err := must1[*Engine](t)(Open(testConfig(mem))).Close(); err != nil {
			t.Fatal(err)
		}
		if got, err := loadPointer(mem.CrashClone(withUnsynced(0)), cfg.Dir); err != nil || got != instanceName(2) {
			t.Fatalf("got %q and %v, want the second instance", got, err)
		}
	})
	t.Run("snapshot", func(t *testing.T) {
		mem := vfs.NewCrashableMem()
		cfg := SnapshotsConfig{Dir: "snapshots", FS: mem}
		id, dir, err := must1[*Snapshots](t)(OpenSnapshots(cfg)).makeDir(1, 5)
		meta := standInMeta{Awaited: 9}
		meta.ID = id
		if err != nil || durable.WriteJSON(endsAfterRename(mem), mem.PathJoin(dir, snapshotMetaFile), meta) == nil {
			t.Fatalf("got %v, or a complete write", err)
		}
		must1[*Snapshots](t)(OpenSnapshots(cfg))
		if got, err := NewestSnapshot(mem.CrashClone(withUnsynced(0)), cfg.Dir); err != nil || got != 9 {
			t.Fatalf("got the snapshot %d and %v, want 9", got, err)
		}
	})
}

func endsAfterRename(fs vfs.FS) vfs.FS {
	hasEnded := false
	return faultfs.Hook(fs, func(op errorfs.Op) error {
		if hasEnded {
			return syscall.EIO
		}
		hasEnded = op.Kind == errorfs.OpRename
		return nil
	})
}
