package consensus

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// electionSyncs is the time that an election may take, in fsyncs. The candidate stores its vote, and then the voters
	// store theirs. Each of them can have to finish another write first.
	electionSyncs = 2*stableSyncs + 4
	// syncTimeMax limits the effect of a disk on the timeouts. A slower disk counts as one that does not respond.
	syncTimeMax = 3 * time.Second
)

// timeouts lengthens the waits of Raft for a disk, so that they fit the disks of the members. Each node measures its own
// disk, and has the values of the others from their reports. With the default settings, nothing changes up to 50 ms for an fsync.
//
// The heartbeat timeout and the lease stay as configured, because heartbeats wait for no disk.
type timeouts struct {
	own writeTimes

	// Both are times of an fsync in nanoseconds, as of the last call of adaptTimeouts.
	ofSuccessors atomic.Int64 // of the fastest quorum without this node
	ofElection   atomic.Int64 // that, or of this node if it is slower

	reloading sync.Mutex // held during a change of the configuration of Raft
}

// ElectionTimeout returns Config.ElectionTimeout, or the longer time that an election needs on the disks of the voters.
func (g *Group) ElectionTimeout() time.Duration { return g.node.electionTimeout() }

// ElectionTime returns how long the writes of an election may take. It is almost 0 on fast disks.
func (g *Group) ElectionTime() time.Duration { return g.node.electionTime() }

// SyncTime returns the value for Report.SyncTime.
func (g *Group) SyncTime() time.Duration { return g.node.timeouts.own.expected() }

func (n *raftNode) electionTime() time.Duration {
	return electionTimeFor(time.Duration(n.timeouts.ofElection.Load()))
}

func electionTimeFor(sync time.Duration) time.Duration { return electionSyncs * min(sync, syncTimeMax) }

func (n *raftNode) electionTimeout() time.Duration {
	return max(n.cfg.ElectionTimeout, n.electionTime())
}

// blockedLimit returns the time after which a write to the log counts as blocked. The own disk has no influence: a slow leader
// is replaced if the other voters are faster, and stays if they are equally slow.
func (n *raftNode) blockedLimit() time.Duration {
	return max(blockedElections*n.cfg.ElectionTimeout, electionTimeFor(time.Duration(n.timeouts.ofSuccessors.Load())))
}

// adaptTimeouts applies the current measurements. It is called after each report of a member, and after each write of a term
// or a vote. It does not block.
func (n *raftNode) adaptTimeouts(reports *reports) {
	r := n.current.Load()
	if r == nil {
		return
	}
	t := &n.timeouts
	t.reloading.Lock()
	defer t.reloading.Unlock()
	successors := syncTimeOfSuccessors(n.cfg.NodeID, n.servers(), reports)
	t.ofSuccessors.Store(int64(successors))
	t.ofElection.Store(int64(max(successors, t.own.expected())))
	if err := setElectionTimeout(r.Raft, n.electionTimeout()); err != nil {
		n.log.Debug("the election timeout was not changed", "err", err)
	}
}

// syncTimeOfSuccessors returns the time of an fsync on the slowest member of the fastest quorum without self. If too few
// voters are reachable, all of them count.
func syncTimeOfSuccessors(self string, servers []raft.Server, reports *reports) time.Duration {
	var times []time.Duration
	voters := 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if took, isRecent := reports.syncTime(string(s.ID)); isRecent && string(s.ID) != self {
			times = append(times, took)
		}
	}
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	return times[min(voters/2, len(times)-1)]
}

// setElectionTimeout changes the timeout of Raft. It ignores a small decrease.
//
// A candidate keeps its timer unless the heartbeat timeout becomes shorter. After one long write, it would wait for many seconds
// on a disk that has recovered. The heartbeat timeout is therefore raised by a millisecond and lowered again.
func setElectionTimeout(r *raft.Raft, timeout time.Duration) error {
	c := r.ReloadableConfig()
	before := c.ElectionTimeout
	c.ElectionTimeout = max(timeout, c.HeartbeatTimeout)
	switch {
	case c.ElectionTimeout > before:
		return r.ReloadConfig(c)
	case c.ElectionTimeout >= before-before/10:
		return nil
	}
	raised := c
	raised.HeartbeatTimeout += time.Millisecond
	raised.ElectionTimeout += time.Millisecond
	if err := r.ReloadConfig(raised); err != nil {
		return err
	}
	return r.ReloadConfig(c)
}
