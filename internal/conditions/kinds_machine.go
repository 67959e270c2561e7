package conditions

import "time"

// What the machine of a node lacks, and the work that fails in the background.
var (
	InodesLow = declare(Kind{Name: "inodes_low", Check: "disk space", Severity: Warning,
		Summary: "the disk has few free inodes",
		Risk:    "without a free inode, the node cannot create a file, although the disk has free space",
		Fix:     "delete small files of other programs on this disk, or enlarge it; `df -i` shows the inodes",
		Runbook: "Machine", Ends: "when a tenth of the inodes or 10,000 are free", Lasts: time.Minute})
	DirectoryUnwritable = declare(Kind{Name: "directory_unwritable", Check: "data directory", Severity: Critical,
		Summary: "the node cannot write to its data directory",
		Risk:    "the process ends when it needs a new file",
		Fix:     "mount the disk for writing, and make the user of the node the owner of the directory; read the log of the kernel",
		Runbook: "Machine", Ends: "when the node can write again", Lasts: time.Minute})
	OpenFilesLow = declare(Kind{Name: "open_files_low", Check: "resources", Severity: Critical,
		Summary: "the process is at its limit of open files",
		Risk:    "the node accepts no connections, and ends if it cannot open a file of its database",
		Fix:     "raise the limit (LimitNOFILE or `ulimit -n`), and restart the node",
		Runbook: "Machine", Ends: "a minute after the last shortage", Lasts: time.Minute})
	MemoryLow = declare(Kind{Name: "memory_low", Check: "resources", Severity: Warning,
		Summary: "the process is at its limit of memory",
		Risk:    "the node spends its time on collecting garbage, and the system can kill it",
		Fix:     "raise the memory limit of the container or GOMEMLIMIT, or lower the sizes of the caches and the limits",
		Runbook: "Machine", Ends: "when the process uses less than 95 % of the limit", After: 15 * time.Second, Lasts: time.Minute})
	SetupDoubtful = declare(Kind{Name: "setup_doubtful", Check: "setup", Severity: Notice,
		Summary: "the start has caused a warning",
		Risk:    "the node may not work as intended",
		Fix:     "correct the setting or the file, and restart the node",
		Runbook: "Machine", Ends: "with a restart after the correction"})

	WorkFailing = declare(Kind{Name: "work_failing", Check: "background work", Severity: Warning,
		Summary: "work in the background fails repeatedly", ShowsSubject: true,
		Risk:    "data stays on the disk or in the tier for longer than intended, and the disk can fill",
		Fix:     "remove the cause that the message names; the node tries again by itself",
		Runbook: "WorkFailing", Ends: "with the next success, or three minutes after the last attempt",
		After: 20 * time.Second, Lasts: 3 * time.Minute})
	BackupFailed = declare(Kind{Name: "backup_failed", Check: "backup", Severity: Advice,
		Summary: "the last backup has failed",
		Risk:    "the newest backup is older than planned",
		Fix:     "check the location of the backup, its free space and its credentials, and run `mainstem backup create` again",
		Runbook: "WorkFailing", Ends: "with the next complete backup from any node, or after a day"})
	TracesFailing = declare(Kind{Name: "traces_failing", Check: "traces", Severity: Advice,
		Summary: "the collector of traces accepts no spans",
		Risk:    "traces are lost; requests are not affected",
		Fix:     "start the collector, and check observability.otlp_endpoint and its headers",
		Runbook: "WorkFailing", IsLoggedByPart: true, Ends: "with the next accepted batch, or five minutes after the last attempt", Lasts: 5 * time.Minute})
)
