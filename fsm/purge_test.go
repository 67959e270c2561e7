package fsm_test

import (
	"bytes"
	"crypto/sha512"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// holds reports whether any file below dir contains data.
func holds(t *testing.T, fs vfs.FS, dir string, data []byte) bool {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		info, err := fs.Stat(path)
		if oserror.IsNotExist(err) {
			continue // deleted since the call of List
		}
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			if holds(t, fs, path, data) {
				return true
			}
			continue
		}
		f, err := fs.Open(path)
		if oserror.IsNotExist(err) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(f)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(content, data) {
			return true
		}
	}
	return false
}

// reclaim runs a round like a node.
func (n *node) reclaim() {
	n.t.Helper()
	round, err := n.engine.Reclaimer().Begin(false)
	for done := false; !done && err == nil; {
		done, err = round.Step(n.t.Context(), 1<<40, false)
	}
	if err == nil {
		err = round.Finish(0)
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) hasErase() bool { return n.engine.Reclaimer().Backlog().HasErase }

func TestARoundAndASnapshotRemoveErasedDataFromDisk(t *testing.T) {
	fs := vfs.NewMem()
	n := openNode(t, fs, fsm.Config{})
	sum := sha512.Sum512([]byte("data that does not compress"))
	secret := string(sum[:])
	n.must(create("src", secret))
	n.must(create("other", "stays"))
	n.must(forkOf("f", "src", nil, 0))
	n.must(add("f", "own"))
	snapshots := openSnapshots(t, fs, "snapshots")
	persist(t, n, snapshots, n.index, 1)
	if !holds(t, fs, "copy", []byte(secret)) || !holds(t, fs, "snapshots", []byte(secret)) {
		t.Fatal("the test does not find existing data")
	}
	n.must(stream.Delete{Name: "src"})
	n.must(stream.Erase{Name: "src"})
	if !n.hasErase() {
		t.Fatal("the erase requests no round")
	}
	n.reclaim()
	persist(t, n, snapshots, n.index, 1)
	waitUntilRemoved(t, fs, secret)
	if text, _ := n.read("f", stream.From{}, 100); text != "own" {
		t.Fatalf("the fork has %q", text)
	}
}

func waitUntilRemoved(t *testing.T, fs vfs.FS, secret string) {
	t.Helper()
	for _, dir := range []string{"copy", "snapshots"} {
		// Pebble deletes unused tables in the background.
		for deadline := time.Now().Add(10 * time.Second); holds(t, fs, dir, []byte(secret)); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%s still contains the erased data", dir)
			}
		}
	}
}

// eraseDuringBackup erases a secret while a view is open, and takes a snapshot, which still has the secret.
// The marker of the erase is deleted with the last fork.
func eraseDuringBackup(t *testing.T, fs vfs.FS, keepsMarker bool) (n *node, secret string, snapshots *storage.Snapshots) {
	n, snapshots = openNode(t, fs, fsm.Config{}), openSnapshots(t, fs, "snapshots")
	noise := make([]byte, 300<<10)
	rand.NewChaCha8([32]byte{}).Read(noise)
	secret = string(noise[:64])
	n.must(create("before", string(noise[64:150<<10])))
	n.must(create("src", secret))
	n.must(create("after", string(noise[150<<10:])))
	n.must(forkOf("f", "src", nil, 0))
	view, err := n.engine.View()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { view.Close() })
	n.must(stream.Delete{Name: "src"})
	if n.must(stream.Erase{Name: "src"}); !keepsMarker {
		n.must(stream.Delete{Name: "f"})
	}
	if persist(t, n, snapshots, n.index, 1); !holds(t, fs, "snapshots", []byte(secret)) {
		t.Fatal("the snapshot does not have the data")
	}
	return n, secret, snapshots
}

func TestAPendingEraseContinues(t *testing.T) {
	for _, event := range []string{"power failure", "upgrade", "installed snapshot"} {
		t.Run(event, func(t *testing.T) {
			disk := vfs.NewCrashableMem()
			first, secret, snapshots := eraseDuringBackup(t, disk, event == "upgrade")
			fs := disk.CrashClone(vfs.CrashCloneCfg{})
			switch event {
			case "upgrade": // Earlier versions do not write this file.
				if err := fs.Remove("copy/db-000001/PURGE"); err != nil {
					t.Fatal(err)
				}
			case "installed snapshot":
				fs = vfs.NewMem()
			}
			// A compaction can remove the data as soon as the database is open, so the search comes first.
			hasData := event != "installed snapshot" && holds(t, fs, "copy", []byte(secret))
			n := openNode(t, fs, fsm.Config{})
			own := openSnapshots(t, fs, "snapshots")
			if event == "installed snapshot" {
				install(t, n, snapshots, own)
				hasData = holds(t, fs, "snapshots", []byte(secret))
			}
			if !n.hasErase() || !hasData {
				t.Fatalf("got a pending erase: %v, and the data on the disk: %v; want both", n.hasErase(), hasData)
			}
			n.reclaim()
			persist(t, n, own, first.index, 1)
			waitUntilRemoved(t, fs, secret)
			if got, want := n.checksum(), first.checksum(); got != want || n.hasErase() {
				t.Fatalf("got %+v, want %+v and no pending erase", got, want)
			}
		})
	}
}

