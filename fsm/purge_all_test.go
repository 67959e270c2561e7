package fsm_test

import (
	"context"
	"crypto/sha512"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
)

// A view makes Pebble keep data together with its tombstone, also in the last level.
func TestPurgeAllRemovesDataThatWasDeletedBefore(t *testing.T) {
	for _, appends := range []int{1, 100} { // single tombstones, and one for the range
		for _, withView := range []bool{false, true} {
			t.Run(fmt.Sprint(appends, withView), func(t *testing.T) { testPurgeAll(t, appends, withView) })
		}
	}
}

func testPurgeAll(t *testing.T, appends int, withView bool) {
	fs, ctx := vfs.NewMem(), t.Context()
	n := openNode(t, fs, fsm.Config{})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	compact := func() {
		_, err := n.engine.CompactRecords(ctx, func(uint64) bool { return true })
		check(err)
	}
	sum := sha512.Sum512([]byte("data that does not compress"))
	n.must(create("kept", "stays"))
	for i := range 2000 { // Pebble itself rewrites a table that consists mostly of tombstones.
		other := sha512.Sum512(fmt.Append(nil, i))
		n.must(add("kept", string(other[:])))
	}
	n.must(create("gone", string(sum[:])))
	for range appends - 1 {
		n.must(add("gone", "x"))
	}
	compact()
	var view *storage.View
	if withView {
		var err error
		view, err = n.engine.View()
		check(err)
	}
	n.must(stream.Delete{Name: "gone"})
	if withView {
		compact()
		cancelled, cancel := context.WithCancel(ctx)
		cancel()
		if _, err := n.engine.PurgeAll(cancelled); err == nil {
			t.Error("the purge does not wait for the view")
		}
		check(view.Close())
	}
	before, err := n.engine.Checksum(ctx)
	if check(err); !holds(t, fs, "copy", sum[:]) {
		t.Fatal("the test does not find the deleted data")
	}
	complete, err := n.engine.PurgeAll(ctx)
	check(err)
	after, err := n.engine.Checksum(ctx)
	if check(err); holds(t, fs, "copy", sum[:]) || after != before {
		t.Errorf("the data remains, or the checksum has changed from %v to %v", before, after)
	}
	if check(complete(7)); n.engine.Purged() != 7 {
		t.Errorf("the last purge is %d", n.engine.Purged())
	}
}

func TestStateKeepsTheLastPurges(t *testing.T) {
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
