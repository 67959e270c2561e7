package conditions

import "time"

// SlowDisk is found by package consensus, from the writes of Raft.
var SlowDisk = declare(Kind{
	Name: "slow_disk", Check: "fsync", Severity: Critical, Summary: "the disk is slow",
	Risk: "appends and elections wait for this disk if the node is the leader, or if the quorum needs it",
	Fix: "use a local SSD or a volume with more operations per second, and run no other programs on this disk; " +
		"if only the leader is slow and does not hand over by itself, run `mainstem cluster transfer-leader`",
	Runbook: "FsyncSlow", HasOwnAlert: true, After: 3 * time.Second,
	Ends: "when the recent writes were fast. An idle node measures a disk that is critically slow by itself",
})
