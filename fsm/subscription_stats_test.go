package fsm_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/stream/subs"
)

func TestStatsKeepTheOldestGroupsWhileNewerOnesLag(t *testing.T) {
	n := newNode(t)
	commands := []stream.Command{subscriptionTo(0, "wakes-only")}
	var got, want []subs.ID
	for i := range 520 {
		id := subs.ID(fmt.Sprint("g", i))
		want = append(want, id)
		commands = append(commands, subs.Wrap(subs.Create{ID: id,
			Config: subs.Config{Kind: subs.FetchOnly, Pattern: string(id), LeaseTTL: time.Second}}))
	}
	n.apply(append(commands, create("g519", "x"))...)
	stats := n.SubscriptionStats()
	for _, s := range stats.Groups {
		got = append(got, s.ID)
	}
	if len(stats.Lagging) != 1 || !slices.Equal(got, want[:500]) {
		t.Fatalf("got %d lagging subscriptions and the groups %v, want 1 and the first 500", len(stats.Lagging), got)
	}
}
