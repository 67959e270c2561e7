package settings

import (
	"strconv"

	"mainstem/cluster/peer/peertls"
	"mainstem/stream"
)

func serverSettings(c *Config) []setting {
	return []setting{
		{key: addrKey, flag: "addr", def: "0.0.0.0:4437", devDef: "127.0.0.1:4437",
			value: address(&c.Server.Addr),
			usage: "Address on which the node serves clients and probes. Without server.admin_address, it also serves " +
				"metrics and the admin API."},
		{key: "server.public_url", flag: "public-url", example: "https://streams.example",
			value: publicURL(&c.HTTP.PublicURL),
			usage: "Scheme and host with which clients reach the cluster, for example `https://streams.example`. The " +
				"callback and key URLs of webhooks begin with it. Default: the scheme and host of the request that " +
				"created the subscription."},
		{key: "server.admin_address", flag: "admin-addr", example: "127.0.0.1:4440",
			value: address(&c.Server.AdminAddr),
			usage: "Separate address for operators, with metrics, the admin API below /v1/cluster/, and profiles below " +
				"/debug/pprof/. The client port then serves only streams and probes. Metrics need no token, so use a " +
				"loopback address or a private network. Without this setting, there are no profiles."},
		{key: "server.shutdown_timeout", flag: "shutdown-timeout", def: "25s",
			value: duration(&c.Server.ShutdownTimeout),
			usage: "Maximum duration of a stop. Then the node interrupts the remaining requests. Up to 60 % of the " +
				"time can pass until the other nodes have a quorum without this one."},
		{key: "server.drain_spread", flag: "drain-spread", def: "1s",
			value: duration(&c.Server.DrainSpread),
			usage: "Time over which a stopping node ends its live reads, so that the clients connect to other nodes. " +
				"Increase it if the other nodes cannot accept all of these clients at once, and keep it below four fifths of " +
				"server.shutdown_timeout. The default is at most a fifth of that timeout."},
		{key: "server.read_header_timeout", flag: "read-header-timeout", def: "10s",
			value: duration(&c.Server.ReadHeaderTimeout),
			usage: "Maximum time for a client to send the headers of a request. Then the node closes the " +
				"connection."},
		{key: "server.read_body_timeout", flag: "read-body-timeout", def: "20s",
			value: duration(&c.Server.ReadBodyTimeout),
			usage: "Maximum pause while a client sends a body. On average, the client must also send at least 1KiB in " +
				"this time."},
		{key: "server.idle_timeout", flag: "idle-timeout", def: "2m",
			value: duration(&c.Server.IdleTimeout),
			usage: "Time after which the node closes a connection that has no request, or whose client does not " +
				"receive the response. The default is at least transport.connection.slow_reader_timeout."},
	}
}

