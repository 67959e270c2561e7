package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/cluster/consensus"
	"mainstem/cluster/gossip"
	"mainstem/cluster/peer"
	"mainstem/internal/tasks"
)

const (
	// bootstrapRetryMax is the longest pause after a failed bootstrap. The pause is random, because
	// two nodes may have competed for votes.
	bootstrapRetryMax = time.Second
	// withdrawTimeout limits the time to withdraw votes.
	withdrawTimeout = time.Second
	// remindInterval is the time between two reminders of the first members.
	remindInterval = time.Second
)

// bootstrap creates a cluster if BootstrapExpect new nodes have found each other and this one has
// the lowest node ID. It returns what is missing, or "" if this node is a member.
func (a *admission) bootstrap(ctx context.Context, nodes []gossip.Node) (missing string) {
	expect := a.cfg.BootstrapExpect
	first := []consensus.Member{{ID: a.cfg.NodeID, Address: a.cfg.AdvertisePeer, Voter: true}}
	level := a.levels.offered()
	if expect == 1 {
		return a.createCluster(ctx, first, level)
	}
	for _, n := range nodes {
		switch {
		case n.NodeID == a.cfg.NodeID:
			return fmt.Sprintf("a unique node ID: another node is also called %q", n.NodeID)
		case n.Expect == expect:
			first = append(first, consensus.Member{ID: n.NodeID, Address: n.PeerAddr, Voter: true})
			level = min(level, n.Level)
		case !isNewReadReplica(n):
			a.warnUnequal(n)
		}
	}
	if len(first) < expect {
		return fmt.Sprintf("%d new nodes, found %d", expect, len(first))
	}
	slices.SortFunc(first, func(a, b consensus.Member) int { return cmp.Compare(a.ID, b.ID) })
	if first = first[:expect]; first[0].ID != a.cfg.NodeID {
		return fmt.Sprintf("node %q to create the cluster", first[0].ID)
	}
	return a.createCluster(ctx, first, level)
}

func (a *admission) warnUnequal(n gossip.Node) {
	if a.unequal[n.NodeID] == n.Expect {
		return
	}
	a.unequal[n.NodeID] = n.Expect
	a.log.Error("two nodes have different values of --bootstrap-expect", "expects", a.cfg.BootstrapExpect, "other",
		n.NodeID, "other_expects", n.Expect)
}

// createCluster creates a cluster from the given nodes, of which this is the first. Every node must
// vote for it. The cluster has the feature level from its first entry on.
func (a *admission) createCluster(ctx context.Context, members []consensus.Member, level byte) (missing string) {
	q := bootstrapRequest{From: a.cfg.NodeID, ClusterID: randomID(), Expect: a.cfg.BootstrapExpect, Level: level}
	for _, m := range members {
		q.Nodes = append(q.Nodes, m.ID)
	}
	if err := a.bootstrapVote.give(q); err != nil {
		return err.Error()
	}
	others := members[1:]
	err := a.collectVotes(ctx, q, others)
	if err == nil {
		a.levels.observeAgreed(level)
		if err := a.become(ctx, q.ClusterID, members, "created"); err != nil {
			return fmt.Sprintf("the log of the new cluster, which could not be created: %v", err)
		}
		return ""
	}
	a.log.Info("cluster not created; this node tries again", "err", err)
	a.bootstrapVote.withdraw(q.ClusterID)
	a.withdrawVotes(ctx, q, others)
	_ = tasks.Sleep(ctx, rand.N(bootstrapRetryMax))
	return err.Error()
}

// createLog creates the log of a new cluster. It first stores the cluster ID, so that the node can
// continue after a crash.
func (a *admission) createLog(clusterID string, members []consensus.Member) error {
	if exists, err := a.group.CheckState(); err != nil || exists {
		return errors.Join(errors.New("this node already has a raft log; restart the node"), err)
	}
	if err := a.stable.Set([]byte(bootstrapKey), []byte(clusterID)); err != nil {
		return fmt.Errorf("store the ID of the new cluster: %w", err)
	}
	return a.group.Bootstrap(members)
}

