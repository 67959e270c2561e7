package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"mainstem/internal/conditions"
)

// watch reports that the access control of this node differs from that of other members.
func (w *accessWatch) watch(list *conditions.List, reports *reportTable) {
	if w == nil {
		return
	}
	list.Watch(conditions.StreamsExposed, func() []conditions.Fault {
		if w.decision.Load().exposes {
			return []conditions.Fault{{}}
		}
		return nil
	})
	list.Watch(conditions.KeysDiffer, func() []conditions.Fault { return w.differingKeys(reports.allRecent()) })
}

func (w *accessWatch) keyDigests() map[string]string {
	if w.cfg.KeyDigests == nil {
		return nil
	}
	return w.cfg.KeyDigests()
}

// differingKeys compares only the kinds of keys that both nodes report. It names the members with equal keys together.
func (w *accessWatch) differingKeys(reports []memberReport) (faults []conditions.Fault) {
	own := w.keyDigests()
	for _, kind := range slices.Sorted(maps.Keys(own)) {
		members := map[string][]string{own[kind]: {w.nodeID}} // by checksum
		for _, r := range reports {
			if r.Access != nil && r.Access.KeyDigests[kind] != "" {
				digest := r.Access.KeyDigests[kind]
				members[digest] = append(members[digest], r.NodeID)
			}
		}
		var groups []string
		for _, ids := range members {
			groups = append(groups, strings.Join(slices.Sorted(slices.Values(ids)), ", "))
		}
		if slices.Sort(groups); len(groups) > 1 {
			faults = append(faults, conditions.Fault{Subject: kind, IsOfCluster: true,
				Cause: fmt.Sprintf("the %s of %s differ from those of %s", kind, groups[0], strings.Join(groups[1:], " and of "))})
		}
	}
	return faults
}
