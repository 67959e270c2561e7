package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/gossip"
)

// A read replica is a non-voter that the leader never promotes. The configuration of the group has its
// role; see consensus.Member. docs/design/raft.md lists what a read replica does not count for.

const (
	// replicaAbsenceMax is the time for which a read replica without reports holds back the feature level.
	replicaAbsenceMax = 10 * time.Minute
	// replicaNotReady is in each report of a read replica. A leader never promotes a member that is not ready.
	replicaNotReady = "this node is a read replica"
)

// checkRole returns an error if Config.ReadReplica contradicts the data directory. A node keeps the role
// with which it has joined, so that a wrong flag cannot change the quorum. The stored configuration is not
// suitable for this check: a node that has joined again may have only its former role there.
func (a *admission) checkRole(hasState bool) error {
	const change = "; to change its role, run `mainstem cluster remove`, and start it with an empty data directory"
	wasReplica := a.replicaOf() == a.identity.clusterID()
	switch {
	case !hasState && a.cfg.ReadReplica && len(a.seeds) == 0:
		return errors.New("a read replica never creates a cluster; set --join to the gossip address of a member")
	case !hasState || wasReplica == a.cfg.ReadReplica:
		return nil
	case wasReplica:
		return fmt.Errorf("node %q is a read replica of its cluster; start it with --read-replica"+change, a.cfg.NodeID)
	}
	return fmt.Errorf("node %q is not a read replica of its cluster; start it without --read-replica"+change, a.cfg.NodeID)
}

// replicaOf returns the cluster that this node has joined as a read replica, or "".
func (a *admission) replicaOf() string {
	clusterID, _ := a.stable.Get([]byte(readReplicaKey)) // Some stores return an error for a missing key.
	return string(clusterID)
}

// storeRole stores the role with which this node becomes a member of a cluster.
func (a *admission) storeRole(clusterID string) error {
	if !a.cfg.ReadReplica {
		clusterID = ""
	}
	if a.replicaOf() == clusterID {
		return nil
	}
	if err := a.stable.Set([]byte(readReplicaKey), []byte(clusterID)); err != nil {
		return fmt.Errorf("store the role of this node: %w", err)
	}
	return nil
}

// counted returns the members that determine the feature level. A read replica counts, so that it continues
// to run during an upgrade. It does not count after a long absence, or if the log is already too new for it.
func (f *featureLevels) counted() []consensus.Member {
	members := f.group.Members()
	return slices.DeleteFunc(members, func(m consensus.Member) bool {
		if !m.ReadReplica || m.ID == f.nodeID {
			return false
		}
		if r, ok := f.reports.get(m.ID); ok {
			return time.Since(r.at) > replicaAbsenceMax || r.Level < f.agreedLevel()
		}
		return time.Since(f.started) > replicaAbsenceMax
	})
}

// isNewReadReplica reports whether a node waits for a cluster that other nodes create.
func isNewReadReplica(n gossip.Node) bool { return n.ClusterID == "" && n.Expect == 0 }

// withoutReadReplicas returns the voters and the members that will become voters.
func withoutReadReplicas(members []Member) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.ReadReplica })
}
