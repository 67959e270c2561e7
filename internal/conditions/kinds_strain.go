package conditions

// Events that repeat. They explain other problems, and are no problem themselves.
var (
	ProcessStarved = declare(Kind{Name: "process_starved", Check: "resources", Severity: Notice,
		Summary: "the process does not get the processor in time",
		Risk:    "requests are slow, the node seems unreachable, and the cluster elects new leaders",
		Fix:     "remove the CPU limit of the container, move other programs away, and check for swapping and a paused virtual machine",
		Runbook: "Machine", Ends: "when the process has paused fewer than five times in two minutes"})
	ElectionsRepeat = declare(Kind{Name: "elections_repeat", Check: "leader", Severity: Notice,
		Summary: "the leader changes often",
		Risk:    "appends wait during each election, and can time out",
		Fix:     "check the CPU time, the disks and the network of the voters; on a slow network, raise raft.heartbeat_timeout on all nodes",
		Runbook: "Machine", Ends: "when there were fewer than five elections in two minutes"})
	MemberRestarts = declare(Kind{Name: "member_restarts", Check: "availability", Severity: Notice,
		Summary: "a member restarts again and again",
		Risk:    "its clients lose their connections, and the cluster tolerates one failure less during each start",
		Fix:     "read the end of its previous log, and check whether a lack of memory or a liveness probe kills it",
		Runbook: "Machine", Ends: "when the member has crashed fewer than three times in two minutes"})
)
