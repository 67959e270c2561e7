package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"mainstem/internal/conditions"
)

// accessReport is the part of a report about access control.
type accessReport struct {
	KeyDigests map[string]string `json:"key_digests,omitempty"` // Config.KeyDigests
}

func (c *Config) keyDigests() map[string]string {
	if c.KeyDigests == nil {
		return nil
	}
	return c.KeyDigests()
}

// differingKeys compares only the kinds of keys that both nodes report. It names the members with equal keys together.
func (n *Node) differingKeys() (faults []conditions.Fault) {
	own, reports := n.cfg.keyDigests(), n.reports.allRecent()
	for _, kind := range slices.Sorted(maps.Keys(own)) {
		members := map[string][]string{own[kind]: {n.cfg.NodeID}} // by checksum
		for _, r := range reports {
			if r.Access.KeyDigests[kind] != "" {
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
