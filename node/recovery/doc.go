// Package recovery repairs the data directories of stopped nodes. It creates a new cluster from the
// nodes that survived the loss of a quorum, removes the data of a damaged node so that the node
// re-syncs from the others, and restores a backup into an empty directory.
//
//	Inspect     ──▶ Facts        reads a data directory and changes nothing
//	MakePlan    ──▶ Plan         selects the node whose data the new cluster keeps
//	Plan.Apply                   changes one directory; the same plan is used on each machine
//	PlanResync  ──▶ ResyncPlan   moves the data of one node into quarantine
//	Restore                      creates a data directory from a backup
//	Stores.RedateFirstEntries    completes a restore or a plan at the first start
//
// The package deletes no data: it moves old data into a subdirectory, the quarantine. Each change
// is recorded in a journal (datadir.Journal) before the first step. After an interruption, the node
// does not start until the same command has completed the change.
//
// The package does not depend on running nodes or on the command line.
package recovery
