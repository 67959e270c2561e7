package gossip

import (
	"errors"
	"fmt"

	"github.com/hashicorp/memberlist"
)

// events implements the callback interfaces of memberlist for a Discovery.
type events struct{ *Discovery }

// NodeMeta implements memberlist.Delegate.
func (d events) NodeMeta(int) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.meta
}

// NotifyMsg implements memberlist.Delegate. Nodes do not send user messages.
func (events) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (events) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (events) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (events) MergeRemoteState([]byte, bool) {}

// NotifyJoin implements memberlist.EventDelegate.
func (d events) NotifyJoin(m *memberlist.Node) { d.update(m) }

// NotifyUpdate implements memberlist.EventDelegate.
func (d events) NotifyUpdate(m *memberlist.Node) { d.update(m) }

// NotifyLeave implements memberlist.EventDelegate.
func (d events) NotifyLeave(m *memberlist.Node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.nodes[m.Name]; ok {
		delete(d.nodes, m.Name)
		d.changed.Request()
	}
}

// NotifyAlive implements memberlist.AliveDelegate. It rejects information about nodes of other
// clusters and about nodes with a version before 0.1.0.
func (d events) NotifyAlive(m *memberlist.Node) error { return d.check(m) }

// NotifyMerge implements memberlist.MergeDelegate. It rejects a state exchange with nodes of other
// clusters and with nodes with a version before 0.1.0.
func (d events) NotifyMerge(nodes []*memberlist.Node) error {
	for _, m := range nodes {
		if m.State == memberlist.StateDead || m.State == memberlist.StateLeft {
			continue // An empty node can remember those of another cluster for a while.
		}
		if err := d.check(m); err != nil {
			return err
		}
	}
	return nil
}

// NotifyConflict implements memberlist.ConflictDelegate.
func (d events) NotifyConflict(existing, other *memberlist.Node) {
	// Only a conflict with this node is certain. Another node may have moved to a new address.
	if n, err := decodeNode(other); err == nil && n.NodeID == d.cfg.NodeID {
		d.mu.Lock()
		own := d.self.PeerAddr
		d.mu.Unlock()
		d.conflicts.Observe(Conflict{Kind: DuplicateNodeID, NodeID: n.NodeID, PeerAddr: n.PeerAddr, OtherAddr: own})
	}
	if !d.warnings.Allow("duplicate " + existing.Name) {
		return
	}
	d.log.Warn("gossip has two addresses for one node ID", "id", existing.Name, "one", existing.Address(), "other", other.Address(),
		"fix", "none if the node has moved; if two nodes use the same node ID, give each node its own")
}

// check returns an error if m is a node of another cluster or has a version before 0.1.0.
func (d events) check(m *memberlist.Node) error {
	n, err := decodeNode(m)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case errors.Is(err, errOlderVersion):
		if d.warnings.Allow("older " + m.Name) {
			d.log.Warn("a node with an older version was refused in gossip", "from", m.Name, "err", err)
		}
		return err
	case err != nil: // the node has not published its metadata yet
		return nil
	case !d.isForeign(n):
		return nil
	}
	conflict := Conflict{Kind: OtherCluster, NodeID: n.NodeID, PeerAddr: n.PeerAddr, ClusterID: n.ClusterID}
	d.conflicts.Observe(conflict)
	if d.warnings.Allow(conflict.Key()) {
		d.log.Warn("a node of another cluster was refused in gossip", "from", n.NodeID, "its_cluster", n.ClusterID,
			"cluster", d.self.ClusterID)
	}
	return fmt.Errorf("node %q belongs to cluster %s, this node to cluster %s", n.NodeID, n.ClusterID, d.self.ClusterID)
}

// isForeign reports whether n and this node belong to different clusters. The caller holds mu.
func (d *Discovery) isForeign(n Node) bool {
	return d.self.ClusterID != "" && n.ClusterID != "" && n.ClusterID != d.self.ClusterID
}

// update stores the information about a live node.
func (d events) update(m *memberlist.Node) {
	if m.Name == d.cfg.NodeID {
		return
	}
	n, err := decodeNode(m)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil || d.isForeign(n) {
		delete(d.nodes, m.Name)
		return
	}
	if d.nodes[m.Name] != n {
		d.nodes[m.Name] = n
		d.changed.Request()
	}
}
