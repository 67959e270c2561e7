package consensus_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
)

// The watchdog fires after 20 ms: never, at about the time of the result, and while Raft has not taken the entry yet.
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
		s.Log = slowLog{s.Log, &block{}, took}
		return s
	}
	leader := clustertest.Of(t, nodes, o).WaitLeader()
	submit(t, leader, "before")
	want, before := logOf(leader), leader.Group().Status().LastIndex
	const commands = 20
	var writers sync.WaitGroup
	for i := range commands {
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
	if entries := leader.Group().Status().LastIndex - before; entries > commands {
		t.Errorf("%d commands have %d entries", commands, entries)
	}
	time.Sleep(answerTime)
	if leader.Group().Status().CommitsNothing {
		t.Error("a finished entry still counts as pending")
	}
}