func storageSettings(c *Config) []setting {
	return []setting{
		{key: "storage.mode", flag: "storage-mode", def: ModeFileDurable,
			value: choice(&c.Storage.Mode, ModeFileDurable, ModeACID, ModeFileFast, ModeMemory),
			usage: "Where the node stores streams. file-durable, acid and file-fast are names from " +
				"durable-streams-server and mean the same here: an append is acknowledged when a quorum has stored it " +
				"on disk. memory is for a single node, which loses all streams when it stops."},
		{key: "storage.data_dir", flag: "data-dir", example: "/var/lib/mainstem",
			value: text(&c.Storage.DataDir),
			usage: "Directory for all data of the node. `serve` requires it. `dev` uses a temporary directory by " +
				"default, and deletes it at the end."},
		{key: "storage.memory_bytes", flag: "memory-bytes", def: "320MiB",
			value: size(&c.Storage.memoryBytes, 1<<20, 1<<40),
			usage: "Memory for stream data: one fifth for blocks from disk, two fifths for new writes, one fifth for " +
				"live reads, and one fifth for catch-up reads. In addition, a node with many streams uses about " +
				"a third as much for their states, which holds about 400,000 streams with the default. " +
				"These are limits: the node takes only what its load needs. In a container or on a machine " +
				"with less than 1GiB, the default is 5/16 of its memory."},
		{key: "storage.cache_bytes", flag: "cache-bytes",
			value: size(&c.Database.CacheBytes, 1<<20, 1<<40),
			usage: "Memory for blocks that the node has read from disk. Default: one fifth of " +
				"storage.memory_bytes, three tenths up to 64MiB, or two fifths with tier.url, and at least twice " +
				"storage.mem_table_bytes. New writes also count for this limit."},
		{key: "storage.mem_table_bytes", flag: "mem-table-bytes",
			value: size(&c.Database.MemTableBytes, 1<<20, memTableBytesMax),
			usage: "Size of a table in memory that collects new writes before the node stores them in a table on disk. " +
				"There can be four of them. Default: one tenth of storage.memory_bytes."},
		{key: "storage.write_once_above", flag: "write-once-above", def: "1MiB",
			value: size(&c.Cluster.PackAboveRate, 1<<10, 1<<40),
			usage: "Sustained rate, in bytes per second, above which the appends of 2 to 16 KiB that this node receives are " +
				"stored like large ones: written once, and never compacted. This raises write throughput, but takes more " +
				"disk space and more disk reads. A burst of 64 seconds' worth is exempt. 1TiB turns it off in practice."},
		{key: "storage.disk_soft_free", flag: "disk-soft-free", example: "20%",
			value: watermark(&c.Space.Soft),
			usage: "Free space on the disk of the data directory below which the node warns. Default: 10 %, but at " +
				"least 512MiB and at most a quarter of the disk. The default is never less than 1.5 times storage.disk_hard_free."},
		{key: "storage.disk_hard_free", flag: "disk-hard-free", example: "2GiB",
			value: watermark(&c.Space.Hard),
			usage: "Free space on the disk of the data directory below which the whole cluster rejects new data with " +
				"status 507. Default: 3 %, but at least 256MiB and at most an eighth of the disk."},
		{key: "storage.ballast_bytes", flag: "ballast-bytes", def: "64MiB",
			value: size(&c.Space.BallastBytes, 0, 1<<40),
			usage: "Size of a file that reserves disk space. The node deletes it when the disk is nearly full, so that " +
				"it can continue to work. The file uses at most 1/32 of the disk. 0 disables it."},
		{key: "storage.erase_grace", flag: "erase-grace", def: "10m",
			value: duration(&c.Storage.EraseGrace),
			usage: "Time for which an erase waits for a voter that is away or behind, before the node deletes its Raft log " +
				"with the erased data. The voter then needs a copy of the whole database. An erase waits as long for a " +
				"copy that is on its way. Choose more than a reboot or a copy takes."},
		{key: "storage.scrub_bytes_per_second", flag: "scrub-bytes-per-second", def: "4MiB",
			value: size(&c.Scrub.BytesPerSecond, 1<<10, 1<<40),
			usage: "Maximum number of bytes per second that the node reads from its own data to find damage. Reduce it " +
				"if the disk is too busy."},
		{key: "storage.scrub_interval", flag: "scrub-interval", def: "1h",
			value: duration(&c.Scrub.Interval),
			usage: "Minimum time from the start of one check of all data to the start of the next. After a restart, the first " +
				"check begins after a tenth of it. A check of a large database takes longer; " +
				"mainstem_scrub_period_seconds shows the real period."},
	}
}

func compactionSettings(c *Config) []setting {
	return []setting{
		{key: "compaction.min_age", flag: "compaction-min-age", def: "24h",
			value: durationOrZero(&c.Compaction.MinAge),
			usage: "Age below which the messages of a stream with Stream-Compact are not compacted. It can be 0. The " +
				"value of the leader applies."},
		{key: "compaction.delete_retention", flag: "compaction-delete-retention", def: "24h",
			value: duration(&c.Compaction.DeleteRetention),
			usage: "Time for which a delete message stays after it was compacted. A reader that has not received it " +
				"by then must start again. The value of the leader applies."},
	}
}

