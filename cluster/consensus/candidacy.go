package consensus

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// candidacyStep is the time between the candidacies of two voters after the process of the
	// leader has ended. They do not stand for election at the same time, because the votes could
	// split. The time of the writes of an election is added.
	candidacyStep = 200 * time.Millisecond
	// When a process ends, its connections may break a moment before its port closes.
	portChecks     = 5
	portCheckPause = 10 * time.Millisecond
)

// candidacy makes this node a candidate as soon as the process of the leader has ended, without
// waiting for the heartbeat timeout. The connections of such a leader break at once, and its port
// refuses new ones. An unnecessary candidacy costs one election. The other nodes vote according to
// the usual rules.
type candidacy struct {
	cfg       Config
	log       *slog.Logger
	node      *raftNode
	leader    *knownLeader
	peers     Peers
	suspects  chan string // leaders whose process may have ended
	declining atomic.Bool // see Group.DeclineLeadership
}

// connectionEnded is called after a connection from another member has ended.
func (c *candidacy) connectionEnded(from string) {
	if !c.leader.isLast(from) {
		return
	}
	select {
	case c.suspects <- from:
	default: // a check is already queued
	}
}

// run checks the process of the leader after its connection has ended.
func (c *candidacy) run(ctx context.Context) {
	for {
		select {
		case id := <-c.suspects:
			if c.leader.isLast(id) && !c.declining.Load() {
				c.replaceDead(ctx, id)
			}
		case <-ctx.Done():
			return
		}
	}
}

// replaceDead makes this node a candidate if the process of the leader has ended.
func (c *candidacy) replaceDead(ctx context.Context, leader string) {
	if !c.processEnded(ctx, leader) {
		return
	}
	position := c.position(leader)
	if position < 0 {
		return
	}
	c.waitForEarlierVoters(ctx, position, leader)
	r := c.node.current.Load()
	if !c.leader.isLast(leader) || r.State() != raft.Follower || !c.processEnded(ctx, leader) {
		return
	}
	c.log.Info("the process of the leader has ended; this node becomes a candidate", "leader", leader)
	if err := c.node.startElection(); err != nil {
		c.log.Debug("this node could not become a candidate; it will after the heartbeat timeout", "err", err)
	}
}

// waitForEarlierVoters returns when the voters before this one had time to become the leader, or when there
// is a new leader.
func (c *candidacy) waitForEarlierVoters(ctx context.Context, position int, leader string) {
	timer := time.NewTimer(time.Duration(position) * (candidacyStep + c.node.electionTime()))
	defer timer.Stop()
	for {
		now := c.leader.get()
		if !c.leader.isLast(leader) {
			return
		}
		select {
		case <-timer.C:
			return
		case <-now.Changed:
		case <-ctx.Done():
			return
		}
	}
}

// processEnded reports whether a member does not listen, although its host responds.
func (c *candidacy) processEnded(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, candidacyStep)
	defer cancel()
	for range portChecks {
		if c.peers.PortClosed(ctx, id) {
			return true
		}
		select {
		case <-time.After(portCheckPause):
		case <-ctx.Done():
			return false
		}
	}
	return false
}

// position returns the position of this node among the voters without the leader. It returns -1 if
// this node is not a voter.
func (c *candidacy) position(leader string) int {
	servers := c.node.servers()
	var voters []string
	for _, v := range servers {
		if v.Suffrage == raft.Voter && string(v.ID) != leader {
			voters = append(voters, string(v.ID))
		}
	}
	slices.Sort(voters)
	return slices.Index(voters, c.cfg.NodeID)
}
