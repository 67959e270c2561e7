package storage

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/stream"
)

func TestTheFilterOfNamesKeepsStoredNamesAndForgetsDeletedOnes(t *testing.T) {
	e := openTest(t, vfs.NewMem())
	name := func(folder string, i int) stream.Name { return stream.Name(fmt.Sprint(folder, "/", i)) }
	state := stream.AppendState(nil, &stream.State{Incarnation: 1})
	const old = 2*nameScanKeys + 1 // Each scan takes several commits.
	commit(t, e, 1, func(b *Batch) {
		for i := range old {
			b.PutStream(name("state", i), state)
			b.PutLink(name("link", i), 7, []byte{1}, true)
		}
		b.names = nil // as if they were stored before the start
	})
	unused := func(folder string, from, to int) (count int) {
		for i := from; i < to; i++ {
			if e.isUnusedName(name(folder, i)) {
				count++
			}
		}
		return count
	}
	const perCommit, commits = 500, 60 // enough for three new filters
	for c := range commits {
		commit(t, e, uint64(c+2), func(b *Batch) {
			for i := c * perCommit; i < (c+1)*perCommit; i++ {
				b.PutStream(name("new", i), state)
				b.DeleteStream(name("new", i-2*perCommit))
			}
		})
		if missed := unused("state", 0, old) + unused("link", 0, old) + unused("new", max(c-1, 0)*perCommit, (c+1)*perCommit); missed > 0 {
			t.Fatalf("after commit %d, the filter lacks %d stored names", c, missed)
		}
	}
	if never, deleted := unused("other", 0, 1000), unused("new", 0, 1000); never < 950 || deleted < 950 {
		t.Errorf("of 1,000 names, the filter rules out %d that never existed and %d deleted ones", never, deleted)
	}
}
