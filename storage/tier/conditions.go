package tier

import (
	"fmt"

	"mainstem/internal/conditions"
	"mainstem/internal/metricset"
	"mainstem/stream"
)

// Local data is a backlog if it exceeds its limit by both values. The alert TierBacklog uses the same ones.
const (
	backlogFactor   = 1.5
	backlogBytesMin = 64 << 20
)

// watchConditions reads the state of the tier, which is one small value in the cache of the database.
func (t *Tier) watchConditions() {
	watch := func(k *conditions.Kind, find func(stream.TierState) []conditions.Fault) {
		t.cfg.Conditions.Watch(k, func() []conditions.Fault {
			s, err := t.tables.State()
			if err != nil {
				return nil // The database is being replaced, or its damage is a condition of its own.
			}
			return find(s)
		})
	}
	watch(conditions.TierUnavailable, t.storeFaults)
	watch(conditions.TierBacklog, func(s stream.TierState) []conditions.Fault { return backlogFaults(t.localBytes(s), localLimit(s)) })
	t.cfg.Conditions.WatchCount(conditions.TierDamaged, "%s has found damaged or missing objects (%v reads since its start)",
		func() float64 { return metricset.Sum(t.metrics.damaged) })
}

// localLimit returns 0 for a cluster without a tier.
func localLimit(s stream.TierState) uint64 {
	if s.Mode == stream.TierOff && s.ArchivedBytes == 0 {
		return 0
	}
	return s.LocalBytes
}

func (t *Tier) storeFaults(s stream.TierState) []conditions.Fault {
	var f conditions.Fault
	var format string
	switch err := t.markerProblem.get(); {
	case localLimit(s) == 0:
		return nil
	case t.store == nil:
		format, f.Fix = "the cluster has a tier, but %s has no tier.url", "set the same tier.url on all nodes: docs/guides/tiered-storage.md"
	case err != nil:
		format, f.Cause = "%s cannot read the marker in the object store", ": "+err.Error()
	case t.copyProblem() != nil:
		format = "%s shares the object store with a copy or the original of its data directory"
		f.Fix = "run `mainstem tier status` with the URL of this node, and see \"Copies of a data directory\" in docs/guides/tiered-storage.md"
	default:
		return nil
	}
	f.Cause = fmt.Sprintf(format, t.cfg.Conditions.NodeID()) + f.Cause
	return []conditions.Fault{f}
}

func backlogFaults(local, limit uint64) []conditions.Fault {
	if limit == 0 || float64(local) <= max(backlogFactor*float64(limit), float64(limit)+backlogBytesMin) {
		return nil
	}
	return []conditions.Fault{{IsOfCluster: true,
		Cause: fmt.Sprintf("%d MiB of data is local, but tier.local_bytes is %d MiB", local>>20, limit>>20)}}
}
