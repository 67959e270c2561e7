package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/gossip"
	"mainstem/cluster/peer"
	"mainstem/internal/tasks"
)

// joinTimeout limits a request to join, including the request from a member to the leader.
const joinTimeout = 15 * time.Second

// joinRequest is the request of a new node to become a member.
type joinRequest struct {
	NodeID      string `json:"node_id"`
	DirectoryID string `json:"directory_id"`
	PeerAddr    string `json:"peer_addr"`
	Level       byte   `json:"level"`                // Config.MaxLevel of the node
	Supported   byte   `json:"supported,omitempty"`  // feature level of its version
	ClusterID   string `json:"cluster_id,omitempty"` // of which the node was a member before
	Forwarded   bool   `json:"forwarded,omitempty"`  // by a member to the leader

	readReplica bool // sent as the method
}

func (q joinRequest) method() byte {
	if q.readReplica {
		return methodJoinAsReadReplica
	}
	return methodJoin
}

type joinResponse struct {
	ClusterID string `json:"cluster_id"`
	Level     byte   `json:"level,omitempty"` // featureLevels.agreed
}

// memberChanges changes the members of the cluster. All changes happen on the leader, one at a time.
type memberChanges struct {
	cfg       Config
	log       *slog.Logger
	group     *consensus.Group
	reports   *reportTable
	levels    *featureLevels
	addresses *addressBook
	conflicts gossip.Conflicts // new nodes with the node ID of a live member

	lock tasks.Mutex // held during a change, including its checks
}

// admit adds a new node as a non-voter. If it is a member already, it has lost its data directory
// and with it its log and its votes. Then the old member, including its vote, is removed first.
func (c *memberChanges) admit(clusterID string, q joinRequest) (joinResponse, error) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if !c.group.Status().LeaderReady {
		return joinResponse{}, peer.NoEffect(ErrNoLeader)
	}
	members := c.group.Members()
	old, returns := findMember(members, q.NodeID)
	if returns {
		if err := c.checkReplacement(old, q); err != nil {
			return joinResponse{}, err
		}
	}
	if err := c.checkAddress(members, q); err != nil {
		return joinResponse{}, err
	}
	done, err := c.levels.reserve(q)
	if err != nil {
		return joinResponse{}, err
	}
	defer done()
	if returns {
		c.log.Warn("a member has returned without its data; it becomes a non-voter", "member", q.NodeID, "directory",
			q.DirectoryID)
		if err := c.group.RemoveMember(old.ID); err != nil {
			return joinResponse{}, peer.NoEffect(fmt.Errorf("remove the old member %q: %w", q.NodeID, err))
		}
	}
	added := consensus.Member{ID: q.NodeID, Address: q.PeerAddr, ReadReplica: q.readReplica}
	if err := c.group.PutMember(added); err != nil {
		return joinResponse{}, peer.NoEffect(fmt.Errorf("add node %q: %w", q.NodeID, err))
	}
	c.log.Info("new member, a non-voter", "member", q.NodeID, "addr", q.PeerAddr, "read_replica", q.readReplica)
	return joinResponse{ClusterID: clusterID, Level: c.levels.agreedLevel()}, nil
}

// checkReplacement returns an error if the old member is alive. Then two nodes have the same node ID.
func (c *memberChanges) checkReplacement(old consensus.Member, q joinRequest) error {
	conflict := Conflict{Kind: DuplicateNodeID, NodeID: q.NodeID, PeerAddr: q.PeerAddr, OtherAddr: old.Address}
	if q.NodeID == c.cfg.NodeID {
		c.conflicts.Observe(conflict)
		return peer.Refuse("%q is the node ID of the leader; use another node ID for the new node", q.NodeID)
	}
	if r, ok := c.reports.recent(q.NodeID); ok && r.DirectoryID != q.DirectoryID {
		c.conflicts.Observe(conflict)
		return peer.NoEffect(fmt.Errorf("node ID %q was in use at %s less than %v ago; "+
			"use another node ID for the new node, or wait",
			q.NodeID, old.Address, c.reports.life))
	}
	c.conflicts.Forget(conflict)
	return nil
}

