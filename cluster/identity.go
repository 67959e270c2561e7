package cluster

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"sync/atomic"

	"mainstem/cluster/consensus"
	"mainstem/internal/durable"
)

// Identity identifies a data directory.
type Identity struct {
	NodeID      string
	ClusterID   string // "" before the node is a member
	DirectoryID string // random; changes when the directory is emptied
}

// IdentityStore stores an Identity. Save is atomic, and durable when it returns.
type IdentityStore interface {
	Load() (Identity, error) // the zero Identity if there is none
	Save(Identity) error
}

// Keys in the stable store.
const (
	// RemovedKey contains the cluster from which this node was removed. A node with this key does
	// not start: its old data must not return to the cluster.
	RemovedKey = "mainstem-removed-from-cluster"
	// SupersededKey contains the cluster that continues without the data of this node. A node with
	// this key does not start.
	SupersededKey = "mainstem-superseded-by-cluster"
	// ClusterKey contains the cluster to which the log belongs. It corrects an older copy of the identity.
	ClusterKey = "mainstem-cluster"
	// SoleVoterKey contains the cluster that a restore or recovery has created on this node, until that cluster
	// has a second voter; see splitGuard.
	SoleVoterKey = "mainstem-sole-voter-of-cluster"
	// bootstrapKey contains the cluster that this node is creating. After a crash between the
	// creation of the log and IdentityStore.Save, the node continues as a member of this cluster.
	bootstrapKey = "mainstem-founding-cluster"
	// readReplicaKey contains the cluster that this node has joined as a read replica. A recovery creates
	// another cluster, in which this node can be the voter.
	readReplicaKey = "mainstem-read-replica-of-cluster"
	// agreedLevelKey contains the highest feature level that all members supported at one time.
	agreedLevelKey = "mainstem-agreed-feature-level"
)

// ownIdentity is the identity of this node.
type ownIdentity struct {
	store   IdentityStore
	current atomic.Pointer[Identity]
}

func (o *ownIdentity) get() Identity     { return *o.current.Load() }
func (o *ownIdentity) clusterID() string { return o.get().ClusterID }

// setCluster stores the cluster of this node.
func (o *ownIdentity) setCluster(clusterID string) error {
	id := o.get()
	if id.ClusterID == clusterID {
		return nil
	}
	id.ClusterID = clusterID
	if err := o.store.Save(id); err != nil {
		return fmt.Errorf("save node identity: %w", err)
	}
	o.current.Store(&id)
	return nil
}

// loadIdentity loads the identity of this node, or creates one for a new data directory. hasState
// reports whether the directory contains a Raft log.
func loadIdentity(nodeID string, s Stores) (own *ownIdentity, hasState bool, err error) {
	id, err := s.Identity.Load()
	if err != nil {
		return nil, false, fmt.Errorf("load node identity: %w", err)
	}
	if id.NodeID != "" && id.NodeID != nodeID {
		return nil, false, fmt.Errorf("the data directory belongs to node %q; "+
			"start it with that node ID, or use another directory for node %q", id.NodeID, nodeID)
	}
	if from, err := s.Stable.Get([]byte(RemovedKey)); err == nil && len(from) > 0 {
		return nil, false, removedError(string(from))
	}
	if by, err := s.Stable.Get([]byte(SupersededKey)); err == nil && len(by) > 0 {
		return nil, false, supersededError(id.ClusterID, string(by))
	}
	hasState, err = s.raft().CheckState()
	if err != nil {
		return nil, false, err
	}
	changed := false
	if ofLog, _ := s.Stable.Get([]byte(ClusterKey)); hasState && len(ofLog) > 0 { // Some stores return an error for a missing key.
		current, err := CurrentCluster(id.ClusterID, string(ofLog))
		if err != nil {
			return nil, false, err
		}
		id.ClusterID, changed = current, current != id.ClusterID
	}
	if hasState && id.ClusterID == "" {
		created, err := s.Stable.Get([]byte(bootstrapKey))
		if err != nil || len(created) == 0 {
			return nil, false, errors.New("the data directory contains a raft log but no cluster ID; " +
				"restore its node identity, or run mainstem recover resync on the directory to join again")
		}
		id.ClusterID, changed = string(created), true
	}
	if id.NodeID == "" || id.DirectoryID == "" {
		id.NodeID, id.DirectoryID, changed = nodeID, randomID(), true
	}
	if changed {
		if err := s.Identity.Save(id); err != nil {
			return nil, false, fmt.Errorf("save node identity: %w", err)
		}
	}
	own = &ownIdentity{store: s.Identity}
	own.current.Store(&id)
	return own, hasState, nil
}

// CurrentCluster returns the cluster of a node whose identity names one cluster, and whose ClusterKey another. The identity can be
// a copy from before a join or a recovery. The key is older if a version without it has executed a recovery.
func CurrentCluster(ofIdentity, ofLog string) (string, error) {
	switch {
	case ofIdentity == "", Supersedes(ofLog, ofIdentity):
		return ofLog, nil
	case ofLog == "", ofLog == ofIdentity, Supersedes(ofIdentity, ofLog):
		return ofIdentity, nil
	}
	return "", fmt.Errorf("%w: node.json names cluster %s, but the raft log belongs to cluster %s", durable.ErrCorrupt, ofIdentity, ofLog)
}

func (s Stores) raft() consensus.Stores {
	return consensus.Stores{Log: s.Log, Stable: s.Stable, Snapshots: s.Snapshots}
}

func randomID() string {
	var b [16]byte
	rand.Read(b[:]) // never returns an error
	return hex.EncodeToString(b[:])
}