func clusterSettings(c *Config) []setting {
	return []setting{
		{key: "cluster.node_id", flag: "node-id", command: Serve, example: "node1",
			value: text(&c.Cluster.NodeID),
			usage: "Name of the node, which must be unique in the cluster. The data directory stores it, and it cannot " +
				"change later. Default: the stored name, or the host name at the first start."},
		{key: "cluster.peer_address", flag: "peer-addr", def: "127.0.0.1:4438", command: Serve,
			exampleFile: clusterExample,
			value:       address(&c.Peers.Addr),
			usage: "Address on which the node accepts connections from other nodes. Without a join token, the node " +
				"uses only the loopback interface."},
		{key: "cluster.gossip_address", flag: "gossip-addr", def: "127.0.0.1:4439", command: Serve,
			exampleFile: clusterExample,
			value:       address(&c.Peers.GossipAddr),
			usage: "Address for gossip over TCP and UDP, with which the nodes discover each other. Without a join " +
				"token, the node uses only the loopback interface."},
		{key: "cluster.advertise_host", flag: "advertise-host", command: Serve, example: "node1.example",
			value: text(&c.Peers.advertiseHost),
			usage: "Host name or IP address with which other nodes connect to this node. They resolve a name for each " +
				"new connection. Default: the host of cluster.peer_address."},
		{key: "cluster.join", flag: "join", command: Serve, exampleFile: clusterExample,
			value: addresses(&c.Cluster.Join),
			usage: "Gossip addresses of other nodes, separated by commas. The node ignores its own address, so all " +
				"nodes can have the same list. A node that already belongs to a cluster ignores the list."},
		{key: "cluster.bootstrap_expect", flag: "bootstrap-expect", def: "1", command: Serve,
			exampleFile: clusterExample,
			value:       count(&c.Cluster.BootstrapExpect, 1, 99),
			usage: "Number of new nodes that create a cluster together. With 1 and other nodes in cluster.join, the " +
				"node joins their cluster and never creates one."},
		{key: "cluster.read_replica", flag: "read-replica", def: "false", command: Serve,
			exampleFile: readReplicaExample,
			value:       boolean(&c.Cluster.ReadReplica),
			usage: "Join as a read replica: a member that serves all requests, but never votes and does not count " +
				"for the quorum. A new read replica needs cluster.join. A member cannot change its role."},
		{key: "cluster.join_token_file", flag: "join-token-file", command: Serve, example: "/etc/mainstem/join-token",
			value: text(&c.Peers.JoinTokenFile),
			usage: "File with the secret with which the nodes of a cluster authenticate each other and encrypt their " +
				"connections. `mainstem cluster new-token` creates one. " +
				"The file can have one token per line: nodes use the first and accept all, so you can " +
				"[replace the secret](guides/tls.md#replace-the-join-token). The node reads the file again when it changes."},
		{key: maxLevelKey, flag: "max-feature-level", example: strconv.Itoa(stream.FeatureLevel - 1),
			value: maxLevel(&c.Cluster.MaxLevel),
			usage: "Feature level above which the cluster does not rise, so that you can " +
				"[try a release](upgrading.md#try-a-release) and go back. The variable `" + maxLevelVariable + "` " +
				"has the same effect. Default: the level rises as soon as all members support a higher one."},
		{key: "cluster.submit_timeout", flag: "submit-timeout", def: "10s",
			value: duration(&c.Cluster.SubmitTimeout),
			usage: "Maximum time for which a write waits for a leader. Then the client gets status 503."},
		{key: "cluster.admin_token", command: Serve, secret: true,
			value: bearerToken(&c.Auth.AdminToken),
			usage: "Token for administrative requests (`Authorization: Bearer`), with at least 16 characters and the " +
				"same on all nodes. By default, it is derived from the join token, or generated by the leader. Each " +
				"node stores the token in the file admin-token of its data directory, where the commands of mainstem " +
				"find it. There is no flag, because other users can read the command line of a process."},
		{key: "cluster.tls.mode", flag: "peer-tls", def: string(peertls.Off), command: Serve,
			exampleFile: peerTLSExample,
			value:       choice(&c.Peers.TLS.Mode, peertls.Off, peertls.Permissive, peertls.Required),
			usage: "Whether nodes verify each other's certificates, in addition to the join token, which encrypts their " +
				"connections in every mode. permissive logs which connections required would reject. Both need a join token " +
				"and the three files of cluster.tls. You can " +
				"[add certificates to a running cluster](guides/tls.md#add-certificates-to-a-running-cluster)."},
		{key: "cluster.tls.cert_path", flag: "peer-tls-cert", command: Serve, exampleFile: peerTLSExample,
			value: text(&c.Peers.TLS.CertPath),
			usage: "PEM file with the certificate of this node for connections between nodes, followed by its chain. " +
				"It must be valid for servers and clients, and for the node ID or the host with which other nodes " +
				"connect. The node reads the file again when it changes."},
		{key: "cluster.tls.key_path", flag: "peer-tls-key", command: Serve, exampleFile: peerTLSExample,
			value: text(&c.Peers.TLS.KeyPath),
			usage: "PEM file with the private key of the certificate in cluster.tls.cert_path."},
		{key: "cluster.tls.ca_path", flag: "peer-tls-ca", command: Serve, exampleFile: peerTLSExample,
			value: text(&c.Peers.TLS.CAPath),
			usage: "PEM file with the certificate authorities of the nodes. Use an authority that signs only " +
				"certificates of nodes, and not the one for clients."},
	}
}

