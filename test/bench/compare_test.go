package bench

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"path/filepath"
	"testing"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

var (
	baselineFlag    = flag.String("baseline", "", "another version: a commit, or the absolute path of its program")
	baselinePackage = flag.String("baseline-package", "", "commit of its JavaScript package, if -baseline is a program")
)

// ofBaseline ends the name of a server of the other version.
const ofBaseline = ", baseline"

// compareWithBaseline measures the rows of sections with this version and with another one, and prints the
// ratios of the medians. The versions alternate, and each run starts new servers.
func compareWithBaseline(t *testing.T, selected []section) {
	starts, startBaseline := servers(), baselineStarter(t)
	table := "| load | server | baseline | this version | ratio (range of the rounds) |\n|---|---|---|---|---|\n"
	for _, row := range rowsOf(selected) {
		if row.ownBaseline {
			continue
		}
		var list []server
		for _, name := range row.servers {
			if isMainstem(name) {
				list = append(list, server{name + ofBaseline, startBaseline(name)}, server{name, starts[name]})
			}
		}
		t.Run(testName(row), func(t *testing.T) { table += comparisons(row, alternate(t, row, roundsOr(7), list...)) })
	}
	fmt.Print(table)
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
	for _, after := range all {
		before, found := resultOf(all, after.server+ofBaseline)
		if !found || after.problem != "" {
			continue
		}
		for _, v := range row.values {
			if !math.IsNaN(after.median(v)) {
				lines += comparison(row, v, before, after)
			}
		}
	}
	return lines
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
	for _, row := range rowsOf(sections()) {
		for _, name := range row.servers {
			if !row.ownBaseline && isMainstem(name) && starter(name, "baseline") == nil {
				t.Errorf("%s: %s cannot start another program", row.name, name)
			}
		}
	}
}

func TestComparisonPairsEachServerWithItsBaseline(t *testing.T) {
	of := func(server string, p50 float64) series {
		return series{server: server, samples: []*bench.Result{{Rates: map[string]float64{applicationCPU: math.NaN(), loadP50.name: p50}}}}
	}
	got := comparisons(row{name: "load", values: []value{loadP50, figure(applicationCPU, "µs")}}, []series{
		of(oneNode+ofBaseline, 2), of(oneNode, 5), {server: threeNodes + ofBaseline, problem: unavailable},
		of(threeNodes, 7), of(rust, 1),
	})
	const want = "| load | Mainstem, one node | p50 2.00 ms | p50 5.00 ms | 2.50 (2.50 to 2.50); +3.00 ms |\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
