package conditions

import "time"

// The conditions of members. Each node derives them from the reports that it receives.
var (
	MemberUnreachable = declare(Kind{Name: "member_unreachable", Check: "availability", Severity: Warning,
		Summary: "a member is unreachable", Risk: "the cluster stops accepting writes when a majority of its voters fails",
		Fix: "start the node, or check the network", Runbook: "MemberDown", Ends: "when the member responds, or is removed",
		HasOwnAlert: true, CauseIsMessage: true, IsOfMembers: true, IsLoggedByPart: true})
	MemberBehind = declare(Kind{Name: "member_behind", Check: "lag", Severity: Warning,
		Summary: "a member is behind, stores no new entries, or is not a voter yet",
		Risk:    "reads on this node wait or return old data, and the node cannot replace the leader quickly",
		Fix:     "wait, or check its disk, its load and its log", Runbook: "ApplyLag", Ends: "when the member has caught up",
		HasOwnAlert: true, CauseIsMessage: true, IsOfMembers: true, IsLoggedByPart: true})
	MemberDamaged = declare(Kind{Name: "member_damaged", Check: "damage", Severity: Critical,
		Summary: "the database of a member is damaged", Risk: "a damaged node serves no reads, and the cluster tolerates one failure less",
		Fix: "replace its data: docs/runbooks/CorruptionDetected.md", Runbook: "ReplicaDivergence",
		Ends:        "when the member has received its data again",
		HasOwnAlert: true, CauseIsMessage: true, IsOfMembers: true, IsLoggedByPart: true})
	MemberDiskSpace = declare(Kind{Name: "disk_space", Check: "disk space", Severity: Warning,
		Summary: "a member needs disk space", Risk: "when the disk of one voter is full, the cluster rejects all appends",
		Fix: "delete streams or other files, or enlarge the disk: docs/guides/troubleshooting.md", Runbook: "DiskWatermark",
		Ends:        "when the free space is above the soft watermark",
		HasOwnAlert: true, CauseIsMessage: true, IsOfMembers: true, IsLoggedByPart: true})
	TwoVoters = declare(Kind{Name: "two_nodes", Check: "failure tolerance", Severity: Warning,
		Summary: "the cluster has two nodes", Risk: "the cluster stops accepting writes when one of them fails",
		Fix: "add a third node", Runbook: "QuorumAtRisk", Ends: "when a node is added or removed",
		After: time.Minute, HasOwnAlert: true, CauseIsMessage: true, IsOfMembers: true})
	JoinTokenDiffers = declare(Kind{Name: "join_token_differs", Check: "join tokens", Severity: Critical,
		Summary: "a member has another join token", Risk: "the nodes cannot connect again after an interruption",
		Fix: "give all nodes the same cluster.join_token_file", Runbook: "Membership", Ends: "when the nodes have a token in common",
		CauseIsMessage: true, IsOfMembers: true, IsLoggedByPart: true})
	NodeRefused = declare(Kind{Name: "node_refused", Check: "membership", Severity: Warning,
		Summary: "a node is refused because of a mistake in the setup", Risk: "the node serves no requests and holds no copy of the data",
		Fix: "correct the node ID or the join addresses of the node", Runbook: "Membership", Ends: "after the node has stopped trying",
		CauseIsMessage: true, IsOfMembers: true, IsLoggedByPart: true})
	NotAMember = declare(Kind{Name: "not_a_member", Check: "membership", Severity: Warning,
		Summary: "the node waits for a cluster", Risk: "the node serves no requests and holds no copy of the data",
		Fix: "start all nodes of a new cluster with the same --bootstrap-expect and --join", Runbook: "Membership",
		Ends:           "when the node has joined or created a cluster",
		CauseIsMessage: true, IsOfMembers: true, IsLoggedByPart: true})
	BackupStale = declare(Kind{Name: "backup_stale", Check: "backup", Severity: Advice,
		Summary: "the last backup is more than 26 hours old", Risk: "only a backup can restore a stream that was deleted by mistake",
		Fix: "create a backup every day with `mainstem backup create --url URL LOCATION`: docs/guides/backup.md", Runbook: "BackupStale",
		Ends: "with the next backup", HasOwnAlert: true, CauseIsMessage: true, IsOfMembers: true})
)

