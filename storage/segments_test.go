package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"mainstem/internal/durable"
	"mainstem/internal/faultfs"
	"mainstem/storage/raftlog"
	"mainstem/stream"
	"mainstem/test/tiers"
)

const (
	entriesPerSegment = 3
	entrySlotBytes    = 2048
	bodyBytes         = 500
	scriptEnd         = 12
)

// slotLog is a RaftLog on any file system. Each entry has a fixed place.
type slotLog struct {
	fs     vfs.FS
	linked map[string]bool
}

func (l slotLog) Locate(entry *raft.Log) (raftlog.Place, error) {
	i := entry.Index - 1
	return raftlog.Place{Segment: raftlog.SegmentID{1, byte(i / entriesPerSegment)},
		Offset: uint32(100 + i%entriesPerSegment*entrySlotBytes)}, nil
}

// Link fails for a link of an earlier process, because a power cut in memory turns links into copies.
func (l slotLog) Link(id raftlog.SegmentID, path string) error {
	if l.linked[path] {
		return nil
	}
	err := l.fs.Link(l.path(id), path)
	l.linked[path] = err == nil
	return err
}

func (l slotLog) Uses(id raftlog.SegmentID) bool {
	_, err := l.fs.Stat(l.path(id))
	return err == nil
}

func (slotLog) path(id raftlog.SegmentID) string { return fmt.Sprintf("data/log/%d", id[1]) }

// keeper is a node that applies the script of apply.
type keeper struct {
	*Engine
	t         *testing.T
	fs        vfs.FS
	log       slotLog
	snapshots *Snapshots
	damage    []error
}

func openKeeper(t *testing.T, fs vfs.FS) *keeper {
	t.Helper()
	k := &keeper{t: t, fs: fs, log: slotLog{fs, map[string]bool{}}, snapshots: openTestSnapshots(t, fs, "data/snapshots")}
	cfg := testConfig(fs)
	cfg.RaftLog, cfg.Damaged = k.log, func(err error) { k.damage = append(k.damage, err) }
	k.check(durable.MakeDir(fs, "data/log"))
	k.Engine = must1[*Engine](t)(Open(cfg))
	return k
}

