package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mainstem/cluster"
)

// lagWarning is a number of log entries. The alert ApplyLag uses the same.
const lagWarning = 1000

// clusterChecks compare the members with each other.
func clusterChecks() []check {
	return []check{
		{name: "availability", ok: "all members respond", run: ofVoters(checkAvailability),
			risk: "the cluster stops accepting writes when a majority of its voters fails",
			fix:  "check the address and the scheme (http or https) of --url, that the process runs, and its log"},
		{name: "peer connections", needs: everyAdmitted, ok: "all members can connect to each other",
			run:  ofVoters(checkPeerConnections),
			risk: "the cluster stops accepting writes if the leader cannot reach a majority of the voters",
			fix: "if there is a problem with the join tokens, solve it first; " +
				"then check the network, the firewall and the certificates between their peer ports"},
		{name: "join tokens", needs: everyAdmitted, ok: "the nodes have a common join token, or need none",
			run:  checkJoinTokens,
			risk: "the nodes do not find each other with gossip, and cannot connect again after an interruption",
			fix: "write the same content to the file of cluster.join_token_file on every node; " +
				"a restart is not necessary: docs/security.md"},
		{name: "leader", needs: everyAdmitted, ok: "all nodes are in the same cluster and have a leader",
			run:  ofVoters(checkLeader),
			risk: "without a leader, the cluster accepts no writes",
			fix: "run this command again, because an election takes some seconds; " +
				"then check the connections between the voters: docs/runbooks/NoLeader.md"},
		{name: "membership", needs: everyStatus, ok: "no node waits for a cluster or is refused", run: checkMembership,
			risk: "a node that is not a member serves no requests and holds no copy of the data",
			fix:  "start all nodes of a new cluster with the same --bootstrap-expect and --join"},
		{name: "failure tolerance", needs: anyStatus, run: checkFailureTolerance,
			risk: "the cluster stops accepting writes when more voters fail than it tolerates",
			fix: "start the voters that do not respond, wait for those that are behind, " +
				"or add nodes until the number of voters is odd and at least 3"},
		{name: "bootstrap-expect", needs: everySettings, run: checkBootstrapExpect,
			ok:   "all nodes have the same value of cluster.bootstrap_expect",
			risk: "new nodes with different values can create several clusters, or none",
			fix:  "start all nodes with the same --bootstrap-expect: the number of nodes that create the cluster"},
		{name: "versions", needs: everyReport, ok: "all nodes run the same version", run: checkVersions,
			risk: "the cluster does not use new features until all members support them",
			fix:  "upgrade the other nodes, one at a time: docs/upgrading.md"},
		{name: "lag", needs: everyReport, ok: "all members are up to date", run: ofVoters(checkLag),
			risk: "reads on this node wait or return old data, and the node cannot replace the leader quickly",
			fix:  "check the disk and the load of the machine, and the bandwidth, latency and MTU of its network: docs/runbooks/ApplyLag.md"},
		{name: "backup", needs: everyStatus, run: checkBackup,
			risk: "only a backup can restore a stream that was deleted by mistake",
			fix:  "create a backup every day with `mainstem backup create --url URL LOCATION`: docs/guides/backup.md"},
	}
}

func checkPeerConnections(x Examination) (results []result) {
	clusterOf := map[string]string{}
	for _, m := range x.responding() {
		clusterOf[m.ID] = m.Status.ClusterID
	}
	for _, m := range x.responding() {
		for _, other := range m.Status.Members {
			if !other.Reachable && clusterOf[other.NodeID] == m.Status.ClusterID {
				r := critical(m.ID, "%s cannot reach %s", m.ID, other.NodeID)
				if other.UnreachableCause != "" {
					r.message += " at " + other.PeerAddr + ": " + other.UnreachableCause
				}
				if other.ReadReplica {
					r = r.forReadReplica()
				}
				results = append(results, r)
			}
		}
	}
	return results
}

// describeGroups lists values with the nodes that have them, sorted by value.
func describeGroups(nodes map[string][]string) string {
	var groups []string
	for _, value := range slices.Sorted(maps.Keys(nodes)) {
		slices.Sort(nodes[value])
		groups = append(groups, fmt.Sprintf("%s on %s", cmp.Or(value, "(none)"), strings.Join(nodes[value], ", ")))
	}
	return strings.Join(groups, "; ")
}

func checkFailureTolerance(x Examination) []result {
	status := x.view()
	if len(status.Members) == 0 {
		return []result{noCluster()}
	}
	voters, allRun := 0, true
	for _, m := range status.Members {
		if m.Voter {
			voters, allRun = voters+1, allRun && m.Reachable
		}
	}
	tolerated := fmt.Sprintf("%d more of %d voters can fail", status.FailureTolerance, voters)
	fix := ""
	if allRun {
		fix = "all voters run, so see the other findings for those that are behind or cannot reach each other"
	}
	switch {
	case status.Leader == "":
		return []result{critical("", "the cluster has no leader, so it tolerates no failure").
			withFix("see the check \"leader\"")}
	case voters == 1:
		return []result{okay("the cluster has one voter; if this node fails, the cluster serves no requests")}
	case status.FailureTolerance == 0 && voters > 2:
		return []result{critical("", "%s", tolerated).withFix("%s", fix)}
	case status.FailureTolerance < (voters-1)/2:
		return []result{warning("", "%s", tolerated).withFix("%s", fix)}
	case voters%2 == 0:
		return []result{warning("", "%d voters tolerate no more failures than %d", voters, voters-1)}
	}
	return []result{okay("%s", tolerated)}
}

func checkBootstrapExpect(x Examination) []result {
	nodes := map[string][]string{}
	for _, m := range x.responding() {
		if n := m.Settings["cluster.bootstrap_expect"]; n != "" && m.Settings["cluster.read_replica"] != "true" {
			nodes[n] = append(nodes[n], m.ID)
		}
	}
	if len(nodes) < 2 && len(x.admitted()) == 0 { // The common value can be too high.
		return []result{noCluster()}
	}
	if len(nodes) < 2 {
		return nil
	}
	return []result{warning("", "the nodes have different values of cluster.bootstrap_expect: %s", describeGroups(nodes))}
}

func checkVersions(x Examination) []result {
	nodes := map[string][]string{}
	for _, m := range x.latestMembers() {
		if m.Reachable && m.Version != "" {
			nodes[m.Version] = append(nodes[m.Version], m.NodeID)
		}
	}
	if len(nodes) < 2 {
		return nil
	}
	return []result{warning("", "the nodes run different versions: %s", describeGroups(nodes))}
}

func checkLag(x Examination) (results []result) {
	for _, m := range x.view().Members {
		switch {
		case m.Stalled != "":
			results = append(results, warning(m.NodeID, "%s %s", m.NodeID, m.Stalled))
		case m.Reachable && m.Lag > lagWarning:
			results = append(results, warning(m.NodeID, "%s has not applied %d log entries yet", m.NodeID, m.Lag))
		}
	}
	return results
}

// checkBackup also reports a cluster without any backup, which is no condition: a new cluster is healthy.
func checkBackup(x Examination) []result {
	var newest time.Time
	for _, m := range x.responding() {
		for _, other := range m.Status.Members {
			if other.LastBackup.After(newest) {
				newest = other.LastBackup
			}
		}
	}
	switch age := x.At.Sub(newest).Round(time.Minute); {
	case newest.IsZero():
		return []result{warning("", "there is no backup of the nodes that respond")}
	case age > cluster.BackupAgeMax:
		return []result{warning("", "the last backup is %s old", age)}
	default:
		return []result{okay("the last backup is %s old", age)}
	}
}
