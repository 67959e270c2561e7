package cluster

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/internal/tasks"
)

const (
	// splitProbeInterval is shorter than an election, so that old nodes are usually found before they accept writes.
	splitProbeInterval = 250 * time.Millisecond
	// splitQuietTime is how long no other cluster must have answered before the node serves clients. It also applies
	// at startup, because the nodes of a deployment do not open their ports at the same instant.
	splitQuietTime = 3 * time.Second
	// supersededExitTime is how long a node from before a recovery gets to stop by itself; see exclusion.
	supersededExitTime = 6 * time.Second
)

const splitFix = `see "Old nodes are still running" in docs/guides/backup.md`

// Errors of Node.CheckSplit. Clients without credentials can read them, so they name no address.
var (
	ErrSplitUnknown = &CheckError{"STARTING", "this node was restored or recovered, and is checking its join addresses for another cluster"}
	ErrSplit        = &CheckError{"NOT_READY", "this node was restored or recovered, and serves no clients while another cluster " +
		"answers at its join addresses; to keep this node's data, stop the other nodes and restart them with empty data " +
		"directories; to keep theirs, do that with this node; either choice loses the writes that only the emptied nodes have; " +
		"to run both clusters, correct --join"}
)

// splitGuard keeps the first node of a restored or recovered cluster out of service while its join addresses answer for
// another cluster. Such nodes usually share a load balancer, which would split the appends between the two clusters.
//
// Only the node's own join addresses count, and the second voter disarms the guard for good. A stray node therefore
// cannot take an established cluster out of service.
type splitGuard struct {
	armed atomic.Bool

	// arm sets these fields.
	clusterID string
	log       *slog.Logger

	mu        sync.Mutex // guards the fields below
	refusal   error
	until     time.Time // end of the refusal
	firstSeen time.Time // start of the current series of answers from another cluster
	lastSeen  time.Time
}

// CheckSplit returns ErrSplit or ErrSplitUnknown if this node must admit neither clients nor new members.
// ErrSplitUnknown ends a few seconds after startup. It sends no request.
func (n *Node) CheckSplit() error { return n.split.check() }

// guardAgainstSplit arms the guard if necessary. Call it after Raft has started, and before peers are served.
func (n *Node) guardAgainstSplit(stable consensus.StableStore, seeds []string) {
	own := n.identity.clusterID()
	if of, _ := stable.Get([]byte(SoleVoterKey)); string(of) != own { // Some stores return an error for a missing key.
		return
	}
	if len(seeds) > 0 && n.group.Status().OnlyVoter {
		n.split.arm(own, n.log)
	}
	n.loops.Go(func() {
		for n.group.Status().OnlyVoter {
			if tasks.Sleep(n.ctx, splitProbeInterval) != nil {
				return
			}
		}
		if n.group.Closing() {
			return
		}
		n.split.armed.Store(false)
		if err := stable.Set([]byte(SoleVoterKey), []byte{}); err != nil {
			n.log.Warn("the end of the restore or recovery was not stored; the next start tries again", "err", err)
		}
	})
}

func (g *splitGuard) arm(clusterID string, log *slog.Logger) {
	g.clusterID, g.log = clusterID, log
	g.refusal, g.until = ErrSplitUnknown, time.Now().Add(splitQuietTime)
	g.armed.Store(true)
}

func (g *splitGuard) check() error {
	if !g.armed.Load() {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Now().Before(g.until) {
		return g.refusal
	}
	return nil
}

// watch probes a join address while the guard is armed. The discovery must have started.
func (g *splitGuard) watch(ctx context.Context, discovery Discovery, seed string) {
	for g.armed.Load() {
		if other := discovery.OtherClusterAt(ctx, seed); other != "" {
			g.observe(seed, other)
		}
		if tasks.Sleep(ctx, splitProbeInterval) != nil {
			return
		}
	}
}

// observe records that another cluster has answered at a join address.
func (g *splitGuard) observe(seed, other string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if now.Sub(g.lastSeen) > splitQuietTime {
		g.firstSeen = now
	}
	g.lastSeen = now
	isServing := !now.Before(g.until)
	if isServing && Supersedes(g.clusterID, other) && now.Sub(g.firstSeen) < supersededExitTime {
		return
	}
	if isServing || g.refusal != ErrSplit {
		g.log.Error("clients are refused", "err", ErrSplit, "join_address", seed, "its_cluster", other, "cluster", g.clusterID)
	}
	g.refusal, g.until = ErrSplit, now.Add(splitQuietTime)
}
