package doctor

import (
	"slices"

	"mainstem/cluster"
)

// checkLeader reports members without a leader, and members of different clusters. It recommends a
// recovery only if the majority is missing and nothing else explains this: a recovery can lose data.
func checkLeader(x Examination) (results []result) {
	clusters := x.clusters()
	if len(clusters) > 1 {
		results = append(results, critical("", "the nodes belong to different clusters: %s", describeGroups(clusters)).
			withFix("if the clusters should be separate, correct --url and --join; otherwise choose the cluster to "+
				"keep, save the streams of the others with `mainstem export`, "+
				"and start their nodes with new data directories and --join"))
		results[0].risk = "each cluster has its own streams, so clients get different data from different nodes"
	}
	for _, m := range x.admitted() {
		if m.Status.Leader != "" {
			continue
		}
		r := critical(m.ID, "%s has no leader", m.ID)
		otherCluster := func(c cluster.Conflict) bool { return c.Kind == cluster.OtherCluster }
		switch {
		case len(clusters) > 1 || slices.ContainsFunc(m.Status.Conflicts, otherCluster):
			r.fix = "two clusters are mixed up; start each voter with its original data directory and addresses"
		case x.view().Leader != "":
			r.fix = "other nodes have a leader; check the connections of this node to them"
		case slices.ContainsFunc(m.Status.Members, func(o cluster.Member) bool { return o.OtherJoinToken }):
			r.fix = "give all nodes the same join token"
		case x.majorityRuns(m.Status) && slices.ContainsFunc(m.Status.Members, func(o cluster.Member) bool { return o.MayRun }):
			r.fix = "this is the view of " + m.ID + ": the voters that it cannot reach may run, and may have a leader; " +
				"see the other findings for the cause, and add all nodes to --url"
		case !x.majorityRuns(m.Status):
			r.fix = "start the missing voters with their data; if they run, add them to --url; " +
				"only if the data of a majority is lost permanently, " +
				"create a new cluster from the others with `mainstem recover`: docs/guides/troubleshooting.md"
		}
		results = append(results, r)
	}
	return results
}

// clusters returns the members that respond, by cluster ID.
func (x Examination) clusters() map[string][]string {
	clusters := map[string][]string{}
	for _, m := range x.admitted() {
		clusters[m.Status.ClusterID] = append(clusters[m.Status.ClusterID], m.ID)
	}
	return clusters
}

// majorityRuns reports whether most voters in a status respond to that node or to this examination, or may do so.
func (x Examination) majorityRuns(status cluster.Status) bool {
	voters, running := 0, 0
	for _, v := range status.Members {
		if !v.Voter {
			continue
		}
		voters++
		runs := func(m Member) bool { return m.ID == v.NodeID && (m.Obstacle.showsLife() || m.isAdmitted()) }
		if v.Reachable || v.MayRun || slices.ContainsFunc(x.Members, runs) {
			running++
		}
	}
	return running > voters/2
}

// checkMembership reports nodes that wait for a cluster, and nodes that the members refuse.
func checkMembership(x Examination) (results []result) {
	seen := map[string]bool{}
	for _, m := range x.responding() {
		if !m.isAdmitted() {
			r := critical(m.ID, "%s is not a member of a cluster", m.ID)
			if w := m.Status.Waiting; w != nil {
				r.message, r.fix = w.Message, w.Fix
			}
			results = append(results, r)
		}
		for _, c := range m.Status.Conflicts {
			if seen[c.Key()] {
				continue
			}
			seen[c.Key()] = true
			r := warning("", "%v", c).withFix("%s", c.Fix())
			r.risk = "a new node with these join addresses can join the wrong cluster"
			if c.Kind == cluster.DuplicateNodeID {
				r.risk = "the two nodes can replace each other as the member, and an old copy of its data can lose acknowledged writes"
			}
			results = append(results, r)
		}
	}
	return results
}
