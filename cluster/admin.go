package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mainstem/cluster/peer"
)

const (
	// adminTimeout limits one operation of an operator.
	adminTimeout = 10 * time.Second
	// adminPause is the time between two attempts while there is no leader.
	adminPause = 50 * time.Millisecond
	// removalNoticeTimeout limits the message to a removed node. Without the message, the node
	// detects its removal in the response to its next report.
	removalNoticeTimeout = time.Second
	// leaderElections is the time to wait for a new leader after a transfer, in election timeouts.
	leaderElections = 3
)

// adminRequest is the request of an operator, on its way to the leader.
type adminRequest struct {
	NodeID    string `json:"node_id,omitempty"`
	Forwarded bool   `json:"forwarded,omitempty"` // by a member to the leader
}

// Remove removes a member from the cluster for good. It is refused if too few reachable voters
// would remain.
func (n *Node) Remove(ctx context.Context, id string) error {
	maybeRemoved := false
	return n.retryAdmin(ctx, func(ctx context.Context) error {
		err := n.atLeader(ctx, methodRemove, adminRequest{NodeID: id}, func() error { return n.removeMember(ctx, id) })
		if members := n.group.Members(); maybeRemoved && Refused(err) {
			if _, ok := findMember(members, id); !ok {
				return nil // an earlier attempt, whose response was lost, has succeeded
			}
		}
		maybeRemoved = maybeRemoved || errors.Is(err, ErrOutcomeUnknown)
		return err
	})
}

// Transfer transfers the leadership to a voter, or to any other voter if to is "". It returns after
// this node has detected the new leader.
func (n *Node) Transfer(ctx context.Context, to string) error {
	return n.retryAdmin(ctx, func(ctx context.Context) error {
		before := n.group.Leader().ID
		err := n.atLeader(ctx, methodTransfer, adminRequest{NodeID: to},
			func() error { return n.drainer.transfer.serve(ctx, to) })
		if err != nil {
			return err
		}
		return n.waitForLeader(ctx, func(id string) bool { return id == to || to == "" && id != before })
	})
}

// waitForLeader waits for a leader that expected accepts. After a transfer, the election may have
// another result.
func (n *Node) waitForLeader(ctx context.Context, expected func(id string) bool) error {
	ctx, cancel := context.WithTimeout(ctx, leaderElections*n.group.ElectionTimeout())
	defer cancel()
	for {
		leader := n.group.Leader()
		if leader.ID != "" && expected(leader.ID) {
			return nil
		}
		select {
		case <-leader.Changed:
		case <-ctx.Done():
			return peer.NoEffect(fmt.Errorf("the leadership was transferred, but the new leader is unknown: %w",
				ErrNoLeader))
		}
	}
}

// Join makes a node that is not a member look for a cluster at a gossip address. It returns after
// the node has become a member.
func (n *Node) Join(ctx context.Context, gossipAddr string) error {
	if n.admission.isMember() {
		return peer.Refuse("this node is already a member of cluster %s", n.identity.clusterID())
	}
	n.discovery.AddSeeds([]string{gossipAddr})
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	select {
	case <-n.admission.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("this node has not become a member within %v; it continues to try %s", adminTimeout, gossipAddr)
	}
}

// retryAdmin repeats an operation until it succeeds, is refused, or adminTimeout is over.
func (n *Node) retryAdmin(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	for {
		err := do(ctx)
		if err == nil || Refused(err) {
			return err
		}
		select {
		case <-time.After(adminPause):
		case <-ctx.Done():
			return err
		case <-n.ctx.Done():
			return ErrClosing
		}
	}
}

// atLeader calls do if this node is the leader. Otherwise it forwards the request to the leader,
// unless it was forwarded before.
func (n *Node) atLeader(ctx context.Context, method byte, q adminRequest, do func() error) error {
	leader := n.group.Leader()
	switch {
	case !n.admission.isMember():
		return peer.Refuse("this node is not a member of a cluster yet")
	case leader.ID == n.cfg.NodeID:
		return do()
	case leader.ID == "" || q.Forwarded:
		return peer.NoEffect(ErrNoLeader)
	}
	q.Forwarded = true
	_, err := peer.CallJSON[struct{}](q, func(body []byte) ([]byte, error) { return n.call(ctx, leader.ID, method, body) })
	return err
}

// call sends a small request to a member.
func (n *Node) call(ctx context.Context, id string, method byte, body []byte) ([]byte, error) {
	return groupPeers{n}.Call(ctx, id, peer.LaneSmall, method, body)
}

// removeMember removes a member on the leader.
func (n *Node) removeMember(ctx context.Context, id string) error {
	member, err := n.changes.remove(ctx, id, n.reporter.reportsOfVoters(ctx))
	if errors.Is(err, errRemoveLeader) {
		return peer.NoEffect(errors.Join(err, n.StepDown(ctx)))
	}
	if err != nil {
		return err
	}
	n.sendRemovalNotice(ctx, id, member.Address)
	return nil
}

// removalNotice informs a node that it was removed.
type removalNotice struct {
	ClusterID string `json:"cluster_id"`
	NodeID    string `json:"node_id"`
}

func (n *Node) sendRemovalNotice(ctx context.Context, id, addr string) {
	ctx, cancel := context.WithTimeout(ctx, removalNoticeTimeout)
	defer cancel()
	q := removalNotice{ClusterID: n.identity.clusterID(), NodeID: id}
	_, err := peer.CallJSON[struct{}](q, func(body []byte) ([]byte, error) {
		return n.peers.Call(ctx, peer.Target{ID: id, Addr: addr}, peer.LaneSmall, methodRemovalNotice, body)
	})
	if err != nil {
		n.log.Info("the removed node did not receive a notice; it learns of its removal with its next report",
			"member", id, "err", err)
	}
}

// serveRemovalNotice sends the reports of this node now. The node leaves the cluster when the
// leader responds that the committed configuration does not contain it. The notice alone must not
// stop a member.
func (n *Node) serveRemovalNotice(q removalNotice) (struct{}, error) {
	if own := n.identity.clusterID(); q.ClusterID != own || q.NodeID != n.cfg.NodeID {
		return struct{}{}, peer.Refuse("this is node %q of cluster %s", n.cfg.NodeID, own)
	}
	n.reporter.exchangeSoon()
	return struct{}{}, nil
}

// Describe returns the result of Config.Describe on a member, which can be this node.
func (n *Node) Describe(ctx context.Context, id, topic string) ([]byte, error) {
	switch {
	case id != n.cfg.NodeID:
		return n.call(ctx, id, methodDescribe, []byte(topic))
	case n.cfg.Describe == nil:
		return nil, peer.Refuse("this node has no description")
	}
	return n.cfg.Describe(ctx, topic)
}
