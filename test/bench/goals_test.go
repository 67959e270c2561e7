package bench

import (
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

const rustServer = "Rust server"

// ratioGoal is a goal for the ratio between Mainstem and another server. It applies to the first value of a row.
type ratioGoal struct {
	cell
	other string
	ratio float64
}

func ratioGoals() (goals []ratioGoal) {
	for _, name := range []string{"append, 1 writer", "append, 16 writers", "append, 256 writers",
		"batches of 100 messages", "appends of 64 KB, 8 writers", "SSE, 1,000 readers, 20 messages/s",
		"SSE, 100 readers, 100 messages/s", "catch-up reads, 64 MB, 4 readers", "create streams"} {
		goals = append(goals, ratioGoal{cell{name, oneNode}, rustServer, 1})
	}
	return append(goals, ratioGoal{cell{"append, 64 writers", threeNodes}, httpLimit, 0.31},
		ratioGoal{cell{"append, 256 writers", threeNodes}, httpLimit, 0.5})
}

func rowAt(at cell) row {
	all := rows()
	return all[slices.IndexFunc(all, func(r row) bool { return cell{r.name, r.ours} == at })]
}

// rustProgram returns the path of the Rust server. It skips the test if the server is not installed.
func rustProgram(t *testing.T) string {
	program := filepath.Join(harness.Root(t), "bin", "rust", "bin", "durable-streams-server")
	if _, err := os.Stat(program); err != nil {
		t.Skip("the Rust server is missing; install cargo and run test/bench/setup.sh")
	}
	return program
}

func startRust(t *testing.T) running {
	program := rustProgram(t)
	addr := harness.FreeAddr(t)
	_, port, _ := strings.Cut(addr, ":")
	p := startProgram(t, rustServer, program, "--port", port, "--data-dir", harness.Dir(t), "--durability", "wal")
	url := "http://" + addr + base
	waitFor(t, url+"/warm-up", http.MethodPut)
	return running{writes: []string{url}, reads: []string{url}, pids: []int{p.Pid()}}
}

// measureGoals compares Mainstem with the Rust server and the HTTP limit, and returns that part of the page.
func measureGoals(t *testing.T, short bool) string {
	starts := map[string]startFunc{rustServer: startRust}
	for _, s := range servers() {
		starts[s.name] = s.start
	}
	rounds := roundsOr(7)
	if short {
		rounds = 1
	}
	var table, bounds strings.Builder
	for _, g := range ratioGoals() {
		t.Run(g.server+", "+g.row, func(t *testing.T) {
			row := rowAt(g.cell)
			if row.config.Keep = true; short { // After a deletion, a server may never write its data.
				row.config = shorten(row.config)
			}
			other, ours := alternate(t, row, rounds, starts[g.other], starts[g.server])
			v, result := row.goal.values[0], "reached"
			goal := g.ratio * v.of(other.median())
			if got := v.of(ours.median()); got != goal && got > goal == v.atMost {
				result = "missed"
				fmt.Fprintf(&bounds, "- **%s, %s.** %s\n", g.row, g.server, lowerBound(t, row, ours, other, goal))
			}
			line := fmt.Sprintf("| %s | %s / %s | %s | %.2f, %s | %s |", g.row, g.server, g.other,
				comparison(v, other, ours), g.ratio, result, costColumns(row, ours, other))
			t.Log(line)
			fmt.Fprintln(&table, line)
		})
	}
	return goalsHeading + fmt.Sprintf(goalsText, rounds, machine(), table.String(), bounds.String())
}

// costColumns returns the CPU time and the written bytes of both servers for a row with appends.
func costColumns(row row, ours, other samples) string {
	if !row.measuresAppends() {
		return "– | –"
	}
	columns := fmt.Sprintf("%.3f / %.3f | %.1f / %.1f", 1000*ours.medianOf(cpuPerAppend),
		1000*other.medianOf(cpuPerAppend), ours.medianOf(writtenPerByte), other.medianOf(writtenPerByte))
	return strings.ReplaceAll(columns, "NaN", "–")
}

func cpuPerAppend(s sample) float64 { return s.Server.CPUCores / s.Rates["appends/s"] }

func writtenPerByte(s sample) float64 {
	if s.Check == nil { // The server stores nothing.
		return math.NaN()
	}
	return s.diskBytes / float64(s.Check.Expected) / float64(s.Params["message_bytes"].(int))
}

const goalsText = `
The Rust server is the crate durable-streams 0.1.5 with ` + "`--durability wal`" + `. Both servers fsync
each append before they acknowledge it. The values are medians of %d alternating rounds, and each run
starts new servers. A rate must reach the goal, and a latency must not exceed it. The rows with three
nodes are compared with the HTTP limit. Do not compare these values with the first table, which
comes from another run. The machine:
%s

CPU time and written bytes are given as Mainstem / other server, for all nodes together. The written
bytes come from the counter of the disk, after a final sync. They include compression, and the whole
block that each fsync writes.

| load | compared | other server | Mainstem | ratio | ratios of the rounds | goal | ` +
	`CPU seconds per 1,000 appends | bytes written per appended byte |
|---|---|---|---|---|---|---|---|---|
%s
### Lower bounds of the missed goals

Each resource gives a lower bound for the time of an operation, and the highest bound applies. The
bounds for CPU time and written bytes use the measured costs of Mainstem. If such a bound is above the
goal, only less work can reach the goal. **A bound below the goal does not explain the miss**, and does
not prove that the goal is reachable. It ignores idle cores during fsyncs and goroutine switches.
The speed of the disk is the highest that a test or a server has reached. The disk and the HTTP
exchange are measured after the row, so the noise of the machine affects the bounds too.

%s`
