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
	columns     bool // Each value has its own column. All rows have the same values.
	variants    bool // The servers are forms of Mainstem, and the ratios compare each with the first one.
	onRequest   bool // Only the flag -bench-sections selects it.
	rows        []row

	// check runs before the rows, which are not measured if it fails.
	check func(*testing.T, map[string]startFunc)
	// script replaces the rows. It is in sdk/js/test and writes its own section, after setup.sh has installed its rival.
	script, rival string
}

// row is a load.
type row struct {
	name     string
	config   bench.Config
	servers  []string
	values   []value
	compared int  // index of the value that ratios compare
	cold     bool // The server is restarted without cached files before the reads.
	once     bool // The load is slow, so the page has only one round of it.

	slowFsync   bool // Each fsync of the servers waits for volumeFsync.
	ownBaseline bool // The row has its own reference, so a comparison with a baseline omits it.

	// run replaces bench.Run.
	run func(*testing.T, running, bench.Config) (*bench.Result, error)
}

// value is a number in a result.
type value struct {
	name string // empty if the unit is sufficient
	unit string
	of   func(*bench.Result) float64
}

// sections returns all loads, in the order of the page.
func sections() []section {
	return []section{
		pipelineSection(),
		steadySection(),
		millionSection(),
		growthSection(),
		replicatedSection(),
		consumersSection(),
		backlogsSection(),
		{title: "Catch-up reads", rows: readRows(),
			text: "Each reader reads one stream from its start. Disk reads follow a restart with a cold page cache. For\n" +
				"first reads, all streams are written concurrently, and one reader reads every fourth stream once."},
		gzipSection(),
		{title: "Append in the packages", script: "appends.bench.ts", rival: "clients"},
		{title: "A turn of a chat", script: "turns.bench.ts", rival: "recipe"},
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

func rowsOf(list []section) (all []row) {
	for _, s := range list {
		all = append(all, s.rows...)
	}
	return all
}

func rowNamed(name string) row {
	all := rowsOf(sections())
	return all[slices.IndexFunc(all, func(r row) bool { return r.name == name })]
}

// measured is the duration of most runs, without the warm-up.
const measured = 2 * time.Second

// writers returns a configuration for concurrent appends.
func writers(n int) bench.Config {
	return bench.Config{Scenario: "append", Connections: n, Streams: n, Duration: measured}
}

// rate returns a rate of the result. Its name is also its unit.
func rate(name string) value {
	return value{unit: name, of: func(r *bench.Result) float64 { return r.Rates[name] }}
}

// figure returns an element of Result.Rates whose name is not its unit.
func figure(name, unit string) value { return value{name: name, unit: unit, of: rate(name).of} }
