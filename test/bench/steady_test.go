package bench

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

var leaderProfile = flag.String("leader-profile", "", "absolute path for a CPU profile of the leader, in the second half of a steady load or during a backlog")

const steadyText = `**Plan with these figures if you only append and read.** They include retention, compactions and idle streams, which short runs never meet.
Three nodes share one disk, without added delays. Each of 256 writers sends JSON order events to random streams of its own,
and waits for each acknowledgement. Throughput, latency and CPU time per append cover the **second half** of a run.
The other columns cover all of it, and show the largest node.

- **Appends to many streams** are 1 KiB each, and have no retention. The writers share three Go clients with an API key, or three
  connections to NATS, where a stream is a subject. Each stream gets one message before a run of 40 s.
- **Size limits** add up to 100 MB, in a run of 60 s. NATS limits the number of messages per subject instead. Here, each writer has its own
  connection, and uses plain HTTP/1.1 for Mainstem.
- One failed append invalidates a run. Afterwards, the client reads every 64th stream back from Mainstem.`

const millionText = `These are the [appends to many streams](#steady-state) with more streams than a node keeps in memory.
Plain ´make bench´ skips this load; run ´make bench SECTIONS=A_million´.`

const growthText = `One node takes 15 GB of the [same load](#steady-state) with 1 KiB events and plain HTTP, in 256 streams without retention. The first tenth
ends at 1.5 GB. A pause is a time in which no append completes. Plain ´make bench´ skips this load; run ´make bench SECTIONS=Growth´.`

const (
	steadyWriters = 256
	retainedBytes = 100_000_000 // in all streams together

	// sharedClients makes the writers share one client of the library for each node.
	sharedClients = "-shared=3"
)

var (
	longestPause = figure("longest pause", "ms")
	nodeMemory   = figure("peak memory", "MiB")
	nodeDisk     = figure("peak disk use", "MB")
)

// steadyRow is a load that ends after c.Duration, or else after c.Megabytes.
func steadyRow(name string, c bench.Config, flags ...string) row {
	return row{name: name, config: c, servers: []string{threeNodes, natsUndelayed},
		values: []value{throughput, loadP99, figure(busiestCPU, "µs"), longestPause, nodeMemory, nodeDisk},
		run: func(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
			return runSteady(t, s, c, flags...)
		}}
}

// appendsRow sends plain appends through the library to streams that exist already.
func appendsRow(count string, streams int) row {
	c := bench.Config{Size: 1 << 10, Streams: streams, Duration: 40 * time.Second}
	r := steadyRow("appends to "+count+" streams", c, sharedClients, "-fill")
	r.servers = []string{nodesWithKey, natsUndelayed}
	return r
}

func steadySection() section {
	return section{title: "Steady state", text: steadyText, columns: true, rows: []row{
		appendsRow("10,000", 10_000), appendsRow("100,000", 100_000),
		steadyRow("4 KiB, 256 streams at a size limit", bench.Config{Size: 4 << 10, Streams: 256, Duration: time.Minute},
			fmt.Sprint("-retain-bytes=", retainedBytes/256)),
	}}
}

func millionSection() section {
	r := appendsRow("a million", 1_000_000)
	r.once = true
	return section{title: "A million streams", text: millionText, columns: true, onRequest: true, rows: []row{r}}
}

func growthSection() section {
	r := steadyRow("1 KiB, up to 15 GB", bench.Config{Size: 1 << 10, Streams: 256, Megabytes: 15_000})
	r.servers, r.once, r.ownBaseline = []string{oneNode}, true, true
	r.values = []value{figure("first tenth", "appends/s"), figure("last tenth", "appends/s"), longestPause, nodeMemory, nodeDisk}
	return section{title: "Growth", text: growthText, columns: true, onRequest: true, rows: []row{r}}
}

func runSteady(t *testing.T, s running, c bench.Config, flags ...string) (*bench.Result, error) {
	end, readEvery := fmt.Sprint("-duration=", c.Duration), 0
	if c.Megabytes > 0 {
		end = fmt.Sprint("-total=", c.Megabytes*1e6/c.Size)
	}
	if len(s.nodes) > 0 {
		readEvery, s.atHalfTime = 64, func() { profileLeader(t, s) }
	}
	stop := watchUsage(t, s)
	r, err := runLoad(t, s, append([]string{"-steady", end, fmt.Sprint("-connections=", min(cmp.Or(c.Connections, steadyWriters), c.Streams)),
		fmt.Sprint("-streams=", c.Streams), fmt.Sprint("-size=", c.Size), fmt.Sprint("-read-every=", readEvery)}, flags...)...)
	usage := stop()
	if err != nil {
		return nil, err
	}
	for name, samples := range usage {
		r.Rates[name] = slices.Max(samples)
		for i, sample := range samples {
			third := ofThird(name, 1+3*i/len(samples))
			r.Rates[third] = max(r.Rates[third], sample)
		}
	}
	return r, nil
}

// ofThird names a figure for the first, second or last third of a steady load.
func ofThird(name string, third int) string { return fmt.Sprint(name, " of third ", third) }

// watchUsage samples the memory and disk use of the largest node, until its result is called.
func watchUsage(t *testing.T, s running) (stop func() map[string][]float64) {
	dirs, samples, stopped := slices.Clone(s.rivalDirs), map[string][]float64{}, make(chan struct{})
	for _, n := range s.nodes {
		dirs = append(dirs, n.dir)
	}
	go func() {
		for {
			var memory, disk float64
			for i, pid := range s.pids {
				used, err := harness.DiskUse(dirs[i])
				if err != nil {
					t.Error(err)
				}
				memory, disk = max(memory, residentMiB([]int{pid})), max(disk, float64(used)/1e6)
			}
			samples[nodeMemory.name] = append(samples[nodeMemory.name], memory)
			samples[nodeDisk.name] = append(samples[nodeDisk.name], disk)
			select {
			case <-time.After(2 * time.Second):
			case <-stopped:
				return
			case <-t.Context().Done():
				return
			}
		}
	}()
	return func() map[string][]float64 {
		stopped <- struct{}{}
		return samples
	}
}

// profileLeader saves a profile in the background, if the flag asks for one.
func profileLeader(t *testing.T, s running) {
	if *leaderProfile == "" || len(s.nodes) == 0 {
		return
	}
	var profiling sync.WaitGroup
	leader := s.nodes[leaderOf(t, s)]
	profiling.Go(func() {
		if err := saveProfile(t, leader, 10*time.Second); err != nil {
			t.Logf("no profile of the leader: %v", err) // The measurement is still valid.
		}
	})
	t.Cleanup(profiling.Wait)
}

func saveProfile(t *testing.T, n node, length time.Duration) error {
	token, err := os.ReadFile(filepath.Join(n.dir, harness.AdminTokenFile))
	if err != nil {
		return err
	}
	url := fmt.Sprintf("%s/debug/pprof/profile?seconds=%.0f", n.admin, length.Seconds())
	req, _ := http.NewRequestWithContext(context.WithoutCancel(t.Context()), http.MethodGet, url, nil) // A short load ends first.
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
