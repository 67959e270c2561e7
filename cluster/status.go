package cluster

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/gossip"
	"mainstem/internal/conditions"
)

// Status describes the cluster as this node sees it.
type Status struct {
	Summary          Summary  `json:"summary"`
	NodeID           string   `json:"node_id"`
	ClusterID        string   `json:"cluster_id"`
	Leader           string   `json:"leader"` // "" if no leader is known
	Term             uint64   `json:"term"`
	CommitIndex      uint64   `json:"commit_index"`
	AppliedIndex     uint64   `json:"applied_index"`
	LastIndex        uint64   `json:"last_index"`
	FailureTolerance int      `json:"failure_tolerance"`
	OutOfSpace       []string `json:"out_of_space"` // voters whose full disks prevent new data
	Members          []Member `json:"members"`

	Conflicts []Conflict `json:"conflicts"`         // nodes that are refused because of a mistake in the setup
	Waiting   *Problem   `json:"waiting,omitempty"` // why this node is not a member yet

	// Conditions are all that is wrong with the members.
	Conditions []conditions.Condition `json:"conditions"`
	// Concerns repeat the conditions of limits and tasks.
	Concerns []Concern `json:"concerns,omitempty"`

	// UpgradeNotFinal says why the cluster has not reached the feature level of this node, or is "".
	UpgradeNotFinal string `json:"upgrade_not_final,omitempty"`
}

// Member describes one member of the cluster. The values of an unreachable member are from its last
// report.
type Member struct {
	NodeID    string `json:"node_id"`
	PeerAddr  string `json:"peer_addr"`
	HTTPAddr  string `json:"http_addr"`
	Version   string `json:"version"`
	Level     byte   `json:"level"` // highest feature level that it supports, or the one that it holds; 0 if unknown
	Voter     bool   `json:"voter"`
	Leader    bool   `json:"leader"`
	Reachable bool   `json:"reachable"` // from this node
	Applied   uint64 `json:"applied"`
	Lag       uint64 `json:"lag"` // log entries behind the most advanced member
	Disk      Disk   `json:"disk"`
	Damage    string `json:"damage,omitempty"` // of its database, which then serves no reads

	// Stalled says why a reachable member stores no new entries, for example "receives a snapshot". A voter then does not
	// count for the failure tolerance.
	Stalled string `json:"stalled,omitempty"`

	// Snapshot is the progress of the copy of the database that a reachable member is receiving, or the zero value.
	Snapshot consensus.SnapshotProgress `json:"snapshot,omitzero"`

	// HoldsLevel is true if Config.MaxLevel keeps Level below the level of its version.
	HoldsLevel bool `json:"holds_level,omitempty"`

	// ReadReplica is true for a member that never becomes a voter.
	ReadReplica bool `json:"read_replica,omitempty"`

	// UnreachableSeconds is the age of the last report of an unreachable member. It is 0 if this node
	// has received no report since its start.
	UnreachableSeconds int64 `json:"unreachable_seconds,omitempty"`

	// UnreachableCause says why a member is unreachable, as far as this node can tell, and UnreachableFix what to do.
	UnreachableCause string `json:"unreachable_cause,omitempty"`
	UnreachableFix   string `json:"unreachable_fix,omitempty"`

	// MayRun is true if UnreachableCause is no sign that the member has stopped: it refuses this node, or the DNS of this node fails.
	MayRun bool `json:"may_run,omitempty"`

	// OtherJoinToken is true if this node and the member have no join token in common. Open connections
	// between them continue, but they cannot connect again.
	OtherJoinToken bool `json:"other_join_token,omitempty"`

	// LastBackup is the time of the last backup that was read from the member.
	LastBackup time.Time `json:"last_backup,omitzero"`
	// reportsBackup is false before the first report.
	reportsBackup bool

	LogEnd uint64          `json:"-"` // index of its last log entry
	Purged uint64          `json:"-"` // Local.Purged of the member
	Note   json.RawMessage `json:"-"` // Local.Note of the member; nil for this node

	CleanIndex uint64 `json:"-"` // Local.CleanIndex of the member

	ReachesTier   bool `json:"-"` // Local.ReachesTier of the member; false for this node
	HasQuarantine bool `json:"-"` // Local.HasQuarantine of the member

	// isEmpty is true for an unreachable voter that runs without its data while there is no leader.
	isEmpty bool

	// behind is true if the member lagged by more than ReadyLagMax entries when its report arrived. Lag
	// also counts the entries since then.
	behind bool
}

// Status returns the status of the cluster. It sends no requests: the members report to each other
// at each StatusInterval.
func (n *Node) Status(context.Context) Status {
	leader, raft := n.group.Leader().ID, n.group.Status()
	st := Status{
		NodeID: n.cfg.NodeID, ClusterID: n.identity.clusterID(), Leader: leader,
		Term: raft.Term, CommitIndex: raft.CommitIndex, LastIndex: raft.LastIndex, AppliedIndex: n.machine.AppliedIndex(),
		OutOfSpace: append([]string{}, n.space.fullVoters()...), Members: []Member{},
	}
	members := n.group.Members()
	head := st.AppliedIndex
	for _, member := range members {
		m := n.statusOf(member)
		m.Leader = m.NodeID == leader
		head = max(head, m.Applied)
		st.Members = append(st.Members, m)
	}
	for i := range st.Members {
		m := &st.Members[i]
		m.Lag = head - m.Applied
		if m.NodeID == st.NodeID {
			m.behind = m.Lag > n.cfg.ReadyLagMax
		}
	}
	if leader == "" && raft.LastIndex > 1 { // The other voters of a new cluster are empty too.
		markEmptyVoters(st.Members, n.discovery.Nodes())
	}
	st.FailureTolerance = failureTolerance(st.Members)
	st.Conflicts = n.conflicts(st.Members)
	if len(members) == 0 && raft.Incoming.TotalBytes > 0 { // An empty node learns the members from its snapshot.
		st.Waiting = &Problem{Message: st.NodeID + " " + describeSnapshot(raft.Incoming), Fix: snapshotFix}
	} else if !n.admission.isMember() {
		st.Waiting = n.admission.waiting.Load()
	}
	st.UpgradeNotFinal = n.levels.whyNotFinal(st.Members)
	fault, reported := n.writeFault(), n.reportedConditions(st.Members)
	if leader != "" && fault.Cause == "" { // Such a claim is outdated, or is about a leader that was replaced.
		reported = slices.DeleteFunc(reported, claimsOutage)
	}
	st.Conditions = conditionsOf(st, reported, n.cfg.Now())
	st.Concerns = concernsOf(st.Conditions)
	st.FailureTolerance = toleranceWithCuts(st)
	st.Summary = n.summary.summarize(st, fault.Cause, n.cfg.Now())
	return st
}