func raftSettings(c *Config) []setting {
	return []setting{
		{key: "raft.segment_bytes", flag: "raft-segment-bytes",
			value: size(&c.RaftLog.SegmentBytes, 1<<20, 1<<30),
			usage: "Size of a file of the Raft log. Default: 64MiB, or 1/64 of a disk below 4GiB, but at least " +
				"4MiB."},
		{key: "raft.heartbeat_timeout", flag: "raft-heartbeat-timeout", def: "500ms",
			value: duration(&c.Cluster.HeartbeatTimeout),
			usage: "Time without a message from the leader after which a follower starts an election. Increase it if " +
				"the leader changes although no node has failed, and use the same value on all nodes. The defaults of " +
				"raft.election_timeout and raft.leader_lease_timeout follow it."},
		{key: "raft.election_timeout", flag: "raft-election-timeout", def: "500ms",
			value: duration(&c.Cluster.ElectionTimeout),
			usage: "Time for which a candidate waits for votes before it starts another election. It must not be below " +
				"raft.heartbeat_timeout, and the default rises with that timeout. On slow disks, a node waits longer by itself."},
		{key: leaseKey, flag: "raft-leader-lease-timeout", def: "400ms",
			value: duration(&c.Cluster.LeaderLeaseTimeout),
			usage: "Time without contact to a quorum after which a leader steps down. It must not exceed " +
				"raft.heartbeat_timeout. If you increase that timeout, the default is four fifths of it."},
		{key: "raft.keep_slow_leader", flag: "raft-keep-slow-leader", def: "false",
			value: boolean(&c.Cluster.KeepSlowLeader),
			usage: "Keeps this node the leader even if its disk is much slower than those of the other voters. By " +
				"default, it transfers the leadership after about ten seconds. A leader whose disk hangs is always replaced."},
		{key: "raft.commit_timeout", flag: "raft-commit-timeout", def: "50ms",
			value: duration(&c.Cluster.CommitTimeout),
			usage: "Time after which a leader without new entries sends the commit index again."},
		{key: "raft.batch_gap", flag: "raft-batch-gap", def: "5ms",
			value: durationOrZero(&c.Cluster.BatchGap),
			usage: "Time for which a node collects appends for one fsync while many writers send at their own pace. " +
				"It saves CPU time, and delays these appends by about half of this time. 0 disables it."},
		{key: "raft.snapshot_interval", flag: "raft-snapshot-interval", def: "2m",
			value: duration(&c.Cluster.SnapshotInterval),
			usage: "Time between two checks whether a snapshot is due."},
		{key: "raft.snapshot_threshold", flag: "raft-snapshot-threshold", def: "8192",
			value: count(&c.Cluster.SnapshotThreshold, 16, 1<<30),
			usage: "Number of log entries since the last snapshot that make the next snapshot due."},
		{key: "raft.snapshot_bytes", flag: "raft-snapshot-bytes", def: "512MiB",
			value: size(&c.Cluster.SnapshotBytes, 1<<20, 1<<40),
			usage: "Size of the log entries since the last snapshot that makes the next snapshot due, whatever their " +
				"number is."},
		{key: "raft.trailing_logs", flag: "raft-trailing-logs",
			value: count(&c.Cluster.TrailingLogs, 1, 1<<30),
			usage: "Number of log entries that remain after a snapshot. Default: all that a member lacks, and 10240 more."},
		{key: "raft.trailing_bytes", flag: "raft-trailing-bytes",
			value: size(&c.Cluster.TrailingBytes, 1<<20, 1<<40),
			usage: "Maximum size of the log entries that remain after a snapshot. The last entry always remains. " +
				"A member that has missed more needs a copy of the whole database. Default: 512MiB, and for a member that is behind, " +
				"up to the size of the stored data or a third of the free disk space, whichever is less."},
		{key: "raft.skip_entries", flag: "raft-skip-entries", example: "1042-9f3c01ab",
			value: entryIDs(&c.Machine.SkipEntries),
			usage: "Log entries that the node does not apply, because no version can apply them. The value must be the " +
				"same on all nodes. See docs/guides/troubleshooting.md."},
	}
}

