package bench

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mainstem/cmd/mainstem/bench"
	"mainstem/internal/tasks"
	"mainstem/test/harness"
)

var (
	sustainedFor  = flag.Duration("sustained", 10*time.Minute, "length of a sustained load")
	leaderProfile = flag.String("leader-profile", "", "absolute path for a CPU profile of the leader, late in a sustained load")
)

const leaderChanges = "leader changes"

const sustainedText = `**Plan with these figures,** because short runs end before compactions begin. This is the load of [three nodes](#three-nodes) with
256 writers and the same delays, for %g minutes. All nodes share one disk. Afterwards, the client reads every 16th stream back.

A tenth is a tenth of the run. The CPU time is for one append, and the memory is the resident size at the end.
Leader changes are the increase of the Raft term. A single failed append invalidates the run.
Plain ´make bench´ skips both sustained loads; run ´make bench SECTIONS=Sustained´.`

// sustainedSection has one load, so that it can be measured and written on its own.
func sustainedSection(kind, messages string, size int, text string) section {
	r := row{name: "sustained, " + messages, config: writers(256), servers: []string{delayedNodes}, run: runSustained,
		once: true, ownBaseline: true, values: []value{
			throughput, figure("first tenth", "appends/s"), figure("slowest tenth", "appends/s"), figure("last tenth", "appends/s"),
			loadP50, loadP99, figure(busiestCPU, "µs"), figure(largestMemory, "MiB"), figure(leaderChanges, ""),
		}}
	r.config.Size, r.config.Duration = size, *sustainedFor
	return section{title: "Sustained " + kind + " appends", text: fmt.Sprintf(text, sustainedFor.Minutes()),
		columns: true, leads: true, onRequest: true, rows: []row{r}}
}

func runSustained(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	// Three compressed copies with room for compactions: 10 MB/s for 256 bytes, and 80 MB/s for 4 KiB, whose rate is lower.
	roomPerSecond := min(40e3*float64(c.Size), 80e6)
	var disk unix.Statfs_t
	if err := unix.Statfs(os.TempDir(), &disk); err != nil {
		return nil, err
	}
	if need := roomPerSecond * c.Duration.Seconds(); float64(disk.Bavail)*float64(disk.Bsize) < need {
		return nil, fmt.Errorf("this load needs %.0f GB in %s; free some space or set TMPDIR", need/1e9, os.TempDir())
	}
	if *leaderProfile != "" {
		var profiling sync.WaitGroup
		leader := s.nodes[leaderOf(t, s)]
		profiling.Go(func() {
			if err := saveProfile(t, leader, c.Duration*8/10, c.Duration/10); err != nil {
				t.Logf("no profile of the leader: %v", err) // The measurement is still valid.
			}
		})
		t.Cleanup(profiling.Wait)
	}
	term := highestTerm(t, s)
	r, err := runDelayed("-read-every=16")(t, s, c)
	if err != nil {
		return nil, err
	}
	r.Rates[leaderChanges] = highestTerm(t, s) - term
	if !r.OK {
		return nil, fmt.Errorf("%.0f appends failed, so these figures are invalid: %v", r.Rates["failed appends"], r.Rates)
	}
	return r, nil
}

func highestTerm(t *testing.T, s running) (term float64) {
	for _, n := range s.nodes {
		term = max(term, metricSum(t, n, "mainstem_raft_term"))
	}
	return term
}

func saveProfile(t *testing.T, n node, after, length time.Duration) error {
	token, err := os.ReadFile(filepath.Join(n.dir, harness.AdminTokenFile))
	if err != nil {
		return err
	}
	if err := tasks.Sleep(t.Context(), after); err != nil {
		return err
	}
	url := fmt.Sprintf("%s/debug/pprof/profile?seconds=%.0f", n.admin, max(1, length.Seconds()))
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	res, err := http.DefaultClient.Do(req) // download would time out.
	if err != nil {
		return err
	}
	defer res.Body.Close()
	profile, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return fmt.Errorf("got %s, %v", res.Status, err)
	}
	return os.WriteFile(*leaderProfile, profile, 0o644)
}
