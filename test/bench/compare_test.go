package bench

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"testing"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

var (
	baselinePath     = flag.String("baseline", "", "absolute path of the program of another version; for the page, of "+baselineCommit)
	slowBaselinePath = flag.String("slow-baseline", "", "the same, built with the edits of slowFsync, for slow disks")
)

// coldMegabytes replaces the size of the row that reads from disk, because each round writes the data again.
const coldMegabytes = 500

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
		return 1e6 * r.Server.CPUCores / r.Rates[rate]
	}}
}

// TestCompareWithBaseline measures each row with this version and with another one, and prints the
// ratios of the medians. The versions alternate, and each run starts new servers.
func TestCompareWithBaseline(t *testing.T) {
	if *baselinePath == "" {
		t.Skip("run make bench-compare")
	}
	var slowProgram string
	if *slowBaselinePath != "" {
		slowProgram = harness.BuildEdited(t, slowFsync...)
	}
	table := "| load | server | baseline | this version | ratio (range of the rounds) |\n|---|---|---|---|---|\n"
	for _, row := range allRows() {
		if row.cold && row.once {
			row.name, row.config.Megabytes = fmt.Sprintf("%d MB from disk, 1 reader", coldMegabytes), coldMegabytes
		}
		for _, name := range slices.DeleteFunc(row.servers, func(name string) bool { return !isMainstem(name) || name == fewStreams }) {
			t.Run(testName(row)+", "+name, func(t *testing.T) {
				baseline, current := *baselinePath, harness.Binary(t)
				if name == slowDisks {
					if baseline, current = *slowBaselinePath, slowProgram; baseline == "" {
						t.Skip("this row runs with the flag -slow-baseline")
					}
				}
				before, after := compare(t, row, name, starter(name, baseline), starter(name, current))
				for _, v := range row.values {
					table += comparison(row, v, before, after)
				}
				if cpu, ok := cpuTimes[row.config.Scenario]; ok {
					table += comparison(row, cpu, before, after)
				}
			})
		}
	}
	fmt.Print(table)
}

// compare measures a row on two forms of a server of Mainstem. It ends the test unless both have a result.
func compare(t *testing.T, row row, name string, first, second startFunc) (series, series) {
	both := alternate(t, row, roundsOr(7), server{name, first}, server{name, second})
	if problem := cmp.Or(both[0].problem, both[1].problem); problem != "" {
		t.Fatal(problem)
	}
	return both[0], both[1]
}

// comparison returns the line of a table with both medians and their ratio.
func comparison(row row, v value, before, after series) string {
	return tableLine([]string{row.name, after.server, v.describe(before.median(v)), v.describe(after.median(v)),
		after.ratio(v, before)})
}
