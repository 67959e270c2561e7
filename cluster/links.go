package cluster

import (
	"math/bits"
	"slices"

	"mainstem/internal/conditions"
)

// linkVotersMax limits the search of toleranceWithCuts, which doubles with each voter.
const linkVotersMax = 12

// cutLinks returns a fault for each pair of other voters that reach this node, but not each other.
func cutLinks(st Status, reports []memberReport) (faults []conditions.Fault) {
	isOtherVoter := func(id string) bool {
		return id != st.NodeID && slices.ContainsFunc(st.Members, func(m Member) bool { return m.NodeID == id && m.Voter && m.Reachable })
	}
	for _, r := range reports {
		for _, c := range r.Conditions {
			if c.Kind == conditions.MemberUnreachable.Name && isOtherVoter(r.NodeID) && isOtherVoter(c.Subject) {
				pair := pairOf(r.NodeID, c.Subject)
				faults = append(faults, conditions.Fault{Subject: pair, Cause: pair, IsOfCluster: true})
			}
		}
	}
	return faults
}

func pairOf(a, b string) string { return min(a, b) + " and " + max(a, b) }

// cutsOf returns the pairs of voters that cannot reach each other.
func cutsOf(all []conditions.Condition) map[string]bool {
	cuts := map[string]bool{}
	for _, c := range all {
		if c.Kind == conditions.VotersDisconnected.Name {
			cuts[c.Subject] = true
		}
	}
	return cuts
}

// canElect reports whether one of the voters reaches a quorum of them, including itself.
func canElect(voters []string, cuts map[string]bool, quorum int) bool {
	return slices.ContainsFunc(voters, func(a string) bool {
		reached := slices.DeleteFunc(slices.Clone(voters), func(b string) bool { return cuts[pairOf(a, b)] })
		return len(reached) >= quorum
	})
}

// toleranceWithCuts lowers the failure tolerance of a status if voters cannot reach each other. After the failures, one of
// the remaining voters must reach a majority.
func toleranceWithCuts(st Status) int {
	cuts, tolerance := cutsOf(st.Conditions), st.FailureTolerance
	if len(cuts) == 0 || countCommitters(st.Members) > linkVotersMax {
		return tolerance
	}
	able := slices.DeleteFunc(slices.Clone(st.Members), func(m Member) bool { return !m.CanCommit() })
	voters, _ := countVoters(st.Members)
	reached := make([]uint, len(able)) // for each voter, the set of those that it reaches
	for i, a := range able {
		for j, b := range able {
			if !cuts[pairOf(a.NodeID, b.NodeID)] {
				reached[i] |= 1 << j
			}
		}
	}
	for failed := range uint(1) << len(able) {
		hasLeader := false
		for i := range able {
			hasLeader = hasLeader || failed&(1<<i) == 0 && bits.OnesCount(reached[i]&^failed) > voters/2
		}
		if !hasLeader {
			tolerance = min(tolerance, bits.OnesCount(failed)-1)
		}
	}
	return max(0, tolerance)
}

// cannotForward reports whether the node of a status has no connection to the leader, and cannot open one.
func cannotForward(st Status) bool {
	return slices.ContainsFunc(st.Conditions, func(c conditions.Condition) bool {
		return c.Kind == conditions.PeerPortBlocked.Name && c.Node == st.NodeID && c.Subject == st.Leader && c.Severity == conditions.Critical
	})
}
