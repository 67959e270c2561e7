package consensus_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
)

// uniqueLog fails the test if it gets the same commands twice. Sessions would hide this from the machine.
type uniqueLog struct {
	raft.LogStore
	t    *testing.T
	seen map[string]uint64 // the index by the data; Raft stores entries on one goroutine
}

func (l uniqueLog) StoreLogs(entries []*raft.Log) error {
	for _, entry := range entries {
		if entry.Type != raft.LogCommand {
			continue
		}
		if first, ok := l.seen[string(entry.Data)]; ok && first != entry.Index {
			l.t.Errorf("entry %d repeats entry %d", entry.Index, first)
		}
		l.seen[string(entry.Data)] = entry.Index
	}
	return l.LogStore.StoreLogs(entries)
}

// The watchdog fires after 20 ms: never, at about the time of the result, or before it. With three nodes and the slowest
// disks, Raft has not taken the second entry in flight yet.
func TestEachEntryIsWrittenOnceWhenTheWatchdogFires(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, took := range []time.Duration{0, 10 * time.Millisecond, 20 * time.Millisecond, 70 * time.Millisecond} {
			t.Run(fmt.Sprint(nodes, " nodes with disks of ", took), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { writeOnSlowDisks(t, nodes, took) })
			})
		}
	}
}

func writeOnSlowDisks(t *testing.T, nodes int, took time.Duration) {
	o := options()
	o.Stores = func(string) cluster.Stores {
		s := clustertest.NewStores()
		s.Log = slowLog{uniqueLog{s.Log, t, map[string]uint64{}}, &block{}, took}
		return s
	}
	leader := clustertest.Of(t, nodes, o).WaitLeader()
	submit(t, leader, "before")
	want := logOf(leader)
	var writers sync.WaitGroup
	for i := range 20 {
		data := fmt.Sprintf("%02d", i)
		want = append(want, data)
		writers.Go(func() {
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
			if _, err := leader.Submit(context.Background(), command(data)); err != nil {
				t.Errorf("command %s: %v", data, err)
			}
		})
	}
	writers.Wait()
	if got := logOf(leader); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("got %q, want %q in any order", got, want)
	}
	time.Sleep(answerTime)
	if leader.Group().Status().HasPending {
		t.Error("a finished entry still counts as pending")
	}
}
