package cluster

import (
	"fmt"
	"slices"
	"strings"

	"mainstem/internal/conditions"
	"mainstem/stream"
)

// A node holds a feature level by reporting it as its own. The members then treat it like a node of the
// older version, so one such node is enough, and the log needs no command.

// maxLevelKey is the setting of Config.MaxLevel.
const maxLevelKey = "cluster.max_feature_level"

// CheckMaxLevel returns an error if this version cannot hold a level. A level that is too high is a mistake, and would
// make the upgrade final.
func CheckMaxLevel(level int) error {
	switch {
	case level > stream.FeatureLevel:
		return fmt.Errorf("%d is above the feature level of this version, which is %d; use the level of the previous release, %d",
			level, stream.FeatureLevel, stream.OldestPeerFeatureLevel)
	case level < stream.OldestPeerFeatureLevel:
		return fmt.Errorf("%d is below the lowest feature level that this version can hold, which is %d; "+
			"first make the previous upgrade final, or remove the setting and upgrade by a full stop: docs/upgrading.md",
			level, stream.OldestPeerFeatureLevel)
	}
	return nil
}

// offered returns the level that this node reports. A limit cannot lower the level of the cluster.
func (f *featureLevels) offered() byte { return min(f.own, max(f.limit, f.agreedLevel())) }

// holds reports whether this node offers a lower level than its version supports.
func (f *featureLevels) holds() bool { return f.offered() < f.own }

// holding returns those of the members that hold their level.
func (f *featureLevels) holding(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		if id == f.nodeID {
			return !f.holds()
		}
		r, _ := f.reports.get(id)
		return !r.HoldsLevel
	})
}

// watchHold adds the conditions of a held level. A node whose limit comes too late keeps running: a refusal to start
// would stop all nodes that share the setting, and would not bring back the older version.
func (f *featureLevels) watchHold(list *conditions.List, status func() Status) {
	list.Watch(conditions.LevelHeld, func() []conditions.Fault { return heldLevelFaults(status().Members) })
	list.WatchError(conditions.LevelNotHeld, func() error {
		// A limit below the level of the cluster still holds that level, so a rollback remains possible.
		if offered := f.offered(); offered > f.limit && offered == f.own {
			return fmt.Errorf("%s is %d, but the cluster already uses level %d", maxLevelKey, f.limit, offered)
		}
		return nil
	})
}

// whyNotFinal returns Status.UpgradeNotFinal. A member that has been down since the start of this node keeps the level from
// rising too, but this node cannot know whether it has the setting.
func (f *featureLevels) whyNotFinal(members []Member) string {
	behind := f.behind(f.own)
	if len(behind) == 0 || max(f.agreedLevel(), f.local.UsedLevel()) >= f.own {
		return ""
	}
	if held := heldLevelFaults(members); len(held) > 0 {
		return held[0].Cause
	}
	return fmt.Sprintf("feature level %d has not been reported by %s", f.own, strings.Join(behind, ", "))
}

// heldLevelFaults returns one fault if a member holds a level. It also names the members that would let the level rise.
func heldLevelFaults(members []Member) []conditions.Fault {
	holders := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !m.HoldsLevel })
	if len(holders) == 0 {
		return nil
	}
	level := slices.MinFunc(holders, func(a, b Member) int { return int(a.Level) - int(b.Level) }).Level
	var with, without []string
	for _, m := range members {
		if m.Level > level {
			without = append(without, m.NodeID)
		} else if m.HoldsLevel {
			with = append(with, m.NodeID)
		}
	}
	cause := fmt.Sprintf("%s holds feature level %d on %s", maxLevelKey, level, strings.Join(with, ", "))
	if len(without) > 0 {
		cause += ", but not on " + strings.Join(without, ", ")
	}
	return []conditions.Fault{{Cause: cause, IsOfCluster: true}}
}
