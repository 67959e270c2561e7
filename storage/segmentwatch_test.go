package storage

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

// firstSegment returns the path of the oldest kept segment below a directory.
func (k *keeper) firstSegment(dir string) string {
	return slices.Min(pathsWith(files(k.t, k.fs, dir), segmentSuffix))
}

func TestLostSegmentIsNoticedAndFailsTheSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		replacement       func(original []byte) []byte // nil removes the file
		isGone, isDamaged bool
	}{
		"missing":              {isGone: true},
		"replaced by an older": {replacement: func(b []byte) []byte { return b[:entrySlotBytes] }, isDamaged: true},
		"replaced by a copy":   {replacement: bytes.Clone},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir()) // Files in memory have no inodes.
			k := openKeeper(t, vfs.Default)
			defer k.Close()
			k.settle(4)
			good, path := listed(t, k.snapshots), k.firstSegment("data/database")
			original := must1[[]byte](t)(durable.ReadFile(k.fs, path, 1<<20))
			k.check(errors.Join(k.CheckSegments(), k.fs.Remove(path)))
			if c.replacement != nil {
				k.check(durable.WriteFile(k.fs, path, c.replacement(original)))
			}
			if err := k.CheckSegments(); errors.Is(err, durable.ErrGone) != c.isGone || (len(k.damage) > 0) != c.isDamaged {
				t.Fatalf("got %v and the reports %v", err, k.damage)
			}
			k.damage = nil
			sink := createSink(t, k.snapshots, 4)
			err, isLost := sink.Adopt(k.Checkpoint), c.isGone || c.isDamaged
			if k.check(sink.Cancel()); errors.Is(err, ErrCorrupt) != isLost || (len(k.damage) > 0) != isLost {
				t.Fatalf("got %v and the reports %v for a snapshot", err, k.damage)
			}
			k.send(good[0])
		})
	}
}

func TestSegmentWithoutLiveBodiesIsNoLoss(t *testing.T) {
	k := openKeeper(t, vfs.NewMem())
	defer k.Close()
	k.apply(8)
	k.check(errors.Join(k.fs.Remove(k.firstSegment("data/database")), k.CheckSegments()))
	k.settle(scriptEnd)
	if k.check(k.CheckSegments()); k.damage != nil {
		t.Fatalf("got the reports %v", k.damage)
	}
}

func TestIncompleteSnapshotIsNeitherSentNorAccepted(t *testing.T) {
	for _, suffix := range []string{segmentSuffix, tableSuffix} {
		t.Run(suffix, func(t *testing.T) {
			k := openKeeper(t, vfs.NewMem())
			defer k.Close()
			k.apply(4)
			var reports []error
			k.snapshots.cfg.Damaged = func(err error) { reports = append(reports, err) }
			sink := createSink(t, k.snapshots, 4)
			k.check(sink.Adopt(func(dir string) error { // as version 0.2.0 creates it
				return errors.Join(k.Checkpoint(dir), k.fs.Remove(slices.Min(pathsWith(files(t, k.fs, dir), suffix))))
			}))
			k.check(sink.Close())
			_, r, sendErr := k.snapshots.Open(sink.ID())
			if sendErr == nil {
				_, sendErr = io.Copy(io.Discard, r)
				k.check(r.Close())
			}
			if len(reports) != 1 {
				t.Fatalf("got the reports %v, want one", reports)
			}

			unchecked := &archiver{fs: k.fs, dir: k.snapshots.databaseDir(sink.ID()), files: k.snapshots.complete[0].files}
			if suffix == segmentSuffix {
				must1[int64](t)(unchecked.addSegments())
			} else {
				unchecked.files = slices.DeleteFunc(slices.Clone(unchecked.files), func(f archiveFile) bool { return isSegmentName(f.name) })
			}
			there := openTestSnapshots(t, k.fs, "other")
			received := createSink(t, there, 4)
			_, err := io.Copy(received, unchecked)
			k.check(errors.Join(err, unchecked.Close()))

			errs := []error{sendErr, received.Close(), k.snapshots.CheckNewest(), k.snapshots.Verify(t.Context(), unpaced)}
			if slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, ErrCorrupt) }) {
				t.Fatalf("got %v", errs)
			}
			if kept := must1[[]string](t)(k.fs.List("other")); len(kept) > 0 {
				t.Fatalf("the receiver has kept %v", kept)
			}
		})
	}
}
