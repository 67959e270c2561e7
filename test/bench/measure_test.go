package bench

import (
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mainstem/cmd/mainstem/bench"
)

var roundCount = flag.Uint("rounds", 0, "number of rounds (default 3 for the page, and 7 for a comparison)")

// roundsOr returns the value of the flag -rounds, or the given default.
func roundsOr(rounds int) int {
	if *roundCount > 0 {
		return int(*roundCount)
	}
	return rounds
}

// sample is the result of one run on a new server.
type sample struct {
	*bench.Result
	diskBytes float64 // written during the run
}

// series has the results of one server for one load.
type series struct {
	server  string
	samples []sample // one for each round, unless there is a problem
	problem string   // why the server has no result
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
	if row.inMemory {
		useMemory(t)
	}
	if row.slowFsync {
		var fsync delay
		fsync.set(volumeFsync)
		delayFsyncs(t, &fsync)
	}
	server := start(t)
	c := row.config
	c.Label, c.Pids, c.Targets = s.server, server.pids, server.writes
	c.Keep = true // After a deletion, a server may never write its data.
	if row.follow {
		c.Targets = server.reads
	}
	if row.cold {
		c.Loaded = server.restartCold
	}
	run := row.run
	if run == nil {
		run = func(t *testing.T, _ running, c bench.Config) (*bench.Result, error) { return bench.Run(t.Context(), c) }
	}
	before := bytesOnDisk()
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
	s.samples, s.problem = append(s.samples, sample{r, bytesOnDisk() - before}), ""
	t.Log(row.describe(func(v value) float64 { return v.of(r) }))
}

// useMemory puts the temporary directories of a test on a tmpfs.
func useMemory(t *testing.T) {
	const tmpfs = "/dev/shm"
	if _, err := os.Stat(tmpfs); err != nil {
		t.Skip(err)
	}
	t.Setenv("TMPDIR", tmpfs)
}

// median returns the median of a value.
func (s series) median(v value) float64 {
	return s.medianOf(func(s sample) float64 { return v.of(s.Result) })
}

func (s series) medianOf(of func(sample) float64) float64 {
	var values []float64
	for _, s := range s.samples {
		values = append(values, of(s))
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// ratio returns the ratio of the medians of s and other, and the range of the ratios of the rounds.
func (s series) ratio(v value, other series) string {
	var ratios []float64
	for round := range s.samples {
		ratios = append(ratios, v.of(s.samples[round].Result)/v.of(other.samples[round].Result))
	}
	return fmt.Sprintf("%.2f (%.2f to %.2f)", s.median(v)/other.median(v), slices.Min(ratios), slices.Max(ratios))
}

// latencyOf sorts times in milliseconds, and returns their percentiles.
func latencyOf(times []float64) bench.Latency {
	slices.Sort(times)
	return bench.Latency{P50: times[len(times)/2], P99: times[len(times)*99/100]}
}

// bytesOnDisk syncs all files and returns how many bytes the disk of the servers has written since its start. The
// counter of a process would be too high, because it includes the unchanged blocks of a large page.
func bytesOnDisk() float64 {
	const sectorBytes = 512
	unix.Sync()
	return diskCounter(writtenSectorsField) * sectorBytes
}

// Positions in the statistics of a block device.
const (
	writtenSectorsField = 6
	flushesField        = 15
)

// diskCounter returns a counter of the disk of the servers, or NaN if the file system has no block device.
func diskCounter(field int) float64 {
	var dir unix.Stat_t
	_ = unix.Stat(os.TempDir(), &dir) // After an error, the device is not found.
	device := uint64(dir.Dev)         // Its type depends on the system.
	text, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	fields := strings.Fields(string(text))
	if field >= len(fields) {
		return math.NaN()
	}
	n, _ := strconv.ParseFloat(fields[field], 64)
	return n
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
