package fsm_test

import (
	"math"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
)

// blockOf returns the command of a client that may have two blocks.
func blockOf(folder string, seconds uint64, client string) stream.BlockFolder {
	return stream.BlockFolder{Folder: stream.DigestOf(folder), Seconds: seconds, Client: stream.DigestOf(client), BlocksMax: 2}
}

// wantCode applies a command. The code 0 stands for its success.
func (n *node) wantCode(want stream.Code, c stream.Command) {
	n.t.Helper()
	var got stream.Code
	if rej := n.apply(c)[0].Rejection; rej != nil {
		got = rej.Code
	}
	if got != want {
		n.t.Fatalf("%+v at %d ms: got the code %d, want %d", c, n.now-epoch, got, want)
	}
}

func (n *node) wantNoBlocks(clients ...string) {
	n.t.Helper()
	keys, err := n.engine.BlockTotal()
	due, _ := n.engine.Due(storage.BlockIndex, storage.Due{}, math.MaxInt64, 10)
	for _, client := range clients {
		count, _ := n.engine.BlockCount(stream.DigestOf(client))
		keys += count
	}
	if keys > 0 || len(due) > 0 || err != nil {
		n.t.Fatalf("got the counts %d, the index %v and %v, want no block", keys, due, err)
	}
}

func TestABlockRefusesEachCreationInItsFolderUntilItsEnd(t *testing.T) {
	n := newNode(t)
	n.must(create("source", "a"))
	n.must(create("u/4/open", "a"))
	n.must(create("u/4/forked", "a"))
	n.must(forkOf("elsewhere", "u/4/forked", nil, 0))
	n.must(stream.Delete{Name: "u/4/forked"})
	n.must(stream.Erase{Name: "u/4/forked"})
	n.must(blockOf("u/4/", 60, "ann"))
	n.must(blockOf("e%2F", 60, "ann"))
	first := add("u/4/auto", "a")
	first.Create = &stream.Policy{}

	n.now += oneMinute - 1
	for _, c := range []stream.Command{
		create("u/4/a", ""), create("u/4/", ""), create("u/4/forked", ""), create("u/4/"+stream.Name(strings.Repeat("/", 900)), ""),
		forkOf("u/4/fork", "source", nil, 0), first, create("e%2Fa", ""), create("e%2Fa/b", ""),
	} {
		n.wantCode(stream.FolderBlocked, c)
	}
	for _, name := range []stream.Name{"u/4", "u/42/a", "x/u/4/a", "u/4%2Fa", "e/a", "u/4/open"} {
		n.wantCode(0, create(name, ""))
	}
	n.now++
	n.wantCode(0, first)
}

func TestABlockOnlyGrowsAndTheLongestOneIsNamed(t *testing.T) {
	n := newNode(t)
	for _, step := range []struct{ seconds, wantSeconds uint64 }{{60, 60}, {1, 60}, {90, 90}} {
		if got := n.must(blockOf("a/b/", step.seconds, "ann")).Session; got != uint64(epoch)+1000*step.wantSeconds {
			t.Fatalf("%+v: got the end %d", step, got)
		}
	}
	n.must(blockOf("a/", 10, "bob"))
	n.must(blockOf("a/b/c/", 10, "bob"))
	folder, end := n.apply(create("a/b/c/d", ""))[0].Rejection.BlockOf("a/b/c/d")
	if folder != "a/b/" || stream.TimeOf(end) != epoch+90_000 {
		t.Fatalf("got %s until %v", folder, end)
	}
}

func TestAClientAtItsLimitOfBlocksHindersNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		results := n.apply(blockOf("a/", 10, "greedy"), blockOf("b/", 60, "greedy"), blockOf("c/", 60, "greedy"))
		if results[1].Rejection != nil || results[2].Rejection == nil || results[2].Rejection.Code != stream.TooManyBlocks {
			t.Fatalf("got %+v", results)
		}
		n.wantCode(0, blockOf("b/", 90, "greedy"))
		n.wantCode(0, blockOf("c/", 60, "backend"))
		n.wantCode(0, blockOf("b/", 120, "backend"))
		n.wantCode(0, blockOf("d/", 60, "backend"))

		n.sweepAt(epoch + 10_000)
		n.wantCode(0, blockOf("e/", 60, "greedy"))
		n.sweepAt(epoch + 2*oneMinute - 1)
		n.wantCode(stream.FolderBlocked, create("b/x", ""))
		n.sweepAt(epoch + 2*oneMinute)
		n.wantNoBlocks("greedy", "backend")
	})
}

func TestBlocksSurviveARestartAndDoNotDependOnTheGroupsOfCommits(t *testing.T) {
	var entries []*raft.Log
	for i, c := range []stream.Command{
		blockOf("a/", 1, "ann"), create("a/x", ""), blockOf("a/", 60, "bob"), blockOf("b/", 60, "bob"), blockOf("c/", 60, "bob"),
		stream.UnblockFolder{Folder: stream.DigestOf("b/")}, create("b/x", ""), blockOf("c/", 60, "bob"),
		stream.UnblockFolder{Folder: stream.DigestOf("a/"), OnlyIfEnded: true}, create("a/x", ""),
	} {
		entries = append(entries, entry(uint64(i+1), epoch+stream.Time(600*i), c))
	}
	disk := vfs.NewMem()
	together, single := openNode(t, disk, fsm.Config{}), newNode(t)
	together.ApplyBatch(entries)
	for _, e := range entries {
		single.Apply(e)
	}
	if got, want := together.checksum(), single.checksum(); got != want {
		t.Fatalf("got %+v, want %+v", got, want)
	}
	if err := together.engine.Flush(); err != nil {
		t.Fatal(err)
	}
	restarted := openNode(t, copyOfDisk(t, disk), fsm.Config{})
	restarted.wantContents(map[stream.Name]string{"a/x": "gone", "b/x": ""})
	restarted.wantCode(stream.FolderBlocked, create("c/x", ""))
	restarted.wantCode(stream.TooManyBlocks, blockOf("d/", 60, "bob"))
}

func copyOfDisk(t *testing.T, disk vfs.FS) vfs.FS {
	t.Helper()
	copied := vfs.NewMem()
	if _, err := vfs.Clone(disk, copied, "copy", "copy"); err != nil {
		t.Fatal(err)
	}
	return copied
}

func TestABlockKeepsItsDurationWhenTheTimeOfTheLogIsRepaired(t *testing.T) {
	for name, c := range map[string]struct{ before, after stream.Time }{
		"the log was ahead": {epoch + 365*oneDay, epoch}, "the clock is behind": {epoch, epoch - oneDay},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.now = c.before
				n.must(blockOf("a/", 60, "ann"))
				n.now = c.after
				n.must(stream.RepairClock{})
				n.followRewinds()
				n.sweepAt(epoch + oneMinute - 1)
				n.wantCode(stream.FolderBlocked, create("a/x", ""))
				n.sweepAt(epoch + oneMinute)
				n.wantNoBlocks("ann")
			})
		})
	}
}
