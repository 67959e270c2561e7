package bench

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

var (
	baselineFlag    = flag.String("baseline", "", "another version: a commit, or the absolute path of its program")
	baselinePackage = flag.String("baseline-package", "", "commit of its JavaScript package, if -baseline is a program")
)

var (
	appendCPU   = cpuTime("an append", "appends/s")
	deliveryCPU = cpuTime("a delivery", "messages delivered/s")
	// cpuTimes has the value that a comparison adds to the rows of a scenario.
	cpuTimes = map[string]value{
		"append": appendCPU, "answers": cpuTime("an append", "messages sent/s"), "fanout": deliveryCPU, "mixed": deliveryCPU,
	}
)

// cpuTime returns the CPU time that the server needs for each operation of a rate.
func cpuTime(operation, rate string) value {
	return value{name: "CPU time of " + operation, unit: "µs", of: func(r *bench.Result) float64 {
		if r.Server == nil {
			return math.NaN()
		}
		return 1e6 * r.Server.CPUCores / r.Rates[rate]
	}}
}

// ofBaseline ends the name of a server of the other version.
const ofBaseline = ", baseline"

// TestCompareWithBaseline measures each row with this version and with another one, and prints the
// ratios of the medians. The versions alternate, and each run starts new servers. The rows with rivals
// also appear as on the page.
func TestCompareWithBaseline(t *testing.T) {
	if *baselineFlag == "" {
		t.Skip("run make bench-compare")
	}
	starts, startBaseline := servers(t.TempDir()), baselineStarter(t)
	table := "| load | server | baseline | this version | ratio (range of the rounds) |\n|---|---|---|---|---|\n"
	p := page{sections: sections(), results: map[string][]series{}}
	for _, row := range allRows() {
		if row.ownBaseline {
			continue
		}
		var list []server
		for _, name := range row.servers {
			switch {
			case isMainstem(name):
				list = append(list, server{name + ofBaseline, startBaseline(name)}, server{name, starts[name]})
			case row.withRivals:
				list = append(list, server{name, starts[name]})
			}
		}
		t.Run(testName(row), func(t *testing.T) {
			all := alternate(t, row, roundsOr(7), list...)
			table += comparisons(row, all)
			if row.withRivals {
				p.results[row.name] = slices.DeleteFunc(all, func(s series) bool { return strings.HasSuffix(s.server, ofBaseline) })
			}
		})
	}
	fmt.Print(table, p.summary())
}

// baselineStarter builds the other version if necessary, and returns how to start each of its servers.
func baselineStarter(t *testing.T) func(server string) startFunc {
	program, commit, sdk := *baselineFlag, *baselinePackage, ""
	if !filepath.IsAbs(program) {
		commit = cmp.Or(commit, program)
		program = harness.BuildCommit(t, program, t.TempDir(), filepath.Join(t.TempDir(), "baseline"))
	}
	if commit == "" {
		t.Log("both programs use the JavaScript package of this checkout; -baseline-package names another one")
	} else {
		sdk = extractPackage(t, commit)
	}
	return func(server string) startFunc {
		start := starter(server, program)
		return func(t *testing.T) running {
			r := start(t)
			r.sdk = sdk
			return r
		}
	}
}

// comparisons returns the lines for the servers that have a result with both versions.
func comparisons(row row, all []series) (lines string) {
	values := row.values
	if cpu, ok := cpuTimes[row.config.Scenario]; ok && values[len(values)-1].name != cpu.name {
		values = append(slices.Clone(values), cpu)
	}
	for _, after := range all {
		before, found := resultOf(all, after.server+ofBaseline)
		if !found || after.problem != "" {
			continue
		}
		for _, v := range values {
			if !math.IsNaN(after.median(v)) {
				lines += comparison(row, v, before, after)
			}
		}
	}
	return lines
}

// compare measures a row on two forms of a server of Mainstem. It ends the test unless both have a result.
func compare(t *testing.T, row row, name string, first, second startFunc) (series, series) {
	both := alternate(t, row, roundsOr(7), server{name, first}, server{name, second})
	if len(both) < 2 {
		t.Skip("the flag -run has excluded a server")
	}
	if problem := cmp.Or(both[0].problem, both[1].problem); problem != "" {
		t.Fatal(problem)
	}
	return both[0], both[1]
}

// comparison returns the line of a table with both medians and their ratio. A time also has their difference.
func comparison(row row, v value, before, after series) string {
	ratio := after.ratio(v, before)
	if v.unit == "ms" {
		ratio += fmt.Sprintf("; %+.2f ms", after.median(v)-before.median(v))
	}
	return tableLine([]string{row.name, after.server, v.describe(before.median(v)), v.describe(after.median(v)), ratio})
}

func TestEachComparedServerCanRunABaseline(t *testing.T) {
	for _, row := range allRows() {
		for _, name := range row.servers {
			if !row.ownBaseline && isMainstem(name) && starter(name, "baseline") == nil {
				t.Errorf("%s: %s cannot start another program", row.name, name)
			}
		}
	}
}

func TestComparisonPairsEachServerWithItsBaseline(t *testing.T) {
	of := func(server string, p50 float64) series {
		return series{server: server, samples: []sample{{Result: &bench.Result{
			Rates: map[string]float64{applicationCPU: math.NaN()}, Latencies: map[string]bench.Latency{"delivery": {P50: p50}},
		}}}}
	}
	got := comparisons(row{name: "load", values: []value{latency("delivery", 50), figure(applicationCPU, "µs")}}, []series{
		of(oneNode+ofBaseline, 2), of(oneNode, 5), {server: threeNodes + ofBaseline, problem: unavailable},
		of(threeNodes, 7), of(redisAlways, 1),
	})
	const want = "| load | Mainstem, one node | p50 2.00 ms | p50 5.00 ms | 2.50 (2.50 to 2.50); +3.00 ms |\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