func (k *keeper) check(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// scriptData returns the incompressible data of an append.
func scriptData(index uint64, kind byte) []byte {
	b := make([]byte, bodyBytes)
	_, _ = rand.NewChaCha8([32]byte{byte(index), kind}).Read(b)
	return b
}

// The kinds of appends in the script. Entry n has a large append at position n of incarnation 1 or 2 in turn.
// Each third entry also has a small append in the same record, and each fourth one a large append that is rejected.
const large, small, rejected = 0, 1, 2

// scriptRemoves reports whether the script has removed the large append of entry n when it reaches an index.
func scriptRemoves(n, index uint64) bool {
	return n%2 == 0 && n <= 8 && index >= 8 || n <= 3 && n%2 == 1 && index >= 5 || n == 7 && index >= 10
}

// apply stores and commits the entries of the script up to last.
func (k *keeper) apply(last uint64) {
	k.t.Helper()
	for n := k.Globals().Applied + 1; n <= last; n++ {
		entry, appends := k.store(n)
		b, incarnation := k.NewBatch(), 1+n%2
		if n > 8 && incarnation == 1 {
			incarnation = 3
		}
		header := stream.AppendRecordHeader(nil, appends)
		if !b.PutReferences(entry, incarnation, n, header, appends) {
			for _, a := range appends {
				header = append(header, a.Data...)
			}
			b.PutRecord(incarnation, n, header)
		}
		switch n {
		case 5:
			k.check(b.FreeRecords(2, 0, 4))
		case 8: // with a record of the same batch
			k.check(b.DropIncarnation(1))
		case 10:
			b.ReplaceRecords(stream.Span{Incarnation: 2, From: 7, To: 8}, []uint64{7}, [][]byte{[]byte("archived")})
		}
		k.check(k.Commit(b, globalsAt(n)))
	}
}

// store writes an entry to the log, and returns its accepted appends.
func (k *keeper) store(n uint64) (entry *raft.Log, appends []stream.StoredAppend) {
	entry = &raft.Log{Index: n, Data: stream.NewEnvelope(nil)}
	for kind, isPresent := range []bool{large: true, small: n%3 == 0, rejected: n%4 == 0} {
		body := stream.Payload{Data: scriptData(n, byte(kind))}
		if kind != small {
			body = body.Pack(nil)
		}
		if isPresent {
			entry.Data = stream.AppendToEnvelope(entry.Data, stream.Append{Name: "s", Seq: fmt.Sprint(kind), Body: body})
		}
	}
	_, rest, err := stream.ParseHeader(entry.Data)
	for len(rest) > 0 && err == nil {
		var c stream.Command
		if c, rest, err = stream.NextCommand(rest); c.(stream.Append).Seq != fmt.Sprint(rejected) {
			appends = append(appends, stream.StoredAppend{Data: c.(stream.Append).Body.Data, Packed: c.(stream.Append).Body.Packed})
		}
	}
	place, _ := k.log.Locate(entry)
	f := must1[vfs.File](k.t)(k.fs.OpenReadWrite(k.log.path(place.Segment), vfs.WriteCategoryUnspecified))
	_, writeErr := f.WriteAt(bytes.Clone(entry.Data), int64(place.Offset))
	k.check(errors.Join(err, writeErr, f.Sync(), f.Close(), durable.SyncDir(k.fs, "data/log")))
	return entry, appends
}

// release deletes the segments of the log whose entries are all in the newest snapshot.
func (k *keeper) release() {
	for i := range must1[[]*raft.SnapshotMeta](k.t)(k.snapshots.List())[0].Index / entriesPerSegment {
		k.check(k.fs.RemoveAll(k.log.path(raftlog.SegmentID{1, byte(i)})))
	}
	k.check(durable.SyncDir(k.fs, "data/log"))
}

func (k *keeper) sweep() uint64 {
	k.t.Helper()
	return must1[uint64](k.t)(k.Reclaimer().Sweep(k.t.Context(), k.snapshots.OldestIndex()))
}

// settle applies entries, and does everything that removes their garbage.
func (k *keeper) settle(last uint64) {
	k.t.Helper()
	k.apply(last)
	take(k.t, k.snapshots, k.Engine)
	k.release()
	k.sweep()
}

// segments returns the content of all kept segments, also those of the snapshots.
func (k *keeper) segments() (content []byte) {
	for _, path := range pathsWith(files(k.t, k.fs, "data"), segmentSuffix) {
		content = append(content, must1[[]byte](k.t)(durable.ReadFile(k.fs, path, 1<<20))...)
	}
	return content
}

// wantNoGarbage fails if content has a part of an append that is not a live body at an index.
func wantNoGarbage(t *testing.T, content []byte, index uint64) {
	t.Helper()
	for n := uint64(1); n <= scriptEnd; n++ {
		for kind := range byte(3) {
			data := scriptData(n, kind)
			if (kind != large || n > index || scriptRemoves(n, index)) &&
				(bytes.Contains(content, data[:8]) || bytes.Contains(content, data[bodyBytes-8:])) {
				t.Fatalf("at index %d, append %d of entry %d remains", index, kind, n)
			}
		}
	}
}

// scriptSums returns the checksum at each index for a database that copies all appends.
func scriptSums(t *testing.T) (sums []Sum) {
	k := openKeeper(t, vfs.NewMem())
	defer k.Close()
	k.cfg.RaftLog = nil
	for n := range uint64(scriptEnd + 1) {
		k.apply(n)
		sums = append(sums, must1[Sum](t)(k.Checksum(t.Context())))
	}
	return sums
}

func (k *keeper) wantScript(sums []Sum) {
	k.t.Helper()
	k.check(k.Verify(k.t.Context(), unpaced))
	if got := must1[Sum](k.t)(k.Checksum(k.t.Context())); got != sums[got.Applied] {
		k.t.Fatalf("got %+v, want %+v", got, sums[got.Applied])
	}
}

// receive installs an archive on a new node.
func receive(t *testing.T, fs vfs.FS, index uint64, archive []byte) *keeper {
	t.Helper()
	k := openKeeper(t, fs)
	sink := createSink(t, k.snapshots, index)
	_, err := sink.Write(archive)
	k.check(errors.Join(err, sink.Close()))
	_, r := openReader(t, k.snapshots, sink.ID())
	k.check(errors.Join(k.Replace(r.Checkpoint()), r.Close()))
	return k
}

func (k *keeper) send(id string) (index uint64, archive []byte) {
	k.t.Helper()
	meta, r := openReader(k.t, k.snapshots, id)
	archive, err := io.ReadAll(r)
	if k.check(errors.Join(err, r.Close())); int64(len(archive)) != meta.Size {
		k.t.Fatalf("got %d bytes, want %d", len(archive), meta.Size)
	}
	return meta.Index, archive
}

// A power cut before each change of the disk leaves a complete database and a complete snapshot, and the
// node still removes all garbage afterwards.
func TestPowerCutsWhileSegmentsAreKeptClearedAndRemoved(t *testing.T) {
	tiers.Require(t, tiers.CI)
	sums, points := scriptSums(t), faultfs.NewCrashPoints()
	k := openKeeper(t, points.FS())
	defer k.Close()
	points.Record(func() {
		k.apply(2)
		k.check(k.Flush())
		k.settle(4)
		k.apply(8)
		k.sweep() // must not clear what the snapshot and the durable database need
		k.check(k.Flush())
		k.sweep()
		k.settle(9)
	})
	points.Each(t, func(t *testing.T, disk *vfs.MemFS) {
		k := openKeeper(t, disk)
		defer k.Close()
		k.sweep()
		k.wantScript(sums)
		for _, id := range listed(t, k.snapshots) {
			k.send(id) // verifies each body
		}
		k.settle(scriptEnd)
		k.wantScript(sums)
		wantNoGarbage(t, k.segments(), scriptEnd)
	})
}

func TestPowerCutsWhileSegmentsAreReceived(t *testing.T) {
	tiers.Require(t, tiers.CI)
	sums, points := scriptSums(t), faultfs.NewCrashPoints()
	source := openKeeper(t, vfs.NewMem())
	defer source.Close()
	source.apply(10)
	index, archive := source.send(take(t, source.snapshots, source.Engine))
	points.Record(func() {
		k := receive(t, points.FS(), index, archive)
		k.sweep()
		k.check(k.Close())
	})
	points.Each(t, func(t *testing.T, disk *vfs.MemFS) {
		k := openKeeper(t, disk)
		defer k.Close()
		k.wantScript(sums)
		for _, id := range listed(t, k.snapshots) {
			k.send(id)
		}
	})
}

func TestSentSnapshotHasOnlyLiveBodies(t *testing.T) {
	sums, source := scriptSums(t), openKeeper(t, vfs.NewMem())
	defer source.Close()
	source.apply(11)
	id := take(t, source.snapshots, source.Engine)
	source.apply(12) // The last segment grows after the snapshot.
	index, archive := source.send(id)
	k := receive(t, vfs.NewMem(), index, archive)
	defer k.Close()
	k.wantScript(sums)
	wantNoGarbage(t, k.segments(), 11)
	if !bytes.Contains(k.segments(), scriptData(11, large)) {
		t.Fatal("the receiver has no segment with the last body")
	}
}

func TestAViewKeepsOnlyTheBodiesThatItHas(t *testing.T) {
	sums := scriptSums(t)
	for first := range uint64(scriptEnd) {
		for _, second := range []uint64{first, min(first+3, scriptEnd)} {
			k := openKeeper(t, vfs.NewMem())
			views := map[*View]uint64{}
			for _, index := range []uint64{first, second} {
				k.apply(index)
				views[must1[*View](t)(k.View())] = index
			}
			k.settle(max(second, 9))
			k.settle(scriptEnd)
			for n := uint64(1); n <= scriptEnd; n++ {
				isIn := func(index uint64) bool { return n <= index && !scriptRemoves(n, index) }
				want := isIn(first) || isIn(second) || isIn(scriptEnd)
				if got := bytes.Contains(k.segments(), scriptData(n, large)); got != want && (want || n > second) {
					t.Fatalf("with views at %d and %d, the body of entry %d is kept: %t, want %t", first, second, n, got, want)
				}
			}
			for v, index := range views {
				if got := must1[Sum](t)(v.Sum(t.Context(), "", 1<<20, unpaced)); got.Hash != sums[index].Hash {
					t.Fatalf("the view at %d has changed", index)
				}
				k.check(v.Close())
			}
			k.sweep()
			k.wantScript(sums)
			wantNoGarbage(t, k.segments(), scriptEnd)
			k.check(k.Close())
		}
	}
}

func TestRemovedBodyStaysWhileSomethingNeedsIt(t *testing.T) {
	for name, hold := range map[string]func(k *keeper, meanwhile func()){
		"view": func(k *keeper, meanwhile func()) {
			v := must1[*View](k.t)(k.View())
			meanwhile()
			_, err := v.Sum(k.t.Context(), "", 1<<20, unpaced)
			k.check(errors.Join(err, v.Close()))
		},
		"read": func(k *keeper, meanwhile func()) {
			k.check(k.Records(1, 0, func(start uint64, _ []byte) bool {
				if start == 2 {
					meanwhile()
				}
				return true
			}))
		},
		"read of the tier": func(k *keeper, meanwhile func()) {
			k.check(k.Tier().Records(stream.Span{Incarnation: 1, To: 9}, func(r stream.Record) bool {
				if r.Start == 2 {
					meanwhile()
				}
				return true
			}))
		},
		"snapshot that is sent": func(k *keeper, meanwhile func()) {
			_, r := openReader(k.t, k.snapshots, listed(k.t, k.snapshots)[0])
			meanwhile()
			_, err := io.Copy(io.Discard, r)
			k.check(errors.Join(err, r.Close()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := openKeeper(t, vfs.NewMem())
			defer k.Close()
			k.settle(6)
			hold(k, func() {
				if k.settle(scriptEnd); k.sweep() != 6 {
					t.Fatalf("got a sweep to %d, want 6", k.sweep())
				}
			})
			if got := k.sweep(); got != scriptEnd {
				t.Fatalf("got a sweep to %d, want %d", got, scriptEnd)
			}
			wantNoGarbage(t, k.segments(), scriptEnd)
			if got := pathsWith(files(t, k.fs, "data/database"), segmentSuffix); len(got) != 3 {
				t.Fatalf("got %v, want the three segments with live bodies", got)
			}
		})
	}
}

func TestSweepChangesOnlyWhatItMust(t *testing.T) {
	var changed []string
	k := openKeeper(t, faultfs.Hook(vfs.NewMem(), func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWriteAt && strings.HasSuffix(op.Path, segmentSuffix) {
			changed = append(changed, op.Path)
		}
		return nil
	}))
	defer k.Close()
	k.apply(9)
	take(t, k.snapshots, k.Engine)
	if k.sweep(); changed != nil {
		t.Fatalf("changed %v, which the log uses", changed)
	}
	k.settle(9)
	changed = nil
	if k.settle(10); len(changed) != 1 {
		t.Fatalf("got the writes %v, want one for the removed body", changed)
	}
}

func TestFailedSweepIsRepeated(t *testing.T) {
	var failure error
	k := openKeeper(t, faultfs.Hook(vfs.NewMem(), func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWriteAt {
			return failure
		}
		return nil
	}))
	defer k.Close()
	k.apply(scriptEnd)
	take(t, k.snapshots, k.Engine)
	k.release()
	failure = errDisk
	if got, err := k.Reclaimer().Sweep(t.Context(), scriptEnd); got != 0 || !errors.Is(err, errDisk) {
		t.Fatalf("got %d, %v", got, err)
	}
	failure = nil
	k.sweep()
	wantNoGarbage(t, k.segments(), scriptEnd)
}

