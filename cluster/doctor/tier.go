package doctor

import "mainstem/cluster"

// Local data is a backlog if it exceeds its limit by both values. The alert TierBacklog uses the same ones.
const (
	tierBacklogFactor   = 1.5
	tierBacklogBytesMin = 64 << 20
)

// tierChecks returns no checks for a cluster without a tier.
func tierChecks(x Examination) []check {
	if x.maxMetric("mainstem_tier_local_limit_bytes") == 0 {
		return nil
	}
	return []check{
		{name: "tier store", needs: everyMetrics, ok: "all nodes can read the object store", run: checkTierStore,
			risk: "reads of archived data can fail, and old data can stay local until a disk is full",
			fix:  "run `mainstem tier status` with the URL of this node: docs/runbooks/TierUnavailable.md"},
		{name: "tier uploads", needs: everyMetrics, ok: "old data does not accumulate", run: checkTierUploads,
			risk: "when the disk of one voter is full, the cluster rejects all appends",
			fix:  "run `mainstem tier status` with the URL of the leader: docs/runbooks/TierBacklog.md"},
		{name: "tier objects", needs: everyMetrics, ok: "no node has read a damaged object", run: checkTierObjects,
			risk: "clients cannot read the data of such an object, and the nodes have no other copy",
			fix:  "run `mainstem tier verify`, and restore the objects that it names: docs/runbooks/TierDamaged.md"},
	}
}

func checkTierStore(x Examination) (results []result) {
	for _, m := range x.responding() {
		if url, known := m.Settings["tier.url"]; known && url == "" {
			results = append(results, critical(m.ID, "the cluster has a tier, but %s has no tier.url", m.ID).
				withFix("set the same tier.url on all nodes: docs/guides/tiered-storage.md"))
		} else if found, _ := m.Metrics.Sum("mainstem_tier_copy_found"); found > 0 {
			results = append(results,
				critical(m.ID, "%s shares the object store with a copy or the original of its data directory", m.ID).
					withFix("run `mainstem tier status` with the URL of this node, and see \"Copies of a data directory\" "+
						"in docs/guides/tiered-storage.md"))
		} else if ready, ok := m.Metrics.Sum("mainstem_tier_ready"); ok && ready == 0 {
			results = append(results, critical(m.ID, "%s cannot read the marker in the object store", m.ID))
		}
	}
	return results
}

// checkTierUploads returns at most one result, because all replicas have the same data.
func checkTierUploads(x Examination) []result {
	for _, m := range x.responding() {
		stored, _ := m.Metrics.Sum("mainstem_stored_bytes")
		archived, _ := m.Metrics.Sum("mainstem_tier_archived_bytes")
		limit, _ := m.Metrics.Sum("mainstem_tier_local_limit_bytes")
		local := stored - archived
		if limit > 0 && local > max(tierBacklogFactor*limit, limit+tierBacklogBytesMin) {
			return []result{warning("", "%s of data is local, but tier.local_bytes is %s",
				cluster.FormatBytes(int64(local)), cluster.FormatBytes(int64(limit)))}
		}
	}
	return nil
}

func checkTierObjects(x Examination) (results []result) {
	for _, m := range x.responding() {
		if n, _ := m.Metrics.Sum("mainstem_tier_damaged_total"); n > 0 {
			results = append(results,
				warning(m.ID, "%s has found damaged or missing objects (%v reads since its start)", m.ID, n))
		}
	}
	return results
}
