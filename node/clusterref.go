package node

import (
	"cmp"
	"context"
	"sync/atomic"

	"mainstem/cluster"
	"mainstem/storage/scrub"
	"mainstem/storage/tier"
	"mainstem/stream"
)

// clusterRef is a reference to the cluster.Node of this node that is set late. The storage and the state
// machine are opened before the cluster.Node and call it, and the cluster.Node calls them while it is
// being opened.
type clusterRef struct {
	node atomic.Pointer[cluster.Node]
	set  chan struct{} // closed when node is set
}

func newClusterRef() *clusterRef { return &clusterRef{set: make(chan struct{})} }

// resolve sets the reference. Call it once.
func (r *clusterRef) resolve(n *cluster.Node) {
	r.node.Store(n)
	close(r.set)
}

// wait returns the cluster.Node as soon as it is set.
func (r *clusterRef) wait(ctx context.Context) (*cluster.Node, error) {
	select {
	case <-r.set:
		return r.node.Load(), nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Committed reports entries that the state machine has stored. It does nothing before the reference is
// set, because a node that still replays its log is not the leader.
func (r *clusterRef) Committed(index, term uint64) {
	if n := r.node.Load(); n != nil {
		n.Applied(index, term)
	}
}

// Submit waits until the reference is set, and then calls cluster.Node.Submit.
func (r *clusterRef) Submit(ctx context.Context, c stream.Command) (stream.Result, error) {
	n, err := r.wait(ctx)
	if err != nil {
		return stream.Result{}, err
	}
	return n.Submit(ctx, c)
}

// propose is Submit without the result.
func (r *clusterRef) propose(ctx context.Context, c stream.Command) error {
	_, err := r.Submit(ctx, c)
	return err
}

// proposeAll is propose for commands that share a log entry. It returns the first error.
func (r *clusterRef) proposeAll(ctx context.Context, commands ...stream.Command) error {
	n, err := r.wait(ctx)
	if err != nil {
		return err
	}
	n.SubmitAll(ctx, commands, func(_ int, _ stream.Result, failure error) { err = cmp.Or(err, failure) })
	return err
}

// WaitCurrent waits until the reference is set, and then calls cluster.Node.WaitCurrent.
func (r *clusterRef) WaitCurrent(ctx context.Context) error {
	n, err := r.wait(ctx)
	if err != nil {
		return err
	}
	return n.WaitCurrent(ctx)
}

// status returns the zero value before the reference is set.
func (r *clusterRef) status() (st cluster.Status) {
	if n := r.node.Load(); n != nil {
		st = n.Status(context.Background())
	}
	return st
}

// members returns the members of the cluster for the scrub.
func (r *clusterRef) members() (members []scrub.Member) {
	for _, m := range r.status().Members {
		members = append(members, scrub.Member{ID: m.NodeID, Voter: m.Voter, Reachable: m.Reachable, Checksums: m.Note})
	}
	return members
}

// IsLastReplica reports whether no other voter has a current and undamaged replica.
func (r *clusterRef) IsLastReplica() bool {
	st := r.status()
	for _, m := range st.Members {
		if m.NodeID != st.NodeID && m.CanCommit() && m.Damage == "" {
			return false
		}
	}
	return true
}

// Membership implements tier.Cluster.
func (r *clusterRef) Membership() tier.Membership {
	st := r.status()
	view := tier.Membership{ClusterID: st.ClusterID, NodeID: st.NodeID}
	for i, m := range st.Members {
		if i == 0 || m.Applied < view.Applied {
			view.Applied = m.Applied
		}
		if !m.ReadReplica {
			view.Voters = append(view.Voters, m.NodeID)
		}
	}
	return view
}
