package cluster

import (
	"context"
	"fmt"
	"net"

	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
)

// requests implements peer.Membership and peer.Handler.
type requests struct{ *Node }

// RefusedBy implements peer.Membership.
func (n requests) RefusedBy(nodeID, clusterID string) { n.exclusion.observeCluster(clusterID, nodeID) }

// AddrsOf implements peer.Membership.
func (n requests) AddrsOf(nodeID string) []string {
	var addrs []string
	for _, p := range n.discovery.Nodes() {
		if p.NodeID == nodeID {
			addrs = append(addrs, p.PeerAddr)
		}
	}
	return append(addrs, n.addresses.configured(nodeID))
}

// CheckCaller implements peer.Membership. If the leader of a cluster for which this node has voted
// connects, this node becomes a member of that cluster.
func (n requests) CheckCaller(h peer.Hello) string {
	own := n.identity.clusterID()
	switch {
	case n.cfg.RefusePeers != nil:
		return n.cfg.RefusePeers.Error()
	case h.From == "":
		return "the caller has sent no node ID"
	case h.To != "" && h.To != n.cfg.NodeID:
		return fmt.Sprintf("this is node %q, not node %q", n.cfg.NodeID, h.To)
	case h.ClusterID != "" && own != "" && h.ClusterID != own:
		n.exclusion.observeCluster(h.ClusterID, h.From)
		return otherClusterReason(own, h.ClusterID)
	case h.Kind == peer.KindAdmission:
		return ""
	case n.exclusion.isolated.Load():
		return errIsolated.Error()
	case h.Kind != peer.KindRaw && h.Kind != peer.KindRPC:
		return fmt.Sprintf("this version does not support connections of kind %q", h.Kind)
	case h.ClusterID == "":
		return "the caller is not a member of a cluster"
	case n.admission.isMember():
		return ""
	case h.Kind == peer.KindRaw && n.admission.bootstrapVote.isFor(h.ClusterID):
		n.levels.observeAgreed(n.admission.bootstrapVote.level())
		if err := n.admission.become(n.ctx, h.ClusterID, nil, "created by node "+h.From); err != nil {
			return "this node could not start: " + err.Error()
		}
		return ""
	}
	return "this node has not been admitted to a cluster yet"
}

// ServeRaw implements peer.Handler.
func (n requests) ServeRaw(c net.Conn, from string) { n.group.ServeRaw(c, from) }

// Serve implements peer.Handler.
func (n requests) Serve(ctx context.Context, r peer.Request) ([]byte, error) {
	switch {
	case !r.FromMember && !admissionMethods[r.Method]:
		return nil, peer.Refuse("method %d is only available to members", r.Method)
	case r.Method <= consensus.MethodsMax:
		return n.group.Serve(ctx, r.Method, r.Body)
	}
	switch r.Method {
	case methodReport:
		return peer.ServeJSON(r.Body, func(q report) (report, error) { return n.reporter.serveReport(ctx, q) })
	case methodJoin, methodJoinAsReadReplica:
		return peer.ServeJSON(r.Body, func(q joinRequest) (joinResponse, error) {
			q.readReplica = r.Method == methodJoinAsReadReplica
			return n.serveJoin(ctx, q)
		})
	case methodBootstrapVote:
		return peer.ServeJSON(r.Body, n.admission.serveBootstrapVote)
	case methodWithdrawBootstrapVote:
		return peer.ServeJSON(r.Body, n.admission.serveWithdrawBootstrapVote)
	case methodRemove:
		return n.serveAdmin(ctx, r, func(q adminRequest) error { return n.removeMember(ctx, q.NodeID) })
	case methodTransfer:
		return n.serveAdmin(ctx, r, func(q adminRequest) error { return n.drainer.transfer.serve(ctx, q.NodeID) })
	case methodRemovalNotice:
		return peer.ServeJSON(r.Body, n.serveRemovalNotice)
	case methodFarewell:
		return peer.ServeJSON(r.Body, n.serveFarewell)
	case methodEcho:
		return r.Body, nil
	case methodDescribe:
		return n.Describe(ctx, n.cfg.NodeID, string(r.Body))
	}
	return nil, peer.Refuse("this version does not support method %d", r.Method)
}

// serveAdmin processes the request of an operator that another member has forwarded.
func (n requests) serveAdmin(ctx context.Context, r peer.Request, do func(adminRequest) error) ([]byte, error) {
	return peer.ServeJSON(r.Body, func(q adminRequest) (struct{}, error) {
		q.Forwarded = true
		return struct{}{}, n.atLeader(ctx, r.Method, q, func() error { return do(q) })
	})
}

// serveJoin adds a new node, on this node or through the leader.
func (n requests) serveJoin(ctx context.Context, q joinRequest) (joinResponse, error) {
	own, leader := n.identity.clusterID(), n.group.Leader()
	switch {
	case !n.admission.isMember():
		return joinResponse{}, peer.Refuse("this node is not a member of a cluster yet")
	case q.ClusterID != "" && q.ClusterID != own:
		return joinResponse{}, peer.Refuse("%s", otherClusterReason(own, q.ClusterID))
	case q.NodeID == "" || len(q.NodeID) > nodeIDBytesMax || q.PeerAddr == "" || len(q.PeerAddr) > addressBytesMax:
		return joinResponse{}, peer.Refuse("the node ID must have 1 to %d bytes, and the peer address 1 to %d bytes",
			nodeIDBytesMax, addressBytesMax)
	case leader.ID == n.cfg.NodeID:
		if err := n.CheckSplit(); err != nil { // A second voter would disarm the guard.
			return joinResponse{}, peer.NoEffect(err)
		}
		return n.changes.admit(own, q)
	case leader.ID == "" || q.Forwarded:
		return joinResponse{}, peer.NoEffect(ErrNoLeader)
	}
	q.Forwarded = true
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	return peer.CallJSON[joinResponse](q, func(body []byte) ([]byte, error) {
		return n.call(ctx, leader.ID, q.method(), body)
	})
}