// collectVotes returns nil if all nodes vote for the cluster.
func (a *admission) collectVotes(ctx context.Context, q bootstrapRequest, from []consensus.Member) error {
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	var g errgroup.Group
	for _, m := range from {
		g.Go(func() error {
			if err := a.callVote(ctx, m, methodBootstrapVote, q); err != nil {
				return fmt.Errorf("request the vote of node %q: %w", m.ID, err)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// withdrawVotes withdraws the votes for a cluster that was not created. Votes that it does not
// reach expire.
func (a *admission) withdrawVotes(ctx context.Context, q bootstrapRequest, from []consensus.Member) {
	ctx, cancel := context.WithTimeout(ctx, withdrawTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, m := range from {
		calls.Go(func() {
			a.log.Debug("vote withdrawn", "node", m.ID, "err", a.callVote(ctx, m, methodWithdrawBootstrapVote, q))
		})
	}
	calls.Wait()
}

func (a *admission) callVote(ctx context.Context, m consensus.Member, method byte, q bootstrapRequest) error {
	_, err := peer.CallJSON[struct{}](q, func(body []byte) ([]byte, error) {
		return a.peers.CallAdmission(ctx, peer.Target{ID: m.ID, Addr: m.Address}, method, body)
	})
	return err
}

// remind repeats the vote requests of a cluster that has never had a leader, until ctx ends or
// there is one. This happens if this node stopped after it had created the cluster and before the
// other nodes received a message from the cluster. The log then contains only the first entry.
func (a *admission) remind(ctx context.Context) {
	for a.group.Status().LastIndex <= 1 {
		members := a.group.Members()
		q := bootstrapRequest{From: a.cfg.NodeID, ClusterID: a.identity.clusterID(), Expect: len(members), Created: true,
			Level: a.levels.agreedLevel()}
		var others []consensus.Member
		for _, m := range members {
			q.Nodes = append(q.Nodes, m.ID)
			if m.ID != a.cfg.NodeID {
				others = append(others, m)
			}
		}
		if len(others) == 0 {
			return
		}
		if err := a.collectVotes(ctx, q, others); err != nil {
			a.log.Debug("the first members were not reminded", "err", err)
		}
		if tasks.Sleep(ctx, remindInterval) != nil {
			return
		}
	}
}

// serveBootstrapVote votes for the cluster of another node, if this node is free to do so.
func (a *admission) serveBootstrapVote(q bootstrapRequest) (struct{}, error) {
	own := a.identity.clusterID()
	switch {
	case a.isMember():
		return struct{}{}, peer.Refuse("this node is a member of cluster %s", own)
	case a.cfg.ReadReplica:
		return struct{}{}, peer.Refuse("%s", replicaNotReady)
	case own != "" && own != q.ClusterID:
		return struct{}{}, peer.Refuse("%s", otherClusterReason(own, q.ClusterID))
	case q.ClusterID == "" || !slices.Contains(q.Nodes, a.cfg.NodeID):
		return struct{}{}, peer.Refuse("this node is not one of the first members %v", q.Nodes)
	case !q.Created && q.Level > a.levels.offered(): // Gossip has the level from before a restart.
		return struct{}{}, peer.Refuse("this node offers feature level %d, not %d", a.levels.offered(), q.Level)
	case !q.Created && q.Expect != a.cfg.BootstrapExpect:
		return struct{}{}, peer.Refuse("--bootstrap-expect is %d on this node and %d on node %q; "+
			"use the same value on all nodes", a.cfg.BootstrapExpect, q.Expect, q.From)
	}
	for _, n := range a.discovery.Nodes() {
		if n.ClusterID != "" && n.ClusterID != q.ClusterID {
			return struct{}{}, peer.Refuse("this node has found node %q of the existing cluster %s and will join it",
				n.NodeID, n.ClusterID)
		}
	}
	if err := a.bootstrapVote.give(q); err != nil {
		return struct{}{}, peer.Refuse("%v", err)
	}
	a.log.Info("this node has voted for a new cluster", "of", q.From, "cluster", q.ClusterID)
	return struct{}{}, nil
}

func (a *admission) serveWithdrawBootstrapVote(q bootstrapRequest) (struct{}, error) {
	a.bootstrapVote.withdraw(q.ClusterID)
	return struct{}{}, nil
}
