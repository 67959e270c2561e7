package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"mainstem/cluster/consensus"
	"mainstem/internal/conditions"
	"mainstem/internal/tasks"
)

// exclusion ends the membership of this node for good, because the node was removed or because a
// recovery created a new cluster without its data.
type exclusion struct {
	conditions *conditions.List
	stable     consensus.StableStore
	log        *slog.Logger
	identity   *ownIdentity
	group      *consensus.Group

	once     sync.Once
	done     chan struct{} // closed when this node is not a member any more
	isolated atomic.Bool   // the node does not take part in Raft any more

	reported sync.Map // has the IDs of the newer clusters about which an error was logged
}

var errIsolated = errors.New("the cluster of this node was recovered without this node; " +
	"the node does not take part in raft")

// exclude stores the reason and closes done. After a restart, the node does not start.
func (e *exclusion) exclude(key, value string, reason error) {
	e.once.Do(func() {
		if err := e.stable.Set([]byte(key), []byte(value)); err != nil {
			e.log.Error("the end of the membership could not be stored", "err", err)
		}
		e.log.Error("this node is not a member any more", "err", reason)
		close(e.done)
	})
}

func (e *exclusion) isExcluded() bool { return tasks.IsClosed(e.done) }

// leaveRemoved is called after this node has detected its removal.
func (e *exclusion) leaveRemoved() {
	own := e.identity.clusterID()
	e.group.KeepLeader()
	e.exclude(RemovedKey, own, removedError(own))
}

// observeCluster is called with the cluster of another node. If a recovery created it from the
// cluster of this node, this node stops, so that it neither votes nor serves old data. Only another
// recovery uses its data again. The node stays if it has a leader: then the old cluster still has a quorum,
// and an operator has to decide.
func (e *exclusion) observeCluster(clusterID, from string) {
	own := e.identity.clusterID()
	if !Supersedes(clusterID, own) || e.group.Closing() {
		return
	}
	if leader := e.group.Leader().ID; leader != "" {
		if _, isReported := e.reported.LoadOrStore(clusterID, true); !isReported {
			e.log.Error("a recovery has created a new cluster, but the old cluster of this node still has a leader; "+
				"stop one of the two clusters, and keep its data, because the other one lacks its writes since the recovery",
				"from", from, "its_cluster", clusterID, "cluster", own, "leader", leader, "condition", conditions.OldClusterRuns.Name)
		}
		e.conditions.Report(conditions.OldClusterRuns, conditions.Fault{
			Cause: fmt.Sprintf("%s is in cluster %s, and %s leads cluster %s", from, clusterID, leader, own)})
		return
	}
	e.isolated.Store(true) // first, so that no node is elected with the vote of this node
	e.group.Isolate()
	e.exclude(SupersededKey, clusterID, supersededError(own, clusterID))
}
