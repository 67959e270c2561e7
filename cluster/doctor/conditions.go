package doctor

import (
	"cmp"
	"slices"

	"mainstem/cluster"
	"mainstem/internal/conditions"
)

// otherConditions is the check that says that no condition outside of the other checks stands.
const otherConditions = "conditions"

// conditionChecks only show the conditions of the nodes. The tier and the subscriptions have checks if they are in use.
func conditionChecks(x Examination) []check {
	checks := []check{
		{name: "clocks", needs: everyStatus, run: clocksAgree},
		{name: "log time", needs: everyStatus, ok: "the time of the log is not ahead of the clocks"},
		{name: "fsync", needs: everyStatus, ok: "no node has measured slow writes"},
		{name: "certificates", needs: everyStatus, ok: "no certificate expires soon"},
		{name: "limit usage", needs: anyStatus, ok: "no limit that can refuse all clients is nearly reached"},
		{name: "tasks", needs: anyStatus, ok: "no background task is stuck"},
	}
	if slices.ContainsFunc(x.Members, func(m Member) bool { return m.Settings["tier.url"] != "" }) {
		checks = append(checks,
			check{name: "tier store", needs: everyStatus, ok: "all nodes can read the object store"},
			check{name: "tier uploads", needs: everyStatus, ok: "old data does not accumulate"},
			check{name: "tier objects", needs: everyStatus, ok: "no node has read a damaged object"})
	}
	return checks
}

// withOtherConditions adds a check for each condition that belongs to none of the checks, also for those of later versions.
func withOtherConditions(checks []check, standing []conditions.Condition) []check {
	known := len(checks)
	for _, c := range standing {
		if !slices.ContainsFunc(checks, func(o check) bool { return o.name == c.Check }) {
			checks = append(checks, check{name: c.Check})
		}
	}
	if len(checks) == known {
		checks = append(checks, check{name: otherConditions, needs: anyStatus, ok: "no node reports another condition"})
	}
	return checks
}

// conditions returns the conditions in the status of all members. Those of a node that responds are from its own status,
// which is the newest. It omits the conditions of members, because the checks compare the views of all nodes.
func (x Examination) conditions() []conditions.Condition {
	var all []conditions.Condition
	responding := x.responding()
	for _, m := range responding {
		for _, c := range m.Status.Conditions {
			isCopy := c.Node != m.ID && slices.ContainsFunc(responding, func(o Member) bool { return o.ID == c.Node })
			k := conditions.KindOf(c)
			hasBetterCheck := k == conditions.SubscriptionsFail && x.Failing != nil ||
				k == conditions.KeysDiffer && x.seesDifferentKeys(c.Subject)
			if !isCopy && !hasBetterCheck && !k.IsOfMembers {
				all = append(all, c)
			}
		}
	}
	return conditions.Merge(all)
}

// resultsOf returns the conditions that belong to a check.
func (x Examination) resultsOf(name string, standing []conditions.Condition) (results []result) {
	levels := map[conditions.Severity]Level{conditions.Notice: OK, conditions.Critical: Critical}
	for _, c := range standing {
		if c.Check != name {
			continue
		}
		r := result{level: cmp.Or(levels[c.Severity], Warning), node: c.Node, message: c.Message, risk: c.Risk, fix: c.Remedy(), condition: c}
		if (name == "fsync" || name == "damage") && x.isReadReplica(c.Node) {
			r = r.forReadReplica()
		}
		results = append(results, r)
	}
	return results
}

func clocksAgree(x Examination) []result {
	switch len(x.view().Members) {
	case 0:
		return []result{noCluster()}
	case 1:
		return []result{okay("there is only one node")}
	}
	return []result{okay("the clocks differ by at most %s", cluster.ClockOffsetMax)}
}
