package bench

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

const (
	smallNode = "Mainstem, one node with 256 MiB"
	duTimeMax = 15 * time.Second
)

func walkSection() section {
	return section{title: "Walks",
		text: "Streams have random names in 1,024 folders, and one message each. The node runs in a cgroup. CPU\n" +
			"time and bytes read are measured on the node during `mainstem stream du`. The backup is incremental,\n" +
			"with no changes.",
		rows: []row{{name: "du of a million streams", run: runWalks, once: true, ownBaseline: true, servers: []string{smallNode},
			values: []value{figure("du", "ms"), figure("CPU time", "ms"), figure("read", "MiB"), figure("backup", "ms")},
			config: bench.Config{Scenario: "create", Streams: 1_000_000, Connections: 250}}}}
}

func startSmall(t *testing.T) running {
	n := harness.NewNode(t, harness.Dir(t), "a")
	n.Wrap, n.Args = harness.Container(t, 256<<20), quiet()
	n.Start()
	n.WaitReady()
	return running{writes: []string{n.URL() + base}, pids: []int{n.Pid()}}
}

// runWalks fails if du miscounts or takes more than duTimeMax.
func runWalks(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	if err := createScattered(t, s, c); err != nil {
		return nil, err
	}
	timed := func(args ...string) (printed string, ms float64) {
		start := time.Now()
		printed = output(t, harness.Binary(t), append(args, "--url", s.url(), "--json")...)
		return printed, time.Since(start).Seconds() * 1000
	}
	cpu, read := cpuTimeOf(s.pids), readMiB(s.pids[0])
	printed, ms := timed("stream", "du", "users/")
	rates := map[string]float64{"du": ms, "CPU time": (cpuTimeOf(s.pids) - cpu).Seconds() * 1000, "read": readMiB(s.pids[0]) - read}
	var total struct{ Streams int }
	last := printed[strings.LastIndexByte(strings.TrimSpace(printed), '\n')+1:]
	if err := json.Unmarshal([]byte(last), &total); err != nil || total.Streams != c.Streams {
		return nil, fmt.Errorf("du ends with %q, want %d streams", last, c.Streams)
	}
	if ms > float64(duTimeMax.Milliseconds()) {
		t.Errorf("du took %.0f ms, want at most %v", ms, duTimeMax)
	}
	backups := harness.Dir(t)
	timed("backup", "create", backups)
	_, rates["backup"] = timed("backup", "create", backups)
	return &bench.Result{OK: true, Rates: rates}, nil
}

// createScattered creates streams whose names have another order than their data.
func createScattered(t *testing.T, s running, c bench.Config) error {
	return createStreams(t, s, c, func(int) (name, body string) {
		id := rand.Text()
		return "users/" + id[:2] + "/" + id[2:], `["` + strings.Repeat(id, 6) + `"]`
	})
}

// createStreams creates c.Streams streams on c.Connections connections.
func createStreams(t *testing.T, s running, c bench.Config, stream func(n int) (name, body string)) error {
	var writers errgroup.Group
	for i := range c.Connections {
		writers.Go(func() error {
			conn, err := dial(t, s.addr())
			for n := i; n < c.Streams && err == nil; n += c.Connections {
				name, body := stream(n)
				if err = conn.SetDeadline(time.Now().Add(time.Minute)); err == nil {
					_, _, err = conn.send(http.MethodPut, base+"/"+name, "", body)
				}
			}
			return err
		})
	}
	return writers.Wait()
}

// readMiB returns what a process has read from files and sockets, also from the page cache. It is 0 without /proc.
func readMiB(pid int) float64 {
	var n float64
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	_, _ = fmt.Sscanf(string(text), "rchar: %f", &n)
	return n / (1 << 20)
}
