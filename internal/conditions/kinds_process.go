package conditions

// The conditions of a node that runs as a process.
var (
	LogOutput = declare(Kind{Name: "log_not_written", Check: "log", Severity: Warning,
		Summary: "the log does not reach standard error",
		Risk:    "the node serves as usual, but drops lines, also those about who changed what",
		Fix:     "repair the program that reads the log, or free the disk of its file; after a closed pipe, restart the node",
		Runbook: "LogNotWritten", Ends: "when the output accepts lines, and none has been dropped for 30 seconds"})
	SigningSecrets = declare(Kind{Name: "signing_secrets_invalid", Check: "access control", Severity: Critical,
		Summary: "the reloaded secrets of signed URLs are invalid",
		Risk:    "the previous secrets stay valid, new ones are rejected, and the node would not start again",
		Fix:     "correct the file, and send SIGHUP again",
		Runbook: "SigningSecrets", Ends: "with the next successful reload"})
)
