package bench

import (
	"slices"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
)

// section is a table of the page.
type section struct {
	title, text string
	costs       bool // The table shows the CPU time and the written bytes of appends.
	columns     bool // Each value has its own column. All rows have the same values.
	variants    bool // The servers are forms of Mainstem, and the ratios compare each with the first one.
	leads       bool // The section precedes all others on the page.
	onRequest   bool // Only the flag -sections selects it.
	rows        []row

	// check runs before the rows, which are not measured if it fails.
	check func(*testing.T, map[string]startFunc)
	// search replaces the rows, and returns the table. It is empty if the search is incomplete.
	search func(*testing.T) string
}

// row is a load.
type row struct {
	name     string
	config   bench.Config
	servers  []string
	values   []value
	compared int  // index of the value that ratios compare
	follow   bool // The clients of a cluster use only its followers.
	cold     bool // The server is restarted without cached files before the reads.
	once     bool // The load is slow, so the page has only one round of it.

	inMemory    bool // The data directories of the servers are in memory.
	slowFsync   bool // Each fsync of the servers waits for volumeFsync.
	withRivals  bool // make bench-compare also measures the servers that are not Mainstem.
	ownBaseline bool // The row has its own reference, so make bench-compare omits it.

	// run replaces bench.Run.
	run func(*testing.T, running, bench.Config) (*bench.Result, error)
}

// value is a number in a result.
type value struct {
	name string // empty if the unit is sufficient
	unit string
	of   func(*bench.Result) float64
}

// sections returns all loads. Each server of a row adds about 4 s to each round.
func sections() []section {
	return []section{
		pipelineSection(),
		steadySection(),
		growthSection(),
		writeOnceSection(),
		replicatedSection(),
		consumersSection(),
		groupsSection(),
		searchSection(),
		pacedSection(),
		wholeSection(),
		{title: "Appends", costs: true, rows: appendRows(),
			text: "This measures write throughput. Each writer has its own stream and one append in flight. In a\n" +
				"cluster, writers use all nodes. A slow fsync hides all other costs, so the ratios depend on the\n" +
				"disk."},
		waysSection(),
		{title: "Catch-up reads", rows: readRows(),
			text: "Each reader reads one stream from its start. Disk reads follow a restart with a cold page cache. For\n" +
				"first reads, all streams are written concurrently, and one reader reads every fourth stream once."},
		gzipSection(),
		{title: "Live delivery", rows: liveRows(),
			text: "Latency is measured from sending an append until a reader receives it. Unless stated otherwise, one\n" +
				"stream fans out to all readers. In a cluster, clients use only followers."},
		{title: "Capacity", rows: capacityRows(),
			text: "Each answer stream has a producer, a TTL and a lease, and 1,000 of them have a reader. CPU times\n" +
				"come from a 100 Hz profile: *applying* is the goroutine that applies the log, and *background* the\n" +
				"one that writes large append groups. Position figures divide the median seek time in the long stream\n" +
				"by that in a 100-message stream."},
		{title: "Creates and memory", rows: append(streamRows(), restRow()),
			text: "Memory is the server's peak resident size, except around the pause."},
		walkSection(),
		wakesSection(),
	}
}

func appendRows() []row {
	appends := []value{rate("appends/s"), latency("append", 99)}
	onDisk := func(name string, count int) row {
		return row{name: name, config: writers(count), values: appends, servers: []string{oneNode, rust}}
	}
	return []row{
		onDisk("1 writer", 1), onDisk("16 writers", 16), onDisk("64 writers", 64), onDisk("256 writers", 256),
		{name: "batches of 100 messages, 4 writers", values: []value{rate("messages/s")},
			config:  bench.Config{Scenario: "batch", Connections: 4, Streams: 4, Duration: measured},
			servers: []string{oneNode, rust}},
		{name: "64 KiB, 8 writers", values: []value{rate("MB/s"), memory()},
			config:  bench.Config{Scenario: "append", Connections: 8, Streams: 8, Size: 64 << 10, Duration: measured},
			servers: []string{oneNode, threeNodes, rust}},
	}
}

