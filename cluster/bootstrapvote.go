package cluster

import (
	"fmt"
	"sync"
	"time"
)

const (
	// voteLife is the time after which a bootstrap vote expires.
	voteLife = 30 * time.Second
	// collectTimeout limits the time to collect all votes. It is well below voteLife, so that no
	// vote has expired when the cluster is created.
	collectTimeout = 10 * time.Second
)

// bootstrapRequest is the request to a new node to become one of the first members of a cluster.
type bootstrapRequest struct {
	From      string   `json:"from"` // the node that creates the cluster
	ClusterID string   `json:"cluster_id"`
	Expect    int      `json:"expect"`            // its Config.BootstrapExpect
	Nodes     []string `json:"nodes"`             // the first members
	Created   bool     `json:"created,omitempty"` // the log of the cluster exists already
	Level     byte     `json:"level,omitempty"`   // feature level at which the cluster starts; 0 if it is unknown
}

// bootstrapVote is the vote of a new node. A node votes for one cluster at a time, so two
// bootstraps that share a node cannot both succeed. The vote exists only in memory: after a
// restart, the other node has stopped waiting for it.
type bootstrapVote struct {
	mu      sync.Mutex // guards the fields below
	current bootstrapRequest
	expires time.Time
}

// give votes for a cluster. It returns an error while this node votes for another.
func (v *bootstrapVote) give(q bootstrapRequest) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	if now.Before(v.expires) && v.current.ClusterID != q.ClusterID {
		return fmt.Errorf("this node has voted for cluster %s of node %q", v.current.ClusterID, v.current.From)
	}
	v.current, v.expires = q, now.Add(voteLife)
	return nil
}

// withdraw withdraws the vote for a cluster.
func (v *bootstrapVote) withdraw(clusterID string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.current.ClusterID == clusterID {
		v.expires = time.Time{}
	}
}

// isFor reports whether this node votes for a cluster now.
func (v *bootstrapVote) isFor(clusterID string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return clusterID != "" && v.current.ClusterID == clusterID && time.Now().Before(v.expires)
}

// level returns the feature level of the cluster for which this node has voted last.
func (v *bootstrapVote) level() byte {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.current.Level
}