// markEmptyVoters marks the voters that have returned without their data. They answer only through gossip.
func markEmptyVoters(members []Member, nodes []gossip.Node) {
	for i, m := range members {
		isNew := func(n gossip.Node) bool { return n.NodeID == m.NodeID && n.ClusterID == "" }
		members[i].isEmpty = m.Voter && !m.Reachable && slices.ContainsFunc(nodes, isNew)
	}
}

func (n *Node) statusOf(member consensus.Member) Member {
	m := Member{NodeID: member.ID, PeerAddr: member.Address, Voter: member.Voter, ReadReplica: member.ReadReplica}
	if m.NodeID == n.cfg.NodeID {
		m.HTTPAddr, m.Version, m.Reachable, m.Applied = n.cfg.AdvertiseHTTP, n.cfg.Version, true, n.machine.AppliedIndex()
		m.Level, m.Disk, m.Damage = n.levels.offered(), n.cfg.Local.Disk(), n.cfg.Health.Damage()
		m.HasQuarantine, m.HoldsLevel, m.CleanIndex = n.cfg.Local.HasQuarantine(), n.levels.holds(), n.cfg.Local.CleanIndex()
		m.LastBackup, m.reportsBackup = n.cfg.Local.LastBackupTime(), true
		raft := n.group.Status()
		m.Purged, m.LogEnd, m.Stalled = n.cfg.Local.Purged(), raft.LastIndex, n.reports.commits.stalled(raft.LastIndex, raft.Stalled)
		m.Snapshot = raft.Incoming
		return m
	}
	m.OtherJoinToken = n.reports.hasOtherJoinToken(m.NodeID)
	if r, ok := n.reports.get(m.NodeID); ok {
		m.HTTPAddr, m.Version, m.Reachable, m.Applied = r.HTTPAddr, r.Version, n.reports.isRecent(r), r.Applied
		m.Level, m.Disk, m.Damage, m.Note = r.Level, r.Disk, r.Damage, r.Note
		m.Purged, m.ReachesTier, m.LogEnd, m.Stalled = r.Purged, r.ReachesTier, r.LogEnd, r.Stalled
		m.HasQuarantine, m.HoldsLevel, m.CleanIndex = r.HasQuarantine, r.HoldsLevel, r.CleanIndex
		m.LastBackup, m.reportsBackup = r.LastBackup, true
		m.behind = r.caughtUpSince.IsZero()
		if m.Reachable {
			m.Snapshot = r.Snapshot
		} else {
			m.UnreachableSeconds, m.Stalled = int64(time.Since(r.at).Seconds()), ""
		}
	}
	if !m.Reachable {
		m.UnreachableCause, m.UnreachableFix, m.MayRun = n.reports.explainAbsence(m.NodeID)
	}
	return m
}

// failureTolerance returns the number of committing voters that can fail before the cluster stops
// accepting writes.
func failureTolerance(members []Member) int {
	voters, _ := countVoters(members)
	return max(0, countCommitters(members)-(voters/2+1))
}

func countVoters(members []Member) (voters, reachable int) {
	for _, m := range members {
		if m.Voter {
			voters++
			if m.Reachable {
				reachable++
			}
		}
	}
	return voters, reachable
}

// Leader returns the leader and the time at which this node detected it.
func (n *Node) Leader() (id string, since time.Time, known bool) {
	leader := n.group.Leader()
	return leader.ID, leader.Since, leader.ID != ""
}

// LeaderContact returns the time, by the clock of this node, of the last contact with a leader. ok is
// false if there was none.
func (n *Node) LeaderContact() (at time.Time, ok bool) {
	at = n.group.LeaderContact()
	return at, !at.IsZero()
}

// LatestClock returns the latest time that any member would write into the log now if it were the
// leader.
func (n *Node) LatestClock() time.Time { return n.group.LatestTime() }

// LeaderProgress returns the applied index while this node is the leader, and 0 otherwise.
func (n *Node) LeaderProgress() uint64 { return n.group.LeaderProgress() }

// ownInfo returns what this node publishes with gossip.
func (n *Node) ownInfo() gossip.Node {
	id := n.identity.get()
	info := gossip.Node{
		NodeID: id.NodeID, ClusterID: id.ClusterID, DirectoryID: id.DirectoryID, PeerAddr: n.cfg.AdvertisePeer,
		HTTPAddr: n.cfg.AdvertiseHTTP, Expect: n.cfg.BootstrapExpect, Version: n.cfg.Version,
	}
	if id.ClusterID == "" { // Members report their level, and their metadata has no room to spare.
		info.Level = n.levels.offered()
	}
	return info
}
