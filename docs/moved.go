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
	"README.md": {
		"the-packages":       "README.md#client-libraries",
		"requests-to-a-node": "README.md#http",
		"grow":               "README.md#scale",
	},
	"benchmarks.md": {
		"heavy-users":             "benchmarks.md",
		"long-run":                "benchmarks.md",
		"sustained-small-appends": "benchmarks.md#steady-state",
		"sustained-large-appends": "benchmarks.md#steady-state",
	},
	"chat-behaviour.md": {
		"limit-the-runs-of-a-server":            "chat-behaviour.md#limit-runs-per-server",
		"what-differs-from-the-framework-alone": "chat-behaviour.md#what-a-later-attempt-gets",
	},
	"chat-format.md": {
		"a-repeated-request":    "chat-format.md#retried-requests",
		"entries-of-a-branch":   "chat-format.md#branch-entries",
		"interrupts-of-ag-ui":   "chat-format.md#ag-ui-interrupts",
		"the-limit-of-attempts": "chat-format.md#attempt-limit",
		"the-order-of-storage":  "chat-format.md#write-order",
		"the-list-of-chats":     "chat-format.md#chat-list",
		"the-format-of-chats":   "chat-format.md",
	},
	"chat-routes.md": {
		"the-parts-of-a-user-message":  "chat-routes.md#user-message-parts",
		"changes-of-a-chat":            "chat-routes.md#chat-updates",
		"files-that-a-model-generates": "chat-routes.md#model-generated-files",
		"the-routes-of-chats":          "chat-routes.md",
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
		"the-fast-path":                         "guides/capacity.md#batching-and-tuning",
		"loads-of-the-benchmarks":               "command-line.md#mainstem-bench",
		"the-tier":                              "limits.md#the-tier",
		"imports":                               "command-line.md#mainstem-import",
		"replace-a-stream":                      "command-line.md#mainstem-import",
		"the-format-of-export-files":            "command-line.md#mainstem-export",
	},
	"concepts.md": {
		"clusters": "concepts.md#clusters-and-replication",
		"connecting-timeouts-and-automatic-reconnection": "concepts.md#connections-and-failover",
	},
	"guides/ai.md": {
		"resume-and-stop-an-answer": "older-interfaces.md#resume-and-stop-an-answer",
	},
	"guides/attachments.md": {
		"attach-files-to-a-chat": "guides/attachments.md",
	},
	"guides/authentication.md": {
		"control-who-can-access-streams": "guides/authentication.md",
		"connect-your-provider":          "guides/authentication.md#connect-an-oidc-provider",
		"tokens-for-web-pages":           "guides/authentication.md#browser-tokens",
	},
	"guides/capacity.md": {
		"size-a-machine":            "guides/capacity.md",
		"choose-a-first-size":       "guides/capacity.md#hardware-sizing",
		"what-a-cluster-carries":    "guides/capacity.md#cluster-throughput",
		"which-limit-comes-first":   "guides/capacity.md#bottlenecks",
		"lower-the-cost-of-a-token": "guides/capacity.md#batching-and-tuning",
	},
	"guides/chats.md": {
		"chats-that-devices-share":       "guides/chats.md",
		"attach-files":                   "guides/attachments.md",
		"let-the-server-own-the-history": "chat-behaviour.md#what-a-browser-can-add",
	},
	"guides/database.md": {
		"bill-answers-and-copy-turns-to-your-database": "guides/database.md",
		"bill-each-call-of-the-model":                  "guides/database.md#bill-each-model-call",
		"copy-each-finished-turn-to-your-database":     "guides/database.md",
		"1-create-the-table":                           "guides/database.md#1-create-the-tables",
		"2-receive-the-wakes":                          "guides/database.md#2-run-the-consumers",
		"3-subscribe":                                  "guides/database.md#2-run-the-consumers",
	},
	"guides/deploys.md": {
		"what-can-happen-twice":        "chat-behaviour.md#what-can-happen-twice",
		"when-a-run-does-not-continue": "chat-behaviour.md#when-a-run-does-not-continue",
	},
	"guides/event-log.md": {
		"begin-at-a-snapshot": "guides/event-log.md#snapshots",
		"an-event-log":        "guides/event-log.md",
	},
	"guides/fastapi.md": {
		"resume-and-stop-an-unchanged-route": "older-interfaces.md#resume-and-stop-an-unchanged-route",
	},
	"guides/job-logs.md": {
		"the-log-of-a-job": "guides/job-logs.md",
	},
	"guides/jobs.md": {
		"keep-the-finished-steps-of-an-agent": "guides/jobs.md#keep-finished-agent-steps",
		"pass-the-user-to-the-model":          "guides/jobs.md#write-the-model",
	},
	"guides/leases.md": {
		"end-a-stream-when-its-writer-dies":      "guides/leases.md",
		"bind-a-writer-to-its-stream":            "guides/leases.md#fence-stale-writers",
		"find-out-whether-an-answer-is-complete": "guides/leases.md#detect-incomplete-streams",
	},
	"guides/migrate.md": {
		"switch-over":                    "guides/migrate.md#cutover",
		"how-clients-start-again":        "guides/migrate.md#reset-clients",
		"a-stream-that-is-still-written": "guides/migrate.md#streams-with-active-writers",
	},
	"guides/monitoring.md": {
		"monitor-a-cluster":  "guides/monitoring.md",
		"is-everything-well": "guides/monitoring.md#cluster-status",
	},
	"guides/nodes.md": {
		"practise-on-one-machine":      "guides/practice.md#a-new-node",
		"when-the-leader-fails":        "guides/nodes.md#leader-election",
		"change-the-address-of-a-node": "guides/nodes.md#change-a-nodes-address",
		"after-a-long-absence":         "guides/nodes.md#catching-up",
	},
	"guides/practice.md": {
		"practise-failures-on-one-machine": "guides/practice.md",
	},
	"guides/proxies.md": {
		"run-mainstem-behind-a-proxy-or-a-load-balancer": "guides/proxies.md",
		"pass-on-the-address-of-the-client":              "guides/proxies.md#forward-client-addresses",
	},
	"guides/recovery.md": {
		"recover-from-a-disaster": "guides/recovery.md",
	},
	"guides/retention.md": {
		"remove-old-data":          "guides/retention.md",
		"if-an-erase-does-not-end": "guides/retention.md#if-an-erase-is-stuck",
	},
	"guides/rules.md": {
		"let-streams-expire-by-rule": "guides/rules.md",
		"wait-for-the-creation":      "guides/rules.md#wait-for-creation",
	},
	"guides/sessions.md": {
		"keep-the-sessions-of-an-agent-sdk": "guides/sessions.md",
	},
	"guides/several-clusters.md": {
		"spread-users-over-several-clusters": "guides/several-clusters.md",
	},
	"guides/subscriptions.md": {
		"wake-workers-with-webhooks-and-pull-wake": "guides/subscriptions.md",
		"consumers-and-webhooks":                   "guides/subscriptions.md",
		"without-a-package":                        "guides/other-languages.md#a-worker-in-ruby",
		"where-webhooks-can-go":                    "guides/webhooks.md#where-webhooks-can-go",
		"private-hosts-and-networks":               "guides/webhooks.md#private-hosts-and-networks",
		"signing-keys":                             "guides/webhooks.md#signing-keys",
		"process-each-message":                     "guides/subscriptions.md",
		"if-a-worker-gets-no-wakes":                "guides/subscriptions.md#troubleshooting",
		"respond-to-a-wake":                        "http-api.md#respond-to-a-webhook",
		"work-that-takes-longer":                   "http-api.md#respond-to-a-webhook",
		"verify-the-signature":                     "http-api.md#verify-the-signature",
		"pull-wake":                                "http-api.md#pull-wake",
	},
	"guides/long-streams.md": {
		"keep-long-streams-fast":          "guides/long-streams.md",
		"begin-at-a-position":             "guides/long-streams.md#seek-to-a-position",
		"begin-at-the-start-of-an-answer": "guides/long-streams.md#checkpoints",
		"if-a-reader-was-away-for-days":   "guides/long-streams.md#tombstone-retention",
		"snapshots-of-state":              "guides/event-log.md#snapshots",
	},
	"guides/systemd.md": {
		"install-three-machines-with-systemd": "guides/systemd.md",
	},
	"guides/tiered-storage.md": {
		"move-old-data-to-an-object-store": "guides/tiered-storage.md",
		"copies-of-a-data-directory":       "guides/tiered-storage.md#cluster-clones",
	},
	"guides/tls.md": {
		"set-up-tls-and-replace-secrets": "guides/tls.md",
	},
	"guides/troubleshooting.md": {
		"a-single-node-has-lost-all-its-data": "guides/recovery.md#a-single-node-has-lost-all-its-data",
		"offsets-and-caches":                  "guides/recovery.md#offsets-and-caches",
		"practise-on-one-machine":             "guides/practice.md",
		"a-full-disk":                         "guides/practice.md#a-full-disk",
		"a-lost-disk":                         "guides/practice.md#a-lost-disk",
		"a-lost-majority":                     "guides/practice.md#a-lost-majority",
	},
	"guides/users.md": {
		"an-application-with-many-users":   "guides/users.md",
		"2-create-the-key-of-your-backend": "guides/users.md#2-create-a-backend-api-key",
		"3-keep-the-users-apart":           "guides/users.md#3-isolate-tenants",
	},
	"http-api.md": {
		"permissions-of-a-client": "http-api.md#client-permissions",
		"pages-backwards":         "http-api.md#pagination",
		"follow-many-streams":     "http-api.md#multiplexed-reads",
		"details-of-a-stream":     "http-api.md#stream-details",
		"usage-of-a-folder":       "http-api.md#folder-usage",
		"timing-of-an-append":     "http-api.md#append-latency",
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
		"limits-of-the-product":      "limits.md#product-limits",
		"limits-of-a-node":           "limits.md#node-limits",
		"see-the-limits-of-a-client": "limits.md#inspect-client-limits",
		"rates":                      "limits.md#rate-limits",
		"a-node-without-a-disk":      "limits.md#in-memory-mode",
		"large-requests-at-once":     "limits.md#the-memory-of-your-server",
	},
	"python-chats.md": {
		"jobs-from-version-020": "older-interfaces.md#jobs-from-version-020",
	},
	"releases.md": {
		"other-changes": "releases.md#from-020",
	},
	"reliability.md": {
		"old-data":                 "reliability.md#stale-reads",
		"the-loss-of-the-leader":   "reliability.md#failover-time",
		"lost-data":                "reliability.md#data-loss",
		"limits-of-the-guarantees": "reliability.md#exceptions",
	},
	"resumable.md": {
		"routes-that-send-plain-text": "resumable.md#plain-text-routes",
	},
	"security.md": {
		"when-access-ends":       "security.md#revocation",
		"ports-between-nodes":    "security.md#peer-ports",
		"the-segment-of-a-claim": "security.md#claim-encoding",
		"secrets-in-outputs":     "security.md#secret-redaction",
	},
	"session-format.md": {
		"the-format-of-sessions": "session-format.md",
	},
	"tutorial.md": {
		"2-write-an-answer":   "tutorial.md#5-use-a-client-library",
		"curl":                "tutorial.md#2-append-a-message",
		"5-start-three-nodes": "tutorial.md#7-start-three-nodes",
		"6-kill-a-node":       "tutorial.md#8-kill-the-leader",
	},
	"upgrading.md": {
		"go-back-to-the-previous-version": "upgrading.md#rollback",
	},
}

// MovedTo returns the new place of a page that a release prints, and "" for other pages. The place is a path below
// docs, and can have a fragment.
func MovedTo(page string) string { return moved[page] }

// MovedSections returns the former anchors of a page, with places like those of MovedTo. The caller must not change
// the map.
func MovedSections(page string) map[string]string { return movedSections[page] }
