package conditions

import "time"

// endOfFinds describes the end of a kind for WatchCount.
const endOfFinds = "one hour after the last find; doctor shows it as advice until the node restarts"

// The conditions of damaged data.
var (
	DamageFound = declare(Kind{Name: "damage_found", Check: "damage", Severity: Warning,
		Summary: "the node has found damaged data", Risk: "the disk can damage further data",
		Fix: "read the log of the node, which names the files, and check its disk", Runbook: "CorruptionDetected",
		Ends: endOfFinds, HasOwnAlert: true, CauseIsMessage: true, IsLoggedByPart: true})
	ReplicasDiffer = declare(Kind{Name: "replicas_differ", Check: "damage", Severity: Warning,
		Summary: "the node has found differences between the replicas", Risk: "a node can return wrong data",
		Fix: "find the node whose data differs, and replace its data", Runbook: "ReplicaDivergence",
		Ends: endOfFinds, HasOwnAlert: true, CauseIsMessage: true, IsLoggedByPart: true})
	TierDamaged = declare(Kind{Name: "tier_damaged", Check: "tier objects", Severity: Warning,
		Summary: "the node has found damaged or missing objects",
		Risk:    "clients cannot read the data of such an object, and the nodes have no other copy",
		Fix:     "run `mainstem tier verify`, and restore the objects that it names", Runbook: "TierDamaged",
		Ends: endOfFinds, HasOwnAlert: true, CauseIsMessage: true})
)

// The conditions of the tier.
var (
	TierUnavailable = declare(Kind{Name: "tier_unavailable", Check: "tier store", Severity: Critical,
		Summary: "the object store of the tier is not usable",
		Risk:    "reads of archived data can fail, and old data can stay local until a disk is full",
		Fix:     "run `mainstem tier status` with the URL of this node", Runbook: "TierUnavailable",
		Ends: "with the next successful check of the store", After: 2 * time.Second, HasOwnAlert: true, CauseIsMessage: true})
	TierBacklog = declare(Kind{Name: "tier_backlog", Check: "tier uploads", Severity: Warning,
		Summary: "old data stays on the disks", Risk: "when the disk of one voter is full, the cluster rejects all appends",
		Fix: "run `mainstem tier status` with the URL of the leader", Runbook: "TierBacklog",
		Ends: "when the local data is near tier.local_bytes again", After: 30 * time.Second, HasOwnAlert: true, CauseIsMessage: true})
)
