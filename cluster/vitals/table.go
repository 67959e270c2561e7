package vitals

import "time"

// Limit is a limit that can refuse the requests of all clients.
type Limit struct {
	Setting string // its key, which is also its name in metrics and conditions
	// IsOfCluster is true if the value of the leader applies to all nodes.
	IsOfCluster bool
	Refuses     string // what it refuses when it is reached
	Fix         string
	// roomMin is the least room with which the limit still accepts ordinary requests. 0 stands for 1.
	roomMin int64
}

// The limits. The table of package problem connects each with its refusals. The disk has its own watermarks.
var (
	TotalBytes = &Limit{Setting: "limits.max_total_bytes", IsOfCluster: true, Refuses: "new data", roomMin: 256,
		Fix: "raise the limit on all nodes, or delete or trim streams, which also drops their unhandled messages"}
	Streams = &Limit{Setting: "limits.max_streams", IsOfCluster: true, Refuses: "new streams",
		Fix: "raise the limit on all nodes, or delete streams or let them expire, which also drops their unhandled messages"}
	Connections   = &Limit{Setting: "limits.max_connections", Refuses: "new live reads", Fix: spreadReaders}
	LiveReaders   = &Limit{Setting: "limits.max_live_readers", Refuses: "new live reads", Fix: spreadReaders}
	FolderReaders = &Limit{Setting: "limits.max_folder_readers", Refuses: "new live listings", Fix: spreadReaders}
	RequestMemory = &Limit{Setting: "limits.max_in_flight_bytes", Refuses: "writes",
		Fix: "check the latency of appends, send smaller bodies, or raise the limit"}
	ResponseMemory = &Limit{Setting: "limits.max_outgoing_bytes", Refuses: "reads",
		Fix: "look for slow readers, add nodes, or raise the limit"}
)

const spreadReaders = "spread the clients over more nodes, or raise the limit"

// Task is work that the product promises to do in the background.
type Task struct {
	Name string // in metrics and conditions
	// IsOfCluster is true if the leader does the work for all nodes.
	IsOfCluster bool
	// Patience is the wait after which the task is stuck. It exceeds each pause that the task makes on purpose.
	Patience time.Duration
	Late     string // what is wrong if it is stuck
	Fix      string
}

// The tasks. Uploads to the tier, backups and the workers of subscriptions have their own alerts.
var (
	Expiry = Task{Name: "expiry", IsOfCluster: true, Patience: 10 * time.Minute,
		Late: "expired streams are not deleted", Fix: checkLeader}
	Retention = Task{Name: "retention", IsOfCluster: true, Patience: 10 * time.Minute,
		Late: "data beyond its retention is not removed", Fix: checkLeader}
	Compaction = Task{Name: "compaction", IsOfCluster: true, Patience: time.Hour,
		Late: "state streams are not compacted", Fix: checkLeader}
	Wakes = Task{Name: "wakes", IsOfCluster: true, Patience: 10 * time.Minute,
		Late: "subscriptions are not woken", Fix: checkLeader}
	Leases = Task{Name: "leases", IsOfCluster: true, Patience: 10 * time.Minute,
		Late: "writer leases do not expire, so the readers of a dead writer wait", Fix: checkLeader}
	// The scrub has work only after its own retry has failed.
	Scrub = Task{Name: "scrub", Patience: time.Minute,
		Late: "stored data is damaged or cannot be checked", Fix: "read the log of the node, and check its disk"}
	// An erase of a large database can wait for an hour. The node adds the graces of its settings to both tasks.
	Reclaim = Task{Name: "reclaim", Patience: 2 * time.Hour,
		Late: "deleted or erased data stays on the disk", Fix: "read the log of the node, and check its free disk space"}
	Erase = Task{Name: "erase", IsOfCluster: true, Patience: 2 * time.Hour,
		Late: "the erase of a folder is incomplete", Fix: "start or remove absent members, and run `mainstem tier status`"}
	// A backup seals its hold before it reads any data. An open hold keeps each object, also all later ones.
	BackupHold = Task{Name: "backup_hold", IsOfCluster: true, Patience: time.Hour,
		Late: "a failed backup keeps all objects in the tier",
		Fix:  "if no backup is running, run `mainstem tier release HOLD`; a backup that still needs the hold would lose data"}
	Upgrade = Task{Name: "upgrade", IsOfCluster: true, Patience: 24 * time.Hour,
		Late: "new features are refused because an upgrade is unfinished", Fix: "upgrade or remove the old members"}
)

const checkLeader = "read the log of the leader, and check its load"
