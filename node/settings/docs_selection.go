package settings

import (
	"fmt"
	"strings"
)

// commonSettings are the settings with which docs/configuration.md begins, by task. They are those that the guides,
// the Helm chart and the compose file set in most installations.
var commonSettings = []struct {
	task, guide string
	keys        []string
}{
	{"Run a node", "guides/install.md", []string{
		dataDirKey, "server.bind_address", "server.admin_address", "observability.log_format"}},
	{"Form a cluster", "guides/systemd.md", []string{
		"cluster.node_id", "cluster.peer_address", "cluster.gossip_address", "cluster.advertise_host", "cluster.join",
		"cluster.bootstrap_expect", "cluster.join_token_file"}},
	{"Control access", "guides/authentication.md", []string{
		"auth.api_key", "auth.api_keys_path", "auth.jwt.key_path", "auth.jwt.jwks_url", "auth.jwt.grants",
		"http.cors_origins", "cluster.admin_token"}},
	{"Encrypt connections", "guides/tls.md", []string{"transport.mode", "cluster.tls.mode"}},
	{"Run behind a proxy", "guides/proxies.md", []string{"proxy.enabled", "server.public_url"}},
	{"Limit the data on the disks", "guides/retention.md", []string{"streams.rules", "streams.quotas", "tier.url"}},
	{"Send webhooks to your own network", "guides/webhooks.md#private-hosts-and-networks", []string{"webhooks.allow"}},
}

// tuningSettings are the settings that docs/configuration.md lists in one table. They trade speed, memory and waiting
// times against each other, and enable no feature.
var tuningSettings = []string{
	"server.drain_spread", "server.read_header_timeout", "server.read_body_timeout", "server.idle_timeout",
	"storage.memory_bytes", "storage.cache_bytes", "storage.mem_table_bytes", "storage.ballast_bytes",
	"storage.scrub_bytes_per_second", "storage.scrub_interval", "storage.write_once_above",
	"cluster.submit_timeout",
	"tier.object_bytes", "tier.cache_bytes",
	"raft.segment_bytes", "raft.heartbeat_timeout", "raft.election_timeout", "raft.leader_lease_timeout",
	"raft.commit_timeout", "raft.batch_gap", "raft.snapshot_interval", "raft.snapshot_threshold", "raft.snapshot_bytes",
	"raft.trailing_logs", "raft.trailing_bytes", "raft.keep_slow_leader",
	"http.disable_compression",
	"transport.connection.long_poll_timeout", "transport.connection.sse_reconnect_interval",
	"transport.connection.sse_keep_alive", "transport.connection.slow_reader_timeout",
	"transport.connection.no_leader_grace",
	"auth.forward.timeout", "auth.forward.max_concurrent",
	"limits.chunk_bytes", "limits.max_in_flight_bytes", "limits.max_forwarded_bytes", "limits.max_outgoing_bytes",
}

func documentCommonSettings() string {
	var b strings.Builder
	for _, group := range commonSettings {
		var links []string
		for _, key := range group.keys {
			links = append(links, linkTo(key))
		}
		fmt.Fprintf(&b, "- [**%s**](%s):\n  %s\n", group.task, group.guide, strings.Join(links, ",\n  "))
	}
	return b.String()
}
