package gossip

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// ConflictsMax limits the number of conflicts that a node stores and reports.
	ConflictsMax = 16
	// conflictConfirmTime is the time for which a conflict must repeat before it is reported. A node
	// that returns with a new address or without its data conflicts with its old entry for a few seconds.
	conflictConfirmTime = 6 * time.Second
	// conflictLife is the time without a repetition after which a conflict counts as solved.
	conflictLife = 30 * time.Second
)

// ConflictKind is the reason why a node is refused.
type ConflictKind string

// The values of ConflictKind.
const (
	DuplicateNodeID ConflictKind = "duplicate_node_id"
	OtherCluster    ConflictKind = "other_cluster"
)

// Conflict describes a node that is refused because of a mistake in the setup.
type Conflict struct {
	Kind      ConflictKind `json:"kind"`
	NodeID    string       `json:"node_id"`
	PeerAddr  string       `json:"peer_addr"`
	ClusterID string       `json:"cluster_id,omitempty"` // only for OtherCluster
	OtherAddr string       `json:"other_addr,omitempty"` // only for DuplicateNodeID: the other node with this ID
}

// String describes the conflict for operators.
func (c Conflict) String() string {
	if c.Kind == OtherCluster {
		return fmt.Sprintf("a join address connects this cluster with another cluster, %s (node %q at %s)",
			c.ClusterID, c.NodeID, c.PeerAddr)
	}
	return fmt.Sprintf("the node at %s uses the node ID %q, and so does the node at %s", c.PeerAddr, c.NodeID, c.OtherAddr)
}

// Subject names the nodes. It is the same whichever of the two has seen the other.
func (c Conflict) Subject() string {
	if c.OtherAddr == "" {
		return c.NodeID + " at " + c.PeerAddr
	}
	return c.NodeID + " at " + min(c.PeerAddr, c.OtherAddr) + " and " + max(c.PeerAddr, c.OtherAddr)
}

// Fix says how an operator solves the conflict.
func (c Conflict) Fix() string {
	if c.Kind == OtherCluster {
		return "correct --join on the nodes of both clusters, and check that no load balancer sends clients to both; " +
			`after a restore, see "Old nodes are still running" in docs/guides/backup.md`
	}
	return "stop the node that was added last, and start it with its own --node-id and a new data directory; " +
		"a cloned machine has logged at its start that its data directory was last used at another address"
}

// Key is equal for conflicts with the same cause, such as all nodes of one other cluster.
func (c Conflict) Key() string {
	if c.Kind == OtherCluster {
		return string(c.Kind) + " " + c.ClusterID
	}
	return string(c.Kind) + " " + c.Subject()
}

// Conflicts holds the recent conflicts. The zero value is empty.
type Conflicts struct {
	mu   sync.Mutex // guards seen
	seen map[string]seenConflict
}

type seenConflict struct {
	Conflict
	first, last time.Time
}

// Observe records that a node was refused now.
func (t *Conflicts) Observe(c Conflict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire()
	s, known := t.seen[c.Key()]
	if !known {
		if len(t.seen) >= ConflictsMax {
			return
		}
		s = seenConflict{Conflict: c, first: time.Now()}
	}
	if t.seen == nil {
		t.seen = map[string]seenConflict{}
	}
	s.last = time.Now()
	t.seen[c.Key()] = s
}

// Forget removes a conflict that is solved.
func (t *Conflicts) Forget(c Conflict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.seen, c.Key())
}

// List returns the conflicts that have repeated for some seconds, sorted by key.
func (t *Conflicts) List() (list []Conflict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire()
	for _, s := range t.seen {
		if s.last.Sub(s.first) >= conflictConfirmTime {
			list = append(list, s.Conflict)
		}
	}
	slices.SortFunc(list, func(a, b Conflict) int { return cmp.Compare(a.Key(), b.Key()) })
	return list
}

// expire removes the conflicts that have ended. The caller holds mu.
func (t *Conflicts) expire() {
	maps.DeleteFunc(t.seen, func(_ string, s seenConflict) bool { return time.Since(s.last) > conflictLife })
}