// WritesFail reports a result, so a new cause needs no new kind.
var WritesFail = declare(Kind{Name: "writes_fail", Check: "writes", Severity: Critical,
	Summary: "no write succeeds, or the leader is not ready", Risk: "writes get status 503",
	Fix:     "see the other problems, and read the log of the leader; if this lasts without a cause, restart the leader",
	Runbook: "WritesFail", Ends: "when a write succeeds and the leader is ready", After: 2 * time.Second, CauseIsMessage: true})

// The conditions of cluster.max_feature_level.
var (
	LevelHeld = declare(Kind{Name: "feature_level_held", Check: "feature level", Severity: Advice,
		Summary: "the feature level is held",
		Risk:    "the cluster does not use the new features of its version; in return, it can go back to the previous one",
		Fix:     "to make the upgrade final, restart each node without cluster.max_feature_level: docs/upgrading.md",
		Runbook: "FeatureLevel", Ends: "when no member holds the level", CauseIsMessage: true})
	LevelNotHeld = declare(Kind{Name: "feature_level_not_held", Check: "feature level", Severity: Warning,
		Summary: "the upgrade is already final",
		Risk:    "the node works as usual, but the previous version cannot use its data",
		Fix:     "restart the node without cluster.max_feature_level; to go back, restore a backup from before the upgrade",
		Runbook: "FeatureLevel", Ends: "with this restart"})
)

// The conditions of time.
var (
	ClockSkew = declare(Kind{Name: "clock_skew", Check: "clocks", Severity: Advice,
		Summary: "the clocks of two members differ by more than a second",
		Risk:    "streams, leases and tokens expire too early or too late if most clocks are wrong",
		Fix:     "synchronise the clocks of the machines with NTP, for example with chrony", Runbook: "ClockSkew",
		Ends: "when the clocks agree", After: 5 * time.Second, HasOwnAlert: true, CauseIsMessage: true})
	LogTimeAhead = declare(Kind{Name: "log_time_ahead", Check: "log time", Severity: Critical,
		Summary: "the time of the log is ahead of the clocks",
		Risk:    "streams expire too early or too late while the time of the log is ahead",
		Fix:     "synchronise the clocks, and run `mainstem cluster repair-time`", Runbook: "ClockSkew",
		Ends: "when the time of the log is set back, or the clocks have reached it", CauseIsMessage: true})
	LogTimeSetBack = declare(Kind{Name: "log_time_set_back", Check: "log time", Severity: Advice,
		Summary: "the time of the log was set back", Risk: "streams can have expired too early",
		Fix: "check that the clocks are right now, and restore streams that have expired early from a backup", Runbook: "ClockSkew",
		Ends: "after one hour", CauseIsMessage: true})
)

// The conditions of package vitals. Their faults have the fix of the limit or the task.
var (
	LimitNear = declare(Kind{Name: "limit_near", Check: "limit usage", Severity: Warning,
		Summary: "a limit is nearly reached", Risk: "a limit that is reached refuses the requests of all clients",
		Fix: "reduce the use, or raise the limit", Runbook: "LimitUsage", Ends: "when less than 80 % of the limit is in use",
		HasOwnAlert: true, CauseIsMessage: true, IsLoggedByPart: true})
	LimitReached = declare(Kind{Name: "limit_reached", Check: "limit usage", Severity: Critical,
		Summary: "a limit is reached", Risk: "a limit that is reached refuses the requests of all clients",
		Fix: "reduce the use, or raise the limit", Runbook: "LimitUsage", Ends: "when the limit has room for requests again",
		HasOwnAlert: true, CauseIsMessage: true, IsLoggedByPart: true})
	TaskStuck = declare(Kind{Name: "task_stuck", Check: "tasks", Severity: Warning,
		Summary: "a task is stuck", Risk: "data that should be removed stays, or clients wait for work that the cluster has promised",
		Fix: "remove what the task waits for", Runbook: "TaskStuck", Ends: "when the task has done its overdue work",
		HasOwnAlert: true, CauseIsMessage: true, IsLoggedByPart: true})
)