func readRows() []row {
	return []row{
		{name: "64 MB from memory, 4 readers", config: bench.Config{Scenario: "catchup", Duration: measured},
			values: []value{rate("MB/s")}, servers: []string{oneNode, rust}},
		firstReads("100 bytes", 100, 256, 10), firstReads("4 KiB", 4<<10, 256, 100),
	}
}

func firstReads(name string, size, streams, megabytes int) row {
	return row{name: "first reads from disk, appends of " + name, cold: true, values: []value{rate("MB/s")},
		servers: []string{oneNode, rust},
		config:  bench.Config{Scenario: "firstread", Size: size, Streams: streams, Connections: streams, Megabytes: megabytes}}
}

func capacityRows() []row {
	answers := func(name string, streams int) row {
		return row{name: name, run: runProfiled, servers: []string{oneNode},
			values: []value{figure("applying", "µs"), figure("background", "µs"), rate("messages sent/s"), memory()},
			config: bench.Config{Scenario: "answers", Streams: streams, Readers: 1000, Duration: 6 * time.Second}}
	}
	return []row{
		answers("1,000 answers", 1000), answers("100,000 answers", 100_000),
		{name: "positions in 10 million messages, mostly archived", run: runPositions, once: true, servers: []string{withTier},
			values: []value{figure("tail", "times"), figure("index", "times"), figure("time", "times"),
				figure("checkpoint", "times"), rate("requests to the store")},
			config: bench.Config{Megabytes: 100}},
	}
}

func liveRows() []row {
	delivery := []value{latency("delivery", 50), latency("delivery", 99)}
	return []row{
		{name: "SSE, 1,000 readers, 20 messages/s", config: tails(bench.ModeSSE, 1000, 20),
			values: delivery, servers: []string{oneNode, rust}},
		{name: "1,000 streams with a reader each, 1,000 messages/s", follow: true,
			config: bench.Config{Scenario: "mixed", Duration: measured},
			values: delivery, servers: []string{oneNode, threeNodes, rust}},
	}
}

func streamRows() []row {
	return []row{
		{name: "create 10,000 streams, 16 at a time", config: bench.Config{Scenario: "create"},
			values: []value{rate("streams created/s")}, servers: []string{oneNode, rust}},
		{name: "10,000 idle SSE readers of one stream", config: tails(bench.ModeSSE, 10_000, 1),
			values: []value{memory()}, servers: []string{oneNode}},
	}
}

func allRows() (all []row) {
	for _, s := range sections() {
		all = append(all, s.rows...)
	}
	return all
}

func rowNamed(name string) row {
	all := allRows()
	return all[slices.IndexFunc(all, func(r row) bool { return r.name == name })]
}

// measured is the duration of most runs, without the warm-up.
const measured = 2 * time.Second

// writers returns a configuration for concurrent appends.
func writers(n int) bench.Config {
	return bench.Config{Scenario: "append", Connections: n, Streams: n, Duration: measured}
}

// tails returns a configuration for live readers of one stream.
func tails(mode string, readers int, rate float64) bench.Config {
	return bench.Config{Scenario: "fanout", Mode: mode, Readers: readers, Rate: rate, Duration: measured}
}

// rate returns a rate of the result. Its name is also its unit.
func rate(name string) value {
	return value{unit: name, of: func(r *bench.Result) float64 { return r.Rates[name] }}
}

// figure returns an element of Result.Rates whose name is not its unit.
func figure(name, unit string) value { return value{name: name, unit: unit, of: rate(name).of} }

// latency returns the percentile 50 or 99 of a latency.
func latency(name string, percentile int) value {
	if percentile == 50 {
		return value{name: "p50", unit: "ms", of: func(r *bench.Result) float64 { return r.Latencies[name].P50 }}
	}
	return value{name: "p99", unit: "ms", of: func(r *bench.Result) float64 { return r.Latencies[name].P99 }}
}

func memory() value {
	return value{name: "memory", unit: "MiB", of: func(r *bench.Result) float64 { return r.Server.MemoryMax }}
}
