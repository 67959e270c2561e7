package doctor

import (
	"slices"

	"mainstem/cluster"
)

// isReadReplica reports whether the cluster has a read replica with this node ID.
func (x Examination) isReadReplica(id string) bool {
	return slices.ContainsFunc(x.view().Members, func(m cluster.Member) bool { return m.NodeID == id && m.ReadReplica })
}

// forReadReplica returns r as a problem that does not endanger the cluster.
func (r result) forReadReplica() result {
	r.risk = "the clients of a read replica get errors or wait; the voters are not affected"
	if r.level == Critical {
		r.level = Warning
	}
	return r
}

// ofVoters changes a check whose problems endanger the cluster only if a voter has them.
func ofVoters(run func(Examination) []result) func(Examination) []result {
	return func(x Examination) []result {
		results := run(x)
		for i, r := range results {
			if x.isReadReplica(r.node) {
				results[i] = r.forReadReplica()
			}
		}
		return results
	}
}