// checkAddress returns an error if a running member uses the address of a new node. The address of a
// member that has stopped or moved is available.
func (c *memberChanges) checkAddress(members []consensus.Member, q joinRequest) error {
	for _, m := range members {
		if m.ID != q.NodeID && c.currentAddress(m.ID) == q.PeerAddr {
			return peer.NoEffect(fmt.Errorf("member %q used the peer address %s less than %v ago; "+
				"let the new node advertise its own address, or wait", m.ID, q.PeerAddr, c.reports.life))
		}
	}
	return nil
}

// currentAddress returns the address that a running member reports and at which this node reaches
// it, or "".
func (c *memberChanges) currentAddress(id string) string {
	addr := c.addresses.addrOf(id)
	if r, ok := c.reports.recent(id); id == c.cfg.NodeID || ok && r.PeerAddr == addr {
		return addr
	}
	return ""
}

// run updates the members until ctx ends. groupMembership.Lead runs it while this node is the
// leader.
func (c *memberChanges) run(ctx context.Context) {
	for {
		c.update()
		select {
		case <-tasks.NextTick(c.cfg.StatusInterval):
		case <-ctx.Done():
			return
		}
	}
}

// update changes the addresses of members that have moved, and promotes non-voters that have caught
// up. A change that fails is repeated by the next call, and does not prevent other changes.
func (c *memberChanges) update() {
	members := c.group.Members()
	for _, m := range members {
		c.updateMember(m.ID)
	}
}

func (c *memberChanges) updateMember(id string) {
	c.lock.Lock()
	defer c.lock.Unlock()
	members := c.group.Members()
	m, ok := findMember(members, id)
	if !ok {
		return
	}
	switch addr := c.currentAddress(id); {
	case addr != "" && addr != m.Address:
		c.log.Info("member has moved", "member", id, "from", m.Address, "to", addr)
		m.Address = addr
	case !m.Voter && !m.ReadReplica && id != c.cfg.NodeID && c.canVote(id):
		c.log.Info("member has caught up; it becomes a voter", "member", id)
		m.Voter = true
	default:
		return
	}
	if err := c.group.PutMember(m); err != nil {
		c.log.Warn("the member was not changed", "member", id, "err", err)
	}
}

// canVote reports whether a member can become a voter: it is reachable, ready, not leaving and
// not damaged, and has been caught up for StabilizationTime.
func (c *memberChanges) canVote(id string) bool {
	r, ok := c.reports.recent(id)
	return ok && !r.leaving() && r.Damage == "" && r.NotReady == "" && !r.caughtUpSince.IsZero() &&
		time.Since(r.caughtUpSince) >= c.cfg.StabilizationTime
}

// remove removes a member. reports contains the voters that respond.
func (c *memberChanges) remove(ctx context.Context, id string, reports map[string]report,
) (removed consensus.Member, err error) {
	if err := c.lock.LockContext(ctx); err != nil {
		return removed, peer.NoEffect(err)
	}
	defer c.lock.Unlock()
	if !c.group.Status().LeaderReady {
		return removed, peer.NoEffect(ErrNoLeader)
	}
	members := c.group.Members()
	member, ok := findMember(members, id)
	if !ok {
		return removed, notMemberError(id)
	}
	if member.Voter {
		if err := c.checkQuorumWithout(id, members, reports); err != nil {
			return removed, err
		}
	}
	if id == c.cfg.NodeID {
		return member, errRemoveLeader
	}
	if err := c.group.RemoveMember(id); err != nil {
		return removed, err
	}
	c.log.Warn("member removed", "member", id)
	return member, nil
}

// checkQuorumWithout returns an error if the removal of a voter would leave too few reachable voters.
func (c *memberChanges) checkQuorumWithout(id string, members []consensus.Member, reports map[string]report) error {
	voters, reachable := 0, 0
	for _, m := range members {
		if !m.Voter || m.ID == id {
			continue
		}
		voters++
		r, responded := reports[m.ID]
		if m.ID == c.cfg.NodeID || responded && !r.leaving() && r.Stalled == "" {
			reachable++
		}
	}
	if voters == 0 {
		return peer.Refuse("node %q is the last voter of the cluster", id)
	}
	if quorum := voters/2 + 1; reachable < quorum {
		return peer.Refuse("without node %q, only %d of the remaining %d voters are reachable and up to date, and a quorum needs %d; "+
			"start other voters first",
			id, reachable, voters, quorum)
	}
	return nil
}
