package node

import (
	"context"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/cluster/vitals"
	"mainstem/storage"
	"mainstem/storage/scrub"
	"mainstem/stream"
)

func TestBacklogsFindWorkThatWaits(t *testing.T) {
	const timeout = 50 * time.Millisecond
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	data, err := OpenStorage(Config{ID: "a", Scrub: &scrub.Config{Interval: timeout, Poll: timeout}, Cluster: cluster.Config{Config: consensus.Config{
		HeartbeatTimeout: timeout, ElectionTimeout: timeout, LeaderLeaseTimeout: timeout}}})
	must(err)
	defer data.Close()
	var isUnreadable atomic.Bool
	data.files = []scrub.Store{{Name: "snapshots", Verify: func(context.Context, storage.Pace) error {
		if isUnreadable.Load() {
			return os.ErrPermission
		}
		return nil
	}}}
	n, err := Open(data)
	must(err)
	defer n.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	await := func(backlog func(context.Context) (vitals.Backlog, error), hasWork bool, detail string) {
		t.Helper()
		must(waitUntil(ctx, func() (bool, error) {
			b, err := backlog(ctx)
			return b.Age > 0 == hasWork && strings.Contains(b.Detail, detail), err
		}))
	}
	must(waitUntil(ctx, func() (bool, error) { return n.Cluster.Ready() == nil, nil }))

	lifetime, err := stream.ParseLifetime(new("3600"), nil)
	must(err)
	must(n.apply(ctx, stream.Create{Name: "s", ContentType: "text/plain", Policy: stream.Policy{Lifetime: lifetime}}))
	await(n.indexBacklog(storage.ExpiryIndex), false, "")
	later := &Node{Storage: &Storage{Engine: n.Engine, clusterRef: newClusterRef(),
		cfg: Config{Environment: Environment{Now: func() time.Time { return time.Now().Add(2 * time.Hour) }}}}}
	await(later.indexBacklog(storage.ExpiryIndex), true, "")

	view, err := n.View() // It keeps the erased data on the disk.
	must(err)
	must(n.apply(ctx, stream.Delete{Name: "s"}))
	must(n.apply(ctx, stream.Purge{}))
	await(n.eraseBacklog, true, "waits for a")
	await(n.reclaimBacklog, true, "")
	must(view.Close())
	await(n.eraseBacklog, false, "")
	await(n.reclaimBacklog, false, "")

	must(n.Tier.Submit(ctx, stream.HoldObjects{ID: "h1"}))
	await(n.holdBacklog, true, "h1")
	must(n.Tier.Submit(ctx, stream.SealHold{ID: "h1"}))
	await(n.holdBacklog, false, "")
	await(n.upgradeBacklog, false, "")

	await(n.scrubBacklog, false, "")
	isUnreadable.Store(true)
	await(n.scrubBacklog, true, "fails for the snapshots")
	isUnreadable.Store(false)
	await(n.scrubBacklog, false, "")

	await(n.leaseBacklog, false, "")
	must(n.apply(ctx, stream.Create{Name: "leased", ContentType: "text/plain", Lease: &stream.LeaseRequest{Seconds: 300}}))
	must(waitUntil(ctx, func() (bool, error) {
		b, err := n.leaseBacklog(ctx)
		return b.Age > 0 && b.Progress > 0, err
	}))
}

func TestAnUpgradeWaitsForTheMembersThatCount(t *testing.T) {
	got := oldMembers([]cluster.Member{
		{NodeID: "new", Level: 8, Reachable: true}, {NodeID: "old", Level: 7, Reachable: true}, {NodeID: "away", Level: 7},
		{NodeID: "unknown"}, {NodeID: "absent replica", Level: 7, ReadReplica: true},
	})
	if strings.Join(got, ",") != "old,away" {
		t.Fatalf("got %q", got)
	}
}

func TestNoUpgradeIsDueAboveAHeldLevel(t *testing.T) {
	got := oldMembers([]cluster.Member{
		{NodeID: "new", Level: 10}, {NodeID: "held", Level: 9, HoldsLevel: true}, {NodeID: "previous", Level: 9}, {NodeID: "older", Level: 8},
	})
	if strings.Join(got, ",") != "older" {
		t.Fatalf("got %q", got)
	}
}
