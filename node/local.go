package node

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"mainstem/fsm"
	"mainstem/internal/metricset"
)

// sweepInterval is the time between two searches of the leader for expired streams.
const sweepInterval = 200 * time.Millisecond

// local implements cluster.Local.
type local struct{ *Node }

// HasReaders reports whether this node has live readers.
func (n local) HasReaders() bool { return n.Machine.HasWatchers() }

// UsedLevel returns the feature level of the database.
func (n local) UsedLevel() byte { return n.Machine.UsedLevel() }

// ReachesTier reports whether this node has found the object store at its last check.
func (n local) ReachesTier() bool { return n.Tier.ReachesStore() }

// Note returns the latest checksums of the database, which the other members compare with theirs.
func (n local) Note() json.RawMessage {
	if n.scrubber == nil {
		return nil
	}
	return n.scrubber.Checksums()
}

// Lead runs the tasks of the leader until ctx ends: it deletes expired streams, closes streams with
// expired writer leases, compacts state streams, archives old data, has the replicas compared, counts
// the runs that no server takes, and sends the wakes of subscriptions.
func (n local) Lead(ctx context.Context) {
	if _, err := n.clusterRef.wait(ctx); err != nil {
		return
	}
	var tasks sync.WaitGroup
	tasks.Go(func() { n.Machine.Sweep(ctx, sweepInterval, n.agreedNow, n.clusterRef.proposeAll) })
	tasks.Go(func() { n.Machine.CompactStreams(ctx, n.cfg.Compaction, n.agreedNow, n.clusterRef.propose) })
	tasks.Go(func() {
		fsm.Rescheduler{Machine: n.Machine, Compaction: n.cfg.Compaction, Now: n.agreedNow, Submit: n.clusterRef.proposeAll}.Run(ctx)
	})
	tasks.Go(func() { n.Tier.Lead(ctx) })
	// Leases need a monotonic clock, and cfg.Now can jump.
	tasks.Go(func() { n.Machine.ExpireLeases(ctx, time.Now, n.clusterRef.propose) })
	tasks.Go(func() { n.watchUntaken(ctx) })
	if n.scrubber != nil {
		tasks.Go(func() { n.scrubber.ProposeRanges(ctx, n.clusterRef.members, n.clusterRef.propose) })
	}
	if n.Webhooks != nil {
		tasks.Go(func() { n.Webhooks.Run(ctx) })
	}
	tasks.Wait()
}

func (n *Node) registerRetentionMetrics() {
	n.cfg.Metrics.MustRegister(metricset.Gauge("mainstem_retention_lag_seconds",
		"Longest time for which a stream has been waiting for retention to trim it, on the leader, and 0 on other nodes.",
		func() float64 { return n.Machine.TrimLag(n.agreedNow()).Seconds() }))
}
