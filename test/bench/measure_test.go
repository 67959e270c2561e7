package bench

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
)

var roundCount = flag.Uint("rounds", 0, "number of rounds (default 2 for the page, and 7 for a comparison)")

// roundsOr returns the value of the flag -rounds, or the given default.
func roundsOr(rounds int) int {
	if *roundCount > 0 {
		return int(*roundCount)
	}
	return rounds
}

// series has the results of one server for one load.
type series struct {
	server  string
	samples []*bench.Result // one for each round, unless there is a problem
	problem string          // why the server has no result
}

// alternate measures a row on several servers in turn. Each round reverses their order. The test
// fails if Mainstem returns an error or wrong data. For another server, this is only its result.
// The result omits the servers that the flag -run does not select.
func alternate(t *testing.T, row row, rounds int, servers ...server) []series {
	if testing.Short() {
		row.config = shorten(row.config)
	}
	all, order := make([]series, len(servers)), make([]int, len(servers))
	for i, s := range servers {
		all[i].server, order[i] = s.name, i
	}
	for range rounds {
		for _, i := range order {
			if s := &all[i]; s.problem == "" {
				// The end of the subtest stops the server.
				t.Run(s.server, func(t *testing.T) { s.addRun(t, row, servers[i].start) })
			}
		}
		slices.Reverse(order)
	}
	return slices.DeleteFunc(all, func(s series) bool { return s.problem == "" && len(s.samples) == 0 })
}

// addRun starts a server and measures it once.
func (s *series) addRun(t *testing.T, row row, start startFunc) {
	s.problem = unavailable // remains if the subtest ends early
	if row.slowFsync {
		var fsync delay
		fsync.set(volumeFsync)
		delayFsyncs(t, &fsync)
	}
	server := start(t)
	c := row.config
	c.Label, c.Pids, c.Targets = s.server, server.pids, server.writes
	c.Keep = true // After a deletion, a server may never write its data.
	if row.cold {
		c.Loaded = server.restartCold
	}
	run := row.run
	if run == nil {
		run = func(t *testing.T, _ running, c bench.Config) (*bench.Result, error) { return bench.Run(t.Context(), c) }
	}
	r, err := run(t, server, c)
	problem := "did not finish"
	if err == nil && !r.OK {
		problem, err = "failed requests or a failed check", fmt.Errorf("invalid result: %+v %v", r.Check, r.Errors)
	}
	if err != nil {
		s.problem = problem
		if t.Log(err); isMainstem(s.server) {
			t.Fail()
		}
		return
	}
	s.samples, s.problem = append(s.samples, r), ""
	t.Log(row.describe(func(v value) float64 { return v.of(r) }))
}

// median returns the median of a value.
func (s series) median(v value) float64 {
	var values []float64
	for _, r := range s.samples {
		values = append(values, v.of(r))
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// ratio returns the ratio of the medians of s and other, and the range of the ratios of the rounds.
func (s series) ratio(v value, other series) string {
	var ratios []float64
	for round := range s.samples {
		ratios = append(ratios, v.of(s.samples[round])/v.of(other.samples[round]))
	}
	return fmt.Sprintf("%.2f (%.2f to %.2f)", s.median(v)/other.median(v), slices.Min(ratios), slices.Max(ratios))
}

// cpuTimeOf returns the CPU time of processes, or 0 without /proc. The unit of /proc/PID/stat would be too coarse.
func cpuTimeOf(pids []int) (sum time.Duration) {
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
		for _, path := range threads {
			var running time.Duration
			text, _ := os.ReadFile(path) // A thread that has ended counts as 0.
			_, _ = fmt.Sscan(string(text), &running)
			sum += running
		}
	}
	return sum
}

// residentMiB returns the memory of processes, or 0 without /proc.
func residentMiB(pids []int) (sum float64) {
	for _, pid := range pids {
		var pages, residentPages int
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
		_, _ = fmt.Sscan(string(text), &pages, &residentPages)
		sum += float64(residentPages*os.Getpagesize()) / (1 << 20)
	}
	return sum
}
