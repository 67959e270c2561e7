package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/internal/conditions"
	"mainstem/internal/diskspace"
)

// The alerts in deploy/prometheus use the same limits.
const (
	// BackupAgeMax is the age from which the last backup is too old.
	BackupAgeMax = 26 * time.Hour
	// ClockOffsetMax is the difference between two clocks that needs no attention.
	ClockOffsetMax      = time.Second
	clockOffsetCritical = 30 * time.Second // A leader may be at most 60 s ahead of the others.
)

const seeLostMajority = `see "A majority is lost" in docs/guides/troubleshooting.md`

// memberFault is a fault of a kind with IsOfMembers.
type memberFault struct {
	kind *conditions.Kind
	conditions.Fault
}

// watchConditions adds what a node finds out about the cluster to its list.
func watchConditions(list *conditions.List, status func() Status, now func() time.Time, offsets func() map[string]time.Duration) {
	for _, k := range conditions.Kinds() {
		if !k.IsOfMembers {
			continue
		}
		list.Watch(k, func() (faults []conditions.Fault) {
			for _, f := range memberFaults(status(), now()) {
				if f.kind == k {
					faults = append(faults, f.Fault)
				}
			}
			return faults
		})
	}
	list.Watch(conditions.ClockSkew, func() []conditions.Fault { return clockFaults(status(), offsets()) })
}

// lastStatus returns the status that watchSummary has seen last.
func (n *Node) lastStatus() Status { return *cmp.Or(n.summary.last.Load(), &Status{}) }

// measuredOffsets omits the clocks of members that do not respond to this node. Their reading can have any delay.
func (n *Node) measuredOffsets() map[string]time.Duration {
	offsets := n.group.ClockOffsets()
	maps.DeleteFunc(offsets, func(id string, _ time.Duration) bool { return n.reports.hasFailed(id) })
	return offsets
}

// reportedConditions returns the lists of this node and of the reachable members.
func (n *Node) reportedConditions(members []Member) []conditions.Condition {
	all := n.cfg.Conditions.Current()
	for _, m := range members {
		if r, ok := n.reports.recent(m.NodeID); ok {
			all = append(all, r.Conditions...)
		}
	}
	return all
}

// conditionsOf returns the conditions of a cluster. It derives those of members from the status itself, so that
// they agree with its other fields. The lists, which are up to a second old, add their start.
func conditionsOf(st Status, reported []conditions.Condition, now time.Time) []conditions.Condition {
	all := []conditions.Condition{}
	for _, f := range memberFaults(st, now) {
		all = append(all, f.kind.Condition("", f.Fault, now))
	}
	for i := range all {
		for _, r := range reported {
			if r.Is(all[i]) && (all[i].Since.IsZero() || r.Since.Before(all[i].Since)) {
				all[i].Since = r.Since
			}
		}
	}
	merged := conditions.Merge(reported)
	for _, c := range merged {
		if !conditions.KindOf(c).IsOfMembers && !isReachedElsewhere(c, merged) {
			all = append(all, c)
		}
	}
	return all
}

// isReachedElsewhere reports whether one node finds a limit of the cluster near, and another one has reached it.
func isReachedElsewhere(c conditions.Condition, all []conditions.Condition) bool {
	reached := conditions.Condition{Kind: conditions.LimitReached.Name, Subject: c.Subject, Node: c.Node}
	return c.Kind == conditions.LimitNear.Name && slices.ContainsFunc(all, reached.Is)
}

// memberFaults returns what is wrong with the members in a status.
func memberFaults(st Status, now time.Time) (faults []memberFault) {
	add := func(k *conditions.Kind, subject, message, fix string) {
		faults = append(faults, memberFault{k, conditions.Fault{Subject: subject, Cause: message, Fix: fix, IsOfCluster: true}})
	}
	if st.Waiting != nil {
		add(conditions.NotAMember, st.NodeID, st.Waiting.Message, st.Waiting.Fix)
	}
	for _, m := range st.Members {
		if kind, message, fix := problemOf(m); kind != nil {
			name := m.NodeID
			if m.ReadReplica {
				name = "read replica " + name
			}
			add(kind, m.NodeID, name+" "+message, fix)
			if kind == conditions.MemberDiskSpace && m.Voter && m.Disk.Level == diskspace.Full {
				faults[len(faults)-1].Severity = conditions.Critical
			}
		}
	}
	for _, c := range st.Conflicts {
		add(conditions.NodeRefused, c.Subject(), c.String(), c.Fix())
	}
	if len(withoutReadReplicas(st.Members)) == 2 {
		add(conditions.TwoVoters, "", "two nodes tolerate no failure", "")
	}
	if age := backupAge(st.Members, now); age > BackupAgeMax {
		add(conditions.BackupStale, "", "the last backup is "+FormatAge(age)+" old", "")
	}
	return faults
}