// The conditions of subscriptions. The leader finds them.
var (
	// Any client can create a subscription whose receiver fails, so the cluster stays healthy.
	SubscriptionsFail = declare(Kind{Name: "subscriptions_fail", Check: "subscriptions", Severity: Advice,
		Summary: "the wakes of subscriptions cannot be delivered",
		Risk:    "nobody processes the streams of such a subscription, and their data can expire before that",
		Fix: "repair the receiver or the wake stream, or run `mainstem subscription pause ID`, " +
			"which stops the retries, but not TTLs and retention",
		Runbook: "DeliveryLag", Ends: "when the wakes are delivered, or the subscriptions are deleted", HasOwnAlert: true, CauseIsMessage: true})
	// A deploy can stop all workers for a moment, and its script can check the exit status of doctor.
	WorkersAway = declare(Kind{Name: "workers_away", Check: "subscription workers", Severity: Notice,
		Summary: "a subscription has had a backlog and no workers for a lease period", Risk: "nobody processes its messages",
		Fix: "unless you are deploying the workers, check that they run", Runbook: "Consumers",
		Ends: "when a worker takes work, or after five minutes, when no_workers replaces it", HasOwnAlert: true, CauseIsMessage: true})
	NoWorkers = declare(Kind{Name: "no_workers", Check: "subscription workers", Severity: Advice,
		Summary: "a subscription has had a backlog and no workers for five minutes", Risk: "the data can expire before a worker processes it",
		Fix:     "start the workers, or run `mainstem subscription pause ID` if they are stopped on purpose; TTLs and retention continue",
		Runbook: "Consumers",
		Ends:    "when a worker takes work, or the subscription is paused or deleted", HasOwnAlert: true, CauseIsMessage: true})
	SubscriptionLag = declare(Kind{Name: "subscription_lag", Check: "subscription workers", Severity: Advice,
		Summary: "a subscription has had unprocessed data for more than an hour", Risk: "the data can expire before a worker processes it",
		Fix: "run `mainstem subscription list`, and check that the workers run and acknowledge", Runbook: "DeliveryLag",
		Ends: "when a worker acknowledges the data, or the subscription is deleted", HasOwnAlert: true, CauseIsMessage: true})
)

// RunsNotTaken is an advice, because the nodes work, and because any client can set the label that causes it.
var RunsNotTaken = declare(Kind{Name: "runs_not_taken", Check: "runs", Severity: Advice,
	Summary: "no server takes the runs of an agent", Risk: "their answers do not continue, and are lost at their deadline",
	Fix:     "start or repair the servers of the application; `mainstem runs FOLDER` lists the runs and stops one",
	Runbook: "RunsNotTaken", Ends: "when servers take the runs, or when their lease streams are deleted or lose the label take_within",
	HasOwnAlert: true, CauseIsMessage: true})

// The conditions of certificates have the use of the certificate as their subject.
var (
	// CertificateExpiry is no problem of the status, because it always stands for a certificate with a short life.
	CertificateExpiry = declare(Kind{Name: "certificate_expiry", Check: "certificates", Severity: Warning,
		Summary: "a certificate expires within 14 days", Risk: "when the certificate has expired, new connections fail",
		Fix: renewCertificate, Runbook: "CertificateExpiry",
		Ends: "when the node has loaded a certificate that is valid for longer", HasOwnAlert: true, CauseIsMessage: true})
	CertificateExpired = declare(Kind{Name: "certificate_expired", Check: "certificates", Severity: Critical,
		Summary: "a certificate has expired", Risk: "new connections fail", Fix: renewCertificate, Runbook: "CertificateExpiry",
		Ends: "when the node has loaded a renewed certificate", HasOwnAlert: true, CauseIsMessage: true})
)

const renewCertificate = "renew the certificate and replace its files; the node reads changed files without a restart"