func observabilitySettings(c *Config) []setting {
	return []setting{
		{key: logLevelKey, flag: "log-level", def: "info", devDef: "error",
			value: choice(&c.Log.Level, "debug", "info", "warn", "error"),
			usage: "Lowest level of the messages that the node logs to standard error. With debug, each request has a " +
				"line with the names of durable-streams-server: ds.operation, ds.live_mode, ds.stream_id, " +
				"ds.error_code, http.request.method, http.response.status_code, url.path, url.query, client.address " +
				"and event.duration (in nanoseconds). url.query shows only the values of offset, live, cursor and " +
				"limit."},
		{key: "observability.log_format", flag: "log-format", def: "text", example: "json",
			value: choice(&c.Log.Format, "text", "json"),
			usage: "Format of the log lines."},
		{key: "observability.otlp_endpoint", flag: "otlp-endpoint", exampleFile: tracesExample,
			value: webURL(&c.Tracing.Endpoint),
			usage: "URL to which the node sends traces with OTLP over HTTP, for example `http://127.0.0.1:4318`. " +
				"Without a path, the node uses `/v1/traces`. Without this setting, requests are not traced. " +
				"The node continues the traceparent of a client. It reads the variables `OTEL_SERVICE_NAME`, " +
				"`OTEL_RESOURCE_ATTRIBUTES`, `OTEL_BSP_…` and `OTEL_SDK_DISABLED=true`, but not " +
				"`OTEL_EXPORTER_OTLP_…` and `OTEL_TRACES_SAMPLER`. Without them, the service is named mainstem."},
		{key: "observability.otlp_headers", secret: true,
			example: "X-Tenant=streams", exampleFile: tracesExample,
			value: headers(&c.Tracing.Headers),
			usage: "Headers of the requests to observability.otlp_endpoint, for example credentials. Values have percent " +
				"escapes, as in `Authorization=Basic%20dTpw`. There is no flag, " +
				"because other users can read the command line of a process."},
		{key: "observability.trace_sample_ratio", flag: "trace-sample-ratio", def: "1",
			example: "0.1", exampleFile: tracesExample,
			value: ratio(&c.Tracing.SampleRatio),
			usage: "Share of the requests that the node traces, from 0 to 1. The header traceparent of a request does " +
				"not change it. Reduce it if the collector receives too many traces."},
	}
}
