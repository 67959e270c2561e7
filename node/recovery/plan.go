package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mainstem/cluster"
)

// Plan describes how a new cluster is created from the nodes that survived the loss of a quorum.
// One node, the base, keeps its data and becomes the only voter. The other nodes join without data
// and re-sync. The same plan is applied on each machine.
type Plan struct {
	Format     int     `json:"format"`
	ClusterID  string  `json:"cluster_id"`            // of the cluster that lost its quorum
	NewCluster string  `json:"new_cluster,omitempty"` // the ID of the new cluster
	Base       string  `json:"base,omitempty"`        // the ID of the node that keeps its data
	Nodes      []Facts `json:"nodes"`

	Voters    []Member `json:"voters"`    // of the newest configuration in the data of the base
	Lost      []string `json:"lost"`      // the voters without usable data
	Committed uint64   `json:"committed"` // the entries up to this index were certainly committed
	// Uncommitted is the number of later entries of the base. They are kept, because clients may
	// have received an acknowledgement.
	Uncommitted uint64 `json:"uncommitted"`

	Certain     bool     `json:"certain"`               // the base has every acknowledged entry
	Problem     string   `json:"problem,omitempty"`     // why the plan cannot be applied
	Unnecessary string   `json:"unnecessary,omitempty"` // why the plan should not be applied
	Findings    []string `json:"findings,omitempty"`    // sentences for the operator
}

const planFormat = 1

// MakePlan returns a plan for nodes. suffix becomes part of the ID of the new cluster and should be
// random.
func MakePlan(nodes []Facts, suffix string) Plan {
	p := Plan{Format: planFormat, Nodes: slices.Clone(nodes)}
	slices.SortFunc(p.Nodes, func(a, b Facts) int { return strings.Compare(a.NodeID, b.NodeID) })
	for _, f := range p.Nodes {
		p.describe(f)
		p.Committed = max(p.Committed, f.committed())
	}
	if p.Problem = p.checkNodes(); p.Problem != "" {
		return p
	}
	base := cmp.Or(p.selectBase(Facts.isUsable), p.selectBase(Facts.canBeBase))
	if base == nil {
		p.Problem = "none of these directories can be the base of a new cluster: each one is damaged, empty, removed " +
			"from its cluster or part of another recovery; see \"A single node is damaged\" in docs/guides/recovery.md"
		return p
	}
	p.Base, p.ClusterID = base.NodeID, base.ClusterID
	newest := p.newestCluster()
	p.NewCluster = cluster.Recovered(newest, suffix)
	p.assessLoss(*base)
	if newest != p.ClusterID {
		p.Unnecessary = fmt.Sprintf("cluster %s has replaced the cluster of these nodes, and this plan would replace it in turn, "+
			"without its data. If it was only a rehearsal or a mistake, back it up and stop it for good", newest)
	}
	if base.isReadReplica() {
		p.addFinding("%s is a read replica and becomes a voter; start it without --read-replica", base.NodeID)
	}
	return p
}

// newestCluster returns the last cluster that has replaced that of the nodes, or else their own. The new cluster must
// supersede it, or its nodes could stop the new cluster too.
func (p *Plan) newestCluster() string {
	newest := p.ClusterID
	for _, f := range p.Nodes {
		if cluster.Supersedes(f.SupersededBy, newest) {
			newest = f.SupersededBy
		}
	}
	return newest
}

// checkNodes returns a problem if the directories do not belong to different nodes of one cluster.
func (p *Plan) checkNodes() string {
	nodeOf, dirOf := map[string]string{}, map[string]string{} // by cluster ID, by node ID
	clusterID := ""
	for _, f := range p.Nodes {
		if f.NodeID == "" {
			continue // its identity is damaged; it cannot become the base
		}
		if other, found := dirOf[f.NodeID]; found {
			return fmt.Sprintf("node %q has two directories, %s and %s; specify each directory once",
				f.NodeID, other, f.Dir)
		}
		dirOf[f.NodeID] = f.Dir
		if f.ClusterID == "" {
			continue // never joined a cluster
		}
		nodeOf[f.ClusterID] = f.NodeID
		if clusterID == "" {
			clusterID = f.ClusterID
		}
		if f.ClusterID != clusterID {
			return fmt.Sprintf("node %q belongs to cluster %s and node %q to cluster %s; omit the directories of "+
				"other clusters",
				nodeOf[clusterID], clusterID, f.NodeID, f.ClusterID)
		}
	}
	if clusterID == "" {
		return "none of these directories belongs to a cluster"
	}
	return ""
}

func (p *Plan) addFinding(format string, args ...any) {
	p.Findings = append(p.Findings, fmt.Sprintf(format, args...))
}