// problemOf returns the most important problem of a member, without its name, or nil. Without a fix, that of the kind applies.
func problemOf(m Member) (kind *conditions.Kind, message, fix string) {
	switch {
	case m.OtherJoinToken:
		return conditions.JoinTokenDiffers, "has another join token", ""
	case m.isEmpty:
		return conditions.MemberUnreachable, "runs without its data, and only a leader can add it again",
			"start the voters that have their data; if they are no majority, " + seeLostMajority
	case !m.Reachable && m.UnreachableCause != "":
		return conditions.MemberUnreachable, "is unreachable", fmt.Sprintf("at %s, %s; %s", m.PeerAddr, m.UnreachableCause, m.UnreachableFix)
	case !m.Reachable:
		return conditions.MemberUnreachable, "is unreachable", "start the node, or check the network to " + m.PeerAddr
	case m.Damage != "":
		return conditions.MemberDamaged, "has a damaged database", ""
	case m.Snapshot.TotalBytes > 0:
		return conditions.MemberBehind, describeSnapshot(m.Snapshot), snapshotFix
	case m.Stalled != "" && (m.Voter || m.Stalled != stalledBehind):
		return conditions.MemberBehind, m.Stalled,
			"wait, or check its disk, its log, and the bandwidth, latency and MTU of its network: docs/runbooks/ApplyLag.md"
	case m.Disk.Level == diskspace.Full, m.Disk.Level == diskspace.Low:
		return conditions.MemberDiskSpace, fmt.Sprintf("needs disk space (%v)", m.Disk), ""
	case !m.Voter && !m.ReadReplica:
		return conditions.MemberBehind, "is not a voter yet", "wait until it has caught up"
	case m.behind:
		return conditions.MemberBehind, fmt.Sprintf("is %d log entries behind", m.Lag),
			"wait, or check its disk, its load, and the bandwidth and latency of its network: docs/runbooks/ApplyLag.md"
	}
	return nil, "", ""
}

const snapshotFix = "wait, and stop no running node until it has caught up: docs/runbooks/ApplyLag.md"

func describeSnapshot(p consensus.SnapshotProgress) string {
	return fmt.Sprintf("receives a snapshot (%s of %s)", FormatBytes(p.ReceivedBytes), FormatBytes(p.TotalBytes))
}

// backupAge returns 0 without a backup, and if a member may have a newer one than this node knows of.
func backupAge(members []Member, now time.Time) time.Duration {
	var newest time.Time
	for _, m := range members {
		if !m.reportsBackup {
			return 0
		}
		if m.LastBackup.After(newest) {
			newest = m.LastBackup
		}
	}
	if newest.IsZero() {
		return 0
	}
	return now.Sub(newest)
}

// clockFaults returns only the largest difference. If one clock is wrong, its node measures a difference to all others.
func clockFaults(st Status, offsets map[string]time.Duration) []conditions.Fault {
	var largest time.Duration
	var ahead, behind string
	for _, id := range slices.Sorted(maps.Keys(offsets)) {
		isReachable := slices.ContainsFunc(st.Members, func(m Member) bool { return m.NodeID == id && m.Reachable })
		if offset := offsets[id]; isReachable && offset.Abs() > largest {
			largest, ahead, behind = offset.Abs(), id, st.NodeID
			if offset < 0 {
				ahead, behind = behind, ahead
			}
		}
	}
	if largest <= ClockOffsetMax {
		return nil
	}
	f := conditions.Fault{IsOfCluster: true,
		Cause: fmt.Sprintf("the clock of %s is %s ahead of the clock of %s", ahead, largest.Round(time.Millisecond), behind)}
	if largest > clockOffsetCritical {
		f.Severity = conditions.Critical
	}
	return []conditions.Fault{f}
}