// install sends the newest snapshot of one store to another one, and restores it there.
func install(t *testing.T, n *node, from, to *storage.Snapshots) {
	t.Helper()
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	list, err := from.List()
	check(err)
	meta, archive, err := from.Open(list[0].ID)
	check(err)
	sink, err := to.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, 0, nil)
	check(err)
	_, err = io.Copy(sink, archive)
	check(errors.Join(err, archive.Close(), sink.Close()))
	_, received, err := to.Open(sink.ID())
	check(err)
	check(n.Restore(received))
}

// openLargeNode is openNode with the default sizes of memtables and cache, which then hold all data.
func openLargeNode(t *testing.T, db storage.Config, cfg fsm.Config) *node {
	db.Dir = "copy"
	engine, err := storage.Open(db)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { engine.Close() })
	m, err := fsm.New(engine, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &node{t: t, engine: engine, Machine: m, now: epoch}
}

// erasable creates deleted streams with one fork each, and returns their erases.
func (n *node) erasable(count int) (erases []stream.Command) {
	for i := range count {
		name := stream.Name(fmt.Sprint("s", i))
		n.apply(create(name, "x"), forkOf(name+"-fork", name, nil, 0), stream.Delete{Name: name})
		erases = append(erases, stream.Erase{Name: name})
	}
	return erases
}

func TestTheMemoryOfAnEraseDoesNotDependOnEarlierErases(t *testing.T) {
	tiers.Require(t, tiers.CI)
	allocated := func(count int) uint64 {
		n := openLargeNode(t, storage.Config{FS: vfs.NewMem()}, fsm.Config{})
		erases := n.erasable(count)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		n.apply(erases...)
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if small, large := allocated(300), allocated(3000); large > 20*small {
		t.Fatalf("got %d bytes for 300 erases and %d for 3000", small, large)
	}
}

func TestAnEraseDoesNotWakeOtherReaders(t *testing.T) {
	n := newNode(t)
	n.must(create("other", "x"))
	erases := n.erasable(1)
	read, stop := n.Watch("other")
	defer stop()
	_, changed, _ := read(stream.From{}, 100)
	n.apply(erases...)
	select {
	case <-changed:
		t.Fatal("the reader of another stream was woken")
	default:
	}
}

func TestErasesShareCompactions(t *testing.T) {
	tiers.Require(t, tiers.CI)
	var jobs atomic.Int64
	fs := vfs.NewMem()
	n := openLargeNode(t, storage.Config{FS: fs, CountJob: func(n int) { jobs.Add(int64(max(n, 0))) }},
		fsm.Config{})
	snapshots := openSnapshots(t, fs, "snapshots")
	erases := n.erasable(5000)
	persist(t, n, snapshots, n.index, 1)
	n.apply(erases...)
	want := n.checksum()
	jobs.Store(0)
	n.reclaim()
	if got := n.checksum(); got != want || jobs.Load() > 30 || n.hasErase() {
		t.Fatalf("got %+v and %d flushes and compactions; want %+v and at most 30", got, jobs.Load(), want)
	}
	if n.apply(erases...); n.hasErase() {
		t.Fatal("repeated erases have requested a round")
	}
}

func TestARoundChangesNoVisibleKey(t *testing.T) {
	n := newNode(t)
	commands, times := script(t, 21, 40)
	for i, batch := range commands {
		n.now = times[i]
		if n.apply(batch...); i%8 != 7 {
			continue
		}
		want := n.checksum()
		if n.reclaim(); n.checksum() != want {
			t.Fatalf("got %+v, want %+v", n.checksum(), want)
		}
	}
}

func TestStateKeepsTheLastPurges(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n := openNode(t, vfs.NewMem(), fsm.Config{})
	for range stream.PurgesMax + 2 {
		n.must(stream.Purge{})
	}
	purges, err := n.engine.Tier().Purges()
	if err != nil || len(purges) != stream.PurgesMax {
		t.Fatalf("%d purges, %v", len(purges), err)
	}
	if last := purges[len(purges)-1]; last.ID != n.index || last.TierIndex == 0 {
		t.Errorf("without a tier, the purge of entry %d is %+v", n.index, last)
	}
}

func TestAPurgeThatOutlivesTheTierStaysCompleteInTheNextOne(t *testing.T) {
	n := newNode(t)
	claim := stream.TierCommand{Operation: stream.ClaimStore{Owner: "c", Token: "t"}}
	n.must(claim)
	n.must(stream.Purge{})
	for _, operation := range []stream.TierOperation{
		stream.SetTierMode{Mode: stream.TierOff}, stream.DropClaim{Token: "t"}, stream.SetTierMode{Mode: stream.TierOn},
	} {
		n.must(stream.TierCommand{Operation: operation})
	}
	n.mustAt(stream.FeatureLevel, claim)
	state, _ := n.engine.Tier().State()
	if purges, err := n.engine.Tier().Purges(); err != nil || state.Owner == "" || purges[0].TierIndex == 0 {
		t.Fatalf("got %+v and %+v, %v", state, purges, err)
	}
}
