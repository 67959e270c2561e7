package docs

// moved has the paths that releases print or serve and that no longer exist, with their new places. A browser keeps its
// fragment in a redirect, so the anchors of such a page belong to its new place in movedSections.
var moved = map[string]string{
	"auth.md":                  "guides/authentication.md",
	"backup.md":                "guides/backup.md",
	"kubernetes.md":            "guides/kubernetes.md",
	"operations.md":            "command-line.md",
	"guides/full-disk.md":      "guides/troubleshooting.md#a-disk-is-full",
	"guides/lost-majority.md":  "guides/troubleshooting.md#a-majority-is-lost",
	"guides/lost-node.md":      "guides/troubleshooting.md#a-node-is-lost",
	"guides/one-node.md":       "guides/install.md#one-node-in-a-container",
	"guides/rotate-secrets.md": "guides/tls.md#replace-a-secret",
	"guides/skip-entry.md":     "guides/troubleshooting.md#an-entry-cannot-be-applied",
}

// movedSections has, for each page, the anchors of a release that no longer exist, with their new places. A section
// without a successor leads to the top of its page.
var movedSections = map[string]map[string]string{
	"benchmarks.md": {
		"heavy-users": "benchmarks.md",
		"long-run":    "benchmarks.md",
	},
	"chat-behaviour.md": {
		"what-differs-from-the-framework-alone": "chat-behaviour.md#what-a-later-attempt-gets",
	},
	"command-line.md": { // These were sections of operations.md.
		"the-shell":                             "command-line.md#mainstem-stream",
		"the-shell-and-other-tools":             "command-line.md",
		"write-and-read":                        "command-line.md#mainstem-stream",
		"continue-interrupted-transfers":        "command-line.md#mainstem-stream-append",
		"send-the-lines-of-a-program-or-a-file": "command-line.md#mainstem-stream-append",
		"select-a-server":                       "command-line.md#mainstem-context",
		"work-during-an-outage":                 "command-line.md#mainstem-stream",
		"use-it-in-scripts":                     "command-line.md#mainstem-stream",
		"endpoints":                             "http-api.md#administration",
		"logs":                                  "configuration.md#observabilitylog_level",
		"traces":                                "configuration.md#observabilityotlp_endpoint",
		"the-console":                           "limits.md#the-console",
		"read-replicas":                         "guides/nodes.md#if-a-read-replica-fails",
		"the-fast-path":                         "guides/capacity.md#lower-the-cost-of-a-token",
		"loads-of-the-benchmarks":               "command-line.md#mainstem-bench",
		"the-tier":                              "limits.md#the-tier",
		"imports":                               "command-line.md#mainstem-import",
		"replace-a-stream":                      "command-line.md#mainstem-import",
		"the-format-of-export-files":            "command-line.md#mainstem-export",
	},
	"guides/ai.md": {
		"resume-and-stop-an-answer": "older-interfaces.md#resume-and-stop-an-answer",
	},
	"guides/chats.md": {
		"attach-files":                   "guides/attachments.md",
		"let-the-server-own-the-history": "chat-behaviour.md#what-a-browser-can-add",
	},
	"guides/database.md": {
		"copy-each-finished-turn-to-your-database": "guides/database.md",
		"1-create-the-table":                       "guides/database.md#1-create-the-tables",
		"2-receive-the-wakes":                      "guides/database.md#2-run-the-consumers",
		"3-subscribe":                              "guides/database.md#2-run-the-consumers",
	},
	"guides/deploys.md": {
		"what-can-happen-twice":        "chat-behaviour.md#what-can-happen-twice",
		"when-a-run-does-not-continue": "chat-behaviour.md#when-a-run-does-not-continue",
	},
	"guides/fastapi.md": {
		"resume-and-stop-an-unchanged-route": "older-interfaces.md#resume-and-stop-an-unchanged-route",
	},
	"guides/jobs.md": {
		"pass-the-user-to-the-model": "guides/jobs.md#write-the-model",
	},
	"guides/subscriptions.md": {
		"wake-workers-with-webhooks-and-pull-wake": "guides/subscriptions.md",
		"process-each-message":                     "guides/subscriptions.md",
		"if-a-worker-gets-no-wakes":                "guides/subscriptions.md#troubleshooting",
		"respond-to-a-wake":                        "http-api.md#respond-to-a-webhook",
		"work-that-takes-longer":                   "http-api.md#respond-to-a-webhook",
		"verify-the-signature":                     "http-api.md#verify-the-signature",
		"pull-wake":                                "http-api.md#pull-wake",
	},
	"guides/long-streams.md": {
		"snapshots-of-state": "guides/event-log.md#begin-at-a-snapshot",
	},
	"guides/troubleshooting.md": {
		"a-single-node-has-lost-all-its-data": "guides/recovery.md#a-single-node-has-lost-all-its-data",
		"offsets-and-caches":                  "guides/recovery.md#offsets-and-caches",
		"practise-on-one-machine":             "guides/practice.md",
		"a-full-disk":                         "guides/practice.md#a-full-disk",
		"a-lost-disk":                         "guides/practice.md#a-lost-disk",
		"a-lost-majority":                     "guides/practice.md#a-lost-majority",
	},
	"javascript-chats.md": {
		"what-a-model-gets":                "chat-behaviour.md#what-a-model-gets",
		"what-a-browser-can-add":           "chat-behaviour.md#what-a-browser-can-add",
		"tabs-at-a-new-attempt":            "chat-behaviour.md#runs-that-continue",
		"a-change-of-user":                 "chat-behaviour.md#a-change-of-user",
		"tools-in-the-browser":             "chat-behaviour.md#tools-in-the-browser",
		"usechat-while-the-nodes-are-down": "older-interfaces.md#usechat-while-the-nodes-are-down",
		"usechat-without-the-transport":    "older-interfaces.md#usechat-without-the-transport",
	},
	"limits.md": {
		"large-requests-at-once": "limits.md#the-memory-of-your-server",
	},
	"python-chats.md": {
		"jobs-from-version-020": "older-interfaces.md#jobs-from-version-020",
	},
	"releases.md": {
		"other-changes": "releases.md#from-020",
	},
}

// MovedTo returns the new place of a page that a release prints, and "" for other pages. The place is a path below
// docs, and can have a fragment.
func MovedTo(page string) string { return moved[page] }

// MovedSections returns the former anchors of a page, with places like those of MovedTo. The caller must not change
// the map.
func MovedSections(page string) map[string]string { return movedSections[page] }