func TestAppendsAreCopiedWithoutLinks(t *testing.T) {
	k := openKeeper(t, faultfs.Hook(vfs.NewMem(), func(op errorfs.Op) error {
		if op.Kind == errorfs.OpLink {
			return errors.ErrUnsupported
		}
		return nil
	}))
	defer k.Close()
	k.settle(scriptEnd)
	if k.wantScript(scriptSums(t)); k.segments() != nil {
		t.Fatal("a segment was kept")
	}
}

// A file system without hard links can have segments from a snapshot, or from a copy of the directory. No sweep
// reaches their copies in a snapshot.
func TestSnapshotWithoutLinksHasOnlyLiveBodies(t *testing.T) {
	var linkErr error
	k := openKeeper(t, faultfs.Hook(vfs.NewMem(), func(op errorfs.Op) error {
		if op.Kind == errorfs.OpLink {
			return linkErr
		}
		return nil
	}))
	defer k.Close()
	k.apply(scriptEnd)
	linkErr = errors.ErrUnsupported
	k.settle(scriptEnd)
	wantNoGarbage(t, k.segments(), scriptEnd)
	index, archive := k.send(listed(t, k.snapshots)[0])
	other := receive(t, vfs.NewMem(), index, archive)
	defer other.Close()
	other.wantScript(scriptSums(t))
}

