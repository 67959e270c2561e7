package bench

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"mainstem/bench"
	"mainstem/test/harness"
)

const (
	envBaseline = "MAINSTEM_BENCH_BASELINE" // path of the program of another version
	// envSlowBaseline is the path of the same version, built with the edits of slowFsync. Without
	// it, the comparison skips the row with slow disks.
	envSlowBaseline = "MAINSTEM_BENCH_SLOW_BASELINE"

	// coldMegabytes replaces the size of the row that reads from disk, because each round writes
	// the data again.
	coldMegabytes = 500
)

// TestCompareWithBaseline measures each row with this version and with another one, and prints the
// ratios of the medians. The versions alternate, and each run starts new servers.
func TestCompareWithBaseline(t *testing.T) {
	if os.Getenv(envBaseline) == "" {
		t.Skipf("run make bench-compare (%s is not set)", envBaseline)
	}
	table := []string{"| load | server | baseline | this version | ratio | ratios of the rounds |", "|---|---|---|---|---|---|"}
	for _, row := range rows() {
		if row.cold {
			row.name, row.config.Megabytes = fmt.Sprintf("catch-up reads, %d MB, from disk", coldMegabytes), coldMegabytes
		}
		t.Run(row.ours+", "+strings.ReplaceAll(row.name, "/", " per "), func(t *testing.T) {
			baseline, current := compareRow(t, row)
			for _, v := range row.goal.values {
				line := fmt.Sprintf("| %s | %s | %s |", row.name, row.ours, comparison(v, baseline, current))
				t.Log(line)
				table = append(table, line)
			}
		})
	}
	fmt.Println(strings.Join(table, "\n"))
}

// compareRow returns one result of each version for each round.
func compareRow(t *testing.T, row row) (baseline, current []*bench.Result) {
	programs := [2]string{os.Getenv(envBaseline), harness.Binary(t)}
	if row.ours == slowDisks {
		if os.Getenv(envSlowBaseline) == "" {
			t.Skipf("%s is not set", envSlowBaseline)
		}
		programs = [2]string{os.Getenv(envSlowBaseline), harness.BuildEdited(t, slowFsync...)}
	}
	start := startThree
	if row.ours == oneNode {
		start = startOne
	}
	var results [2][]*bench.Result
	for round := range roundsOr(7) {
		for _, version := range []int{round % 2, 1 - round%2} {
			// The end of the subtest stops its servers.
			valid := t.Run("run", func(t *testing.T) {
				results[version] = append(results[version], measureRow(t, row, row.ours, start(t, programs[version])))
			})
			if !valid {
				t.FailNow()
			}
		}
	}
	return results[0], results[1]
}

// comparison returns the columns with both medians, their ratio, and the range of the ratios.
func comparison(v value, baseline, current []*bench.Result) string {
	var ratios []float64
	for round := range baseline {
		ratios = append(ratios, v.of(current[round])/v.of(baseline[round]))
	}
	before, after := bench.Median(baseline), bench.Median(current)
	return fmt.Sprintf("%s | %s | %.2f | %.2f to %.2f", v.describe(before), v.describe(after),
		v.of(after)/v.of(before), slices.Min(ratios), slices.Max(ratios))
}
