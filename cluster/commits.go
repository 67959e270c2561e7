package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"mainstem/internal/conditions"
)

// A voter that responds does not always store new entries: it can be far behind, receive a snapshot, or wait for its disk.
// Such a member is stalled. It counts neither for the failure tolerance nor for a stop, a removal or a transfer of the
// leadership, and its full disk rejects no data.

// stalledBehind is Member.Stalled for a member that lacks entries which were committed a while ago.
const stalledBehind = "has not stored the committed entries yet"

// nodeWritesFix is the remedy if writes fail on one node only. A restart of the leader could then cost the quorum.
const nodeWritesFix = "send clients to the other nodes, and check the disk and the network of this one"

// commitHistory has the recent values of the highest index that any member has applied. The number of missing entries
// would not show whether a member is stalled, because a few entries can have gigabytes.
type commitHistory struct {
	life time.Duration // within which a member stores a committed entry

	mu     sync.Mutex     // guards the fields below
	old    uint64         // the highest index that is older than life, or is from before the start
	recent []commitSample // ascending
}

type commitSample struct {
	index uint64
	at    time.Time
}

// observe records that a member has applied an index.
func (h *commitHistory) observe(applied uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.expire()
	if n := len(h.recent); applied > h.old && (n == 0 || applied > h.recent[n-1].index) {
		h.recent = append(h.recent, commitSample{applied, time.Now()})
	}
}

// stalled returns Member.Stalled for the present end of the log of a member, and the reason that the member has found.
func (h *commitHistory) stalled(logEnd uint64, reason string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.expire()
	if reason == "" && logEnd < h.old {
		return stalledBehind
	}
	return reason
}

// expire moves the samples that are older than life to old. The caller holds mu.
func (h *commitHistory) expire() {
	for len(h.recent) > 0 && time.Since(h.recent[0].at) > h.life {
		h.old, h.recent = h.recent[0].index, h.recent[1:]
	}
}

// CanCommit reports whether the member is a voter that stores new entries.
func (m Member) CanCommit() bool { return m.Voter && m.Reachable && m.Stalled == "" }

// commitProblem returns why the leader commits no entries, or nil. Only the leader decides, because it can reach other
// members than this node.
func (n *Node) commitProblem() error {
	if leader := n.group.Leader().ID; leader != n.cfg.NodeID {
		if r, ok := n.reports.recent(leader); ok && r.NoCommit != "" {
			return errors.New(r.NoCommit)
		}
		return nil
	}
	var members []Member
	for _, m := range n.group.Members() {
		members = append(members, n.statusOf(m))
	}
	voters, reachable := countVoters(members)
	able := countCommitters(members)
	switch {
	case able < reachable && able <= voters/2: // Without enough reachable voters, Raft ends the leadership.
		return fmt.Errorf("only %d of %d voters store new entries", able, voters)
	case n.group.Status().WritesFail:
		return errors.New("the entries of the leader are not committed")
	}
	return nil
}

// writeFault returns why writes fail on this node, or the zero value. It judges by results: the readiness
// of the leader, which includes the results of its writes, and the results of the writes that this node forwards.
func (n *Node) writeFault() conditions.Fault {
	leader := n.group.Leader()
	r, isReported := n.reports.recent(leader.ID)
	// A new leader can still be known by a report from before its election.
	isSettled := n.cfg.Now().Sub(leader.Since) > n.cfg.OutageLimit()
	notReady := ""
	if leader.ID == n.cfg.NodeID {
		if err := n.Ready(); err != nil {
			notReady = err.Error()
		}
	} else if isReported && isSettled {
		notReady = r.NotReady
	}
	const prefix = "The cluster accepts no writes, because "
	switch noCommit, split := n.commitProblem(), n.CheckSplit(); {
	case split != nil: // Another cluster may accept writes, and no restart helps.
		return conditions.Fault{Fix: splitFix, Cause: fmt.Sprintf("Node %s accepts no writes: %v", n.cfg.NodeID, split)}
	case leader.ID == "" && isSettled: // This has its own text and its own alert.
	case (noCommit != nil || notReady != "") && n.hasMissedElection():
		return conditions.Fault{Fix: nodeWritesFix,
			Cause: fmt.Sprintf("Node %s accepts no writes, because it has missed a leader election", n.cfg.NodeID)}
	case noCommit != nil:
		return conditions.Fault{IsOfCluster: true, Cause: prefix + noCommit.Error()}
	case notReady != "":
		return conditions.Fault{IsOfCluster: true, Cause: fmt.Sprintf("%sits leader %s is not ready: %s", prefix, leader.ID, notReady)}
	case n.group.Status().WritesFail:
		return conditions.Fault{Fix: nodeWritesFix, Cause: fmt.Sprintf("Node %s accepts no writes, because none has succeeded through it for %v",
			n.cfg.NodeID, n.cfg.OutageLimit())}
	}
	return conditions.Fault{}
}

// hasMissedElection reports whether a member is in a later term, so that this node's view of the leader is outdated. A node
// whose disk hangs cannot store the new term.
func (n *Node) hasMissedElection() bool {
	term := n.group.Status().Term
	return slices.ContainsFunc(n.reports.allRecent(), func(r memberReport) bool { return r.Term > term })
}

// claimsOutage reports whether a condition says that the whole cluster accepts no writes.
func claimsOutage(c conditions.Condition) bool {
	return c.Kind == conditions.WritesFail.Name && c.Node == ""
}

func (n *Node) writeFaults() []conditions.Fault {
	if errors.Is(n.CheckSplit(), ErrSplitUnknown) { // Each restored node starts like this.
		return nil
	}
	if f := n.writeFault(); f.Cause != "" {
		return []conditions.Fault{f}
	}
	return nil
}

func countCommitters(members []Member) (n int) {
	for _, m := range members {
		if m.CanCommit() {
			n++
		}
	}
	return n
}
