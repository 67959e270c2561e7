package settings

import (
	"cmp"
	"os"
	"slices"

	"mainstem/cluster/peer/peertls"
	"mainstem/internal/cors"
	"mainstem/node/convert"
	"mainstem/storage/datadir"
)

// memTableBytesMax is the size of the largest memtable that Pebble supports.
const memTableBytesMax = 1 << 30

// smallCacheBytesMax is twice the size of two memtables, which have 16 MiB at most unless the budget is very large.
const smallCacheBytesMax = 64 << 20

// budgetPerCachedStream gives 65,536 cached streams with the default of storage.memory_bytes.
const budgetPerCachedStream = 5120

// Defaults for a node in memory. The limits of streams are those of durable-streams-server. The
// node keeps few log entries, because it has no followers.
const (
	memoryStreamBytes   = 10 << 20
	memoryTotalBytes    = 100 << 20
	memorySnapshotBytes = 32 << 20
	memoryTrailingBytes = 1 << 20
	memoryTrailingLogs  = 64
)

// derive sets the fields that depend on several settings or on the command. The settings must be
// valid.
func (l *Loaded) derive(command string) {
	c := &l.Config
	budget := c.Storage.memoryBytes
	// Pebble subtracts its two memtables from the cache. With a small budget, they would leave nothing of a fifth.
	blockCacheBytes := max(budget/5, min(budget/10*3, smallCacheBytesMax))
	if c.Tier.URL != "" {
		// The leader reads data from the database for an upload, and again when it applies RecordObject. Appends
		// wait for the second read, so the blocks should stay in the cache. Pebble counts its memtables as a part
		// of the cache, so both together still fit into three fifths.
		blockCacheBytes = budget / 5 * 2
	}
	// Memtables of a chosen size get the same room in the cache as those of the default size.
	c.Database.CacheBytes = cmp.Or(c.Database.CacheBytes, max(blockCacheBytes, 2*c.Database.MemTableBytes))
	c.Database.MemTableBytes = cmp.Or(c.Database.MemTableBytes, min(budget/10, memTableBytesMax)) // There can be four.
	c.Machine.StreamCacheBytes, c.Machine.ChunkCacheBytes = budget/5, budget/5
	c.Cluster.CatchUpBytes = budget / 5 // It is used only while a member is behind.
	c.Machine.CachedStreams = int(budget / budgetPerCachedStream)
	c.Space.BallastBytes = cmp.Or(c.Space.BallastBytes, -1) // In SpaceConfig, 0 selects the default.
	c.Auth.JWTs.Leeway = cmp.Or(c.Auth.JWTs.Leeway, -1)     // In JWTsConfig, 0 selects the default.
	c.Cluster.BatchGap = cmp.Or(c.Cluster.BatchGap, -1)     // In consensus.Config, 0 selects the default.
	if len(c.TLS.ALPN) == 0 {
		c.TLS.ALPN = c.TLS.alpnOfVersions()
	}
	if c.HTTP.CORSOrigins == nil {
		l.texts[originsKey], l.sources[originsKey] = cors.Local, "default"
		if c.Auth.required() {
			l.texts[originsKey] = "*"
		}
		c.HTTP.CORSOrigins = []string{l.texts[originsKey]}
	}
	c.Cluster.NodeID = c.nodeID()
	if command == Dev {
		c.Cluster.NodeID = "dev"
		c.Storage.Temporary = c.Storage.DataDir == "" && !c.Storage.InMemory()
	}
	if c.Storage.InMemory() {
		if l.texts[streamBytesKey] == "" {
			c.Cluster.Limits.StreamBytes = memoryStreamBytes
		}
		if l.texts[totalBytesKey] == "" {
			c.Cluster.Limits.TotalBytes = memoryTotalBytes
		}
		c.Cluster.SnapshotBytes = min(c.Cluster.SnapshotBytes, memorySnapshotBytes)
		c.Cluster.TrailingBytes = min(cmp.Or(c.Cluster.TrailingBytes, memoryTrailingBytes), memoryTrailingBytes)
		c.Cluster.TrailingLogs = min(cmp.Or(c.Cluster.TrailingLogs, memoryTrailingLogs), memoryTrailingLogs)
	}
	if command == Dev || c.Storage.InMemory() { // The node has no other nodes.
		c.Peers = Peers{Addr: "127.0.0.1:0", TLS: peertls.Config{Mode: peertls.Off}}
		c.Cluster.Join, c.Cluster.BootstrapExpect, c.Cluster.ReadReplica = nil, 1, false
	}
	c.Peers.TLS.NodeID, c.Peers.TLS.Host = c.Cluster.NodeID, c.Peers.Host()
	c.Tracing.NodeID = c.Cluster.NodeID
}

// nodeID returns the configured ID, or else the one in the data directory, or else the host name. Each
// new container on a volume has another host name.
func (c *Config) nodeID() string {
	id := c.Cluster.NodeID
	if id == "" && c.Storage.DataDir != "" && !c.Storage.InMemory() {
		dir := datadir.Dir(c.Storage.DataDir)
		id = cmp.Or(datadir.StoredNodeID(dir), convert.NodeID(dir))
	}
	return cmp.Or(id, hostName())
}

// hostName returns the name of this machine, or "" if it has none.
func hostName() string {
	name, _ := os.Hostname()
	return name
}

// alpnOfVersions returns the ALPN protocols for the HTTP versions. The node prefers HTTP/2.
func (t TLS) alpnOfVersions() (alpn []string) {
	if slices.Contains(t.versions, HTTP2) {
		alpn = append(alpn, alpnHTTP2)
	}
	if slices.Contains(t.versions, HTTP1) {
		alpn = append(alpn, alpnHTTP1)
	}
	return alpn
}