func TestDamagedBodyIsReportedAndNeverReturned(t *testing.T) {
	for name, damage := range map[string]func(k *keeper, path string){
		"changed byte": func(k *keeper, path string) {
			at := bytes.Index(must1[[]byte](k.t)(durable.ReadFile(k.fs, path, 1<<20)), scriptData(2, large))
			f := must1[vfs.File](k.t)(k.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified))
			_, err := f.WriteAt([]byte{^scriptData(2, large)[0]}, int64(at))
			k.check(errors.Join(err, f.Close()))
		},
		"truncated file": func(k *keeper, path string) { k.check(durable.WriteFile(k.fs, path, []byte("short"))) },
		"missing file":   func(k *keeper, path string) { k.check(k.fs.Remove(path)) },
	} {
		t.Run(name, func(t *testing.T) {
			k := openKeeper(t, vfs.NewMem())
			defer k.Close()
			k.settle(3)
			for _, path := range pathsWith(files(t, k.fs, "data"), segmentSuffix) {
				if bytes.Contains(must1[[]byte](t)(durable.ReadFile(k.fs, path, 1<<20)), scriptData(2, large)) {
					damage(k, path)
				}
			}
			k.check(k.ReadHeaders(func(h Headers) error { return h.Each(1, 0, func(*stream.Record) bool { return true }) }))
			readErr := k.Records(1, 0, func(uint64, []byte) bool { t.Error("got a record"); return false })
			_, r := openReader(t, k.snapshots, listed(t, k.snapshots)[0])
			_, sendErr := io.Copy(io.Discard, r)
			errs := []error{readErr, k.Verify(t.Context(), unpaced), errors.Join(sendErr, r.Close())}
			if len(k.damage) != 1 || slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, ErrCorrupt) }) {
				t.Fatalf("got %v and the reports %v", errs, k.damage)
			}
		})
	}
}