// describe adds findings about one directory.
func (p *Plan) describe(f Facts) {
	for _, d := range f.Damage {
		p.addFinding("%s: damaged %s: %s", f.name(), d.Part, d.What)
	}
	switch {
	case f.UnfinishedRecovery != "":
		p.addFinding("%s: a recovery with the new cluster %s was started and not finished; run its command again",
			f.name(), f.UnfinishedRecovery)
	case f.RemovedFrom != "":
		p.addFinding("%s: it was removed from its cluster and is not used", f.name())
	case f.SupersededBy != "":
		p.addFinding("%s: it has stopped because cluster %s has replaced its cluster", f.name(), f.SupersededBy)
	case f.NodeID != "" && len(f.Damage) == 0 && f.end().Index == 0:
		p.addFinding("%s: it has no data", f.name())
	}
	if f.IncompleteWrite != "" {
		p.addFinding("%s: %s", f.name(), f.IncompleteWrite)
	}
}

// selectBase returns the usable node with the latest log, which would also win an election. A read
// replica is selected only if its log is later than all others. It returns nil if no node is usable.
func (p *Plan) selectBase(isUsable func(Facts) bool) (base *Facts) {
	for i := range p.Nodes {
		f := &p.Nodes[i]
		if isUsable(*f) && (base == nil || base.end().before(f.end()) || base.end() == f.end() && base.isReadReplica()) {
			base = f
		}
	}
	return base
}

func (f Facts) isReadReplica() bool {
	return slices.ContainsFunc(f.Members, func(m Member) bool { return m.NodeID == f.NodeID && m.ReadReplica })
}

// assessLoss determines whether acknowledged entries can be missing in the data of the base.
func (p *Plan) assessLoss(base Facts) {
	var usable []string
	if len(base.Members) == 0 && !base.isUsable() {
		p.addFinding("the list of the members was lost with the log of %s; make sure that no other member is left", base.NodeID)
		base.Members = []Member{{NodeID: base.NodeID, Voter: true}}
	}
	for _, m := range base.Members {
		if !m.Voter {
			continue
		}
		p.Voters = append(p.Voters, m)
		if f, found := p.node(m.NodeID); found && f.isUsable() {
			usable = append(usable, m.NodeID)
		} else {
			p.Lost = append(p.Lost, m.NodeID)
		}
	}
	if len(p.Voters) == 0 {
		p.Problem = fmt.Sprintf("the data of node %q has no configuration with members", base.NodeID)
		return
	}
	end, quorum := base.end(), len(p.Voters)/2+1
	usableText := "no usable data of them is here"
	if len(usable) > 0 {
		usableText = "usable data of " + strings.Join(usable, ", ") + " is here"
	}
	p.addFinding("the newest configuration in the data of %s, entry %d, has %s; %s",
		base.NodeID, base.MembersIndex, countVoters(len(p.Voters)), usableText)
	if len(usable) >= quorum {
		p.Unnecessary = fmt.Sprintf("the data of %d of %s is usable, which is a quorum: start these nodes, and the "+
			"cluster works again. Apply the plan only to undo a failover, or after the disks were set back to snapshots",
			len(usable), countVoters(len(p.Voters)))
	}
	p.Certain = len(usable) > len(p.Voters)-quorum
	p.addFinding("%s has the latest log: its last entry is %d of term %d. The new cluster keeps all entries",
		base.NodeID, end.Index, end.Term)
	if end.Index > p.Committed {
		p.Uncommitted = end.Index - p.Committed
		p.addFinding("entries %d to %d were possibly not committed. They are kept, because clients may have received "+
			"an acknowledgement", p.Committed+1, end.Index)
	}
	if p.Committed > end.Index {
		p.addFinding("LOST: entries %d to %d were committed, and no usable directory has them",
			end.Index+1, p.Committed)
		p.Certain = false
	}
	if p.Certain {
		p.addFinding("every quorum of these %s includes a node whose data is here. Therefore %s has all acknowledged "+
			"entries, unless the cluster had a configuration later than entry %d",
			countVoters(len(p.Voters)), base.NodeID, base.MembersIndex)
		return
	}
	p.addFinding("POSSIBLY LOST: entries after %d that a quorum without usable data (%s) has acknowledged. It is "+
		"unknown whether there are such entries. If there are, consumers repeat the messages that they have handled since",
		end.Index, strings.Join(p.Lost, ", "))
}

func countVoters(n int) string {
	if n == 1 {
		return "1 voter"
	}
	return fmt.Sprintf("%d voters", n)
}

// node returns the facts about a node of the plan.
func (p Plan) node(nodeID string) (Facts, bool) {
	at := slices.IndexFunc(p.Nodes, func(f Facts) bool { return f.NodeID == nodeID })
	if at < 0 {
		return Facts{}, false
	}
	return p.Nodes[at], true
}
