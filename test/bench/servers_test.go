package bench

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

// server is a server that the benchmarks measure.
type server struct {
	name  string
	start startFunc
}

// startFunc starts a new server without data.
type startFunc func(t *testing.T) running

// starter returns a function that starts a program of Mainstem with the nodes of a server. An empty
// program means harness.Binary. The result is nil for a server that only runs that program.
func starter(server, program string) startFunc {
	switch server {
	case oneNode:
		return func(t *testing.T) running { return startOne(t, program) }
	case delayedNodes, delayedWithKey:
		return func(t *testing.T) running { return startDelayed(t, program, server == delayedWithKey) }
	case delayedWithIDs:
		return func(t *testing.T) running { return startWithIDs(t, program) }
	case nodesWithRule:
		return func(t *testing.T) running {
			return startWithRule(t, program, fmt.Sprintf("retention_age = %q", pipelineAge))
		}
	case nodesWithKey:
		return func(t *testing.T) running { return startWithRule(t, program, "") }
	case threeNodes:
		return func(t *testing.T) running { return startThree(t, program) }
	}
	return nil
}

// running is a server that accepts requests.
type running struct {
	writes []string // base URLs of all nodes
	pids   []int

	nodes     []node   // of Mainstem
	rivalDirs []string // data directories of another server
	sdk       string   // directory of the package that belongs to the program; empty for that of this checkout

	delays    *delays  // nil without any
	token     string   // API key
	loadFlags []string // for each run of the load generator

	// atHalfTime is called when the measured half of a steady load begins.
	atHalfTime func()
	// run measures a load that depends on how the server was started.
	run func(bench.Config) (*bench.Result, error)
	// restartCold restarts the server and removes its files from the page cache.
	restartCold func() error
}

// node is a node of Mainstem.
type node struct {
	admin string // URL of its metrics and profiles
	dir   string // with its data
}

// url returns the address of the first node without a path.
func (r running) url() string { return strings.TrimSuffix(r.writes[0], base) }

// The names of the servers. The introduction of the page describes them.
const (
	oneNode       = "Mainstem, one node"
	threeNodes    = "Mainstem, three nodes"
	natsUndelayed = "NATS, durable, three nodes"
	nodesWithRule = "Mainstem, three nodes with a rule"
	nodesWithKey  = "Mainstem, three nodes with a key"
	rust          = "Rust server"

	// These have three nodes with delays.
	delayedNodes       = "Mainstem"
	delayedWithKey     = "Mainstem with a key"
	delayedWithIDs     = "Mainstem with IDs"
	natsDurable        = "NATS, durable"
	natsDurableSharded = "NATS, durable, 3 streams"
	natsDefault        = "NATS, default"
	etcd               = "etcd"
)

func isMainstem(server string) bool { return strings.HasPrefix(server, "Mainstem") }

// servers returns the functions that start the servers.
func servers() map[string]startFunc {
	const syncAlways = "sync_interval: always"
	return map[string]startFunc{
		oneNode:       starter(oneNode, ""),
		threeNodes:    starter(threeNodes, ""),
		nodesWithRule: starter(nodesWithRule, ""),
		nodesWithKey:  starter(nodesWithKey, ""),
		plainReads:    startReads(false),
		gzipReads:     startReads(true),
		natsUndelayed: func(t *testing.T) running { return startNATS(t, running{}, syncAlways, 1) },
		rust:          startRust,

		delayedNodes:       starter(delayedNodes, ""),
		delayedWithKey:     starter(delayedWithKey, ""),
		delayedWithIDs:     starter(delayedWithIDs, ""),
		natsDurable:        natsStarter(syncAlways, 1),
		natsDurableSharded: natsStarter(syncAlways, 3),
		natsDefault:        natsStarter("", 1),
		etcd:               startEtcd,
	}
}

// base is the path of all streams.
const base = "/v1/stream"

func quiet() []string { return []string{"--log-level", "error"} }

func startOne(t *testing.T, program string) running {
	n := harness.NewNode(t, harness.Dir(t), "a")
	admin := harness.FreeAddr(t)
	n.Program, n.Args = program, append(quiet(), "--admin-addr", admin)
	n.Start()
	n.WaitReady()
	r := running{writes: []string{n.URL() + base}, pids: []int{n.Pid()},
		nodes: []node{{"http://" + admin, n.Dir}}}
	r.restartCold = func() error {
		takeSnapshot(t, r)
		n.Stop()
		n.Start()
		n.WaitReady()
		return dropPageCache()
	}
	return r
}

// takeSnapshot moves the newest data to tables on disk. A restart would otherwise read it from the log into
// memory. An erase causes a snapshot. It must have ended, or a restarted node would repeat it during the measurement.
func takeSnapshot(t *testing.T, r running) {
	const metric = "mainstem_snapshot_last_timestamp_seconds"
	c, before := harness.NewClient(r.url()), map[node]float64{}
	for _, n := range r.nodes {
		before[n] = metricSum(t, n, metric)
	}
	must := func(a harness.Answer, err error) {
		if err != nil || a.Status >= http.StatusMultipleChoices {
			t.Fatal(a, err)
		}
	}
	must(c.Create("erased", nil, "x"))
	must(c.Create("fork", harness.Headers("Stream-Forked-From", harness.StreamPath("erased")), ""))
	must(c.Delete("erased"))
	must(c.Do(t.Context(), http.MethodPatch, harness.StreamPath("erased"), harness.Headers("Stream-Erase", "true"), nil))
	harness.Eventually(t, time.Minute, "a snapshot", func() error {
		if slices.ContainsFunc(r.nodes, func(n node) bool { return metricSum(t, n, metric) == before[n] }) {
			return errors.New("there is no new snapshot")
		}
		for _, n := range r.nodes {
			if sizeOfFiles(t, filepath.Join(n.dir, "database", "*", "PURGE")) > 0 {
				return errors.New("the erase is still pending")
			}
		}
		return nil
	})
}

func sizeOfFiles(t *testing.T, pattern string) (sum float64) {
	paths, _ := filepath.Glob(pattern)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil { // A compaction can remove the file.
			sum += float64(info.Size())
		}
	}
	return sum
}

// dropPageCache follows the start of a server, because the start can read the data.
func dropPageCache() error {
	unix.Sync()
	if err := os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0o200); err != nil {
		return fmt.Errorf("drop the page cache: %w", err)
	}
	return nil
}

// startThree starts a cluster of three nodes.
func startThree(t *testing.T, program string, args ...string) running {
	r, c := running{}, harness.NewCluster(t, 3)
	for _, n := range c.Nodes {
		admin := harness.FreeAddr(t)
		n.Program, n.Args = program, slices.Concat(quiet(), []string{"--admin-addr", admin}, args)
		r.writes, r.nodes = append(r.writes, n.URL()+base), append(r.nodes, node{"http://" + admin, n.Dir})
	}
	r.launch(t, c)
	return r
}

// startWithRule starts three nodes with an API key, and a rule that creates streams and has a further setting.
func startWithRule(t *testing.T, program, setting string) running {
	dir := t.TempDir()
	rule := "[[streams.rules]]\npattern = \"orders/*\"\ncreate_on_append = true\n" + setting
	token, entry := newKey(t, "read,append,create,subscribe", "orders/*")
	s := startThree(t, program, "--config", writeFile(t, dir, "rule.toml", rule), "--auth-keys", writeFile(t, dir, "keys.toml", entry))
	s.token = token
	return s
}

// launch starts the nodes of r, and puts the leader last in r.writes. The election would otherwise decide whether a single
// writer needs forwarding.
func (r *running) launch(t *testing.T, c *harness.Cluster) {
	c.Start()
	c.WaitReady()
	for _, n := range c.Nodes {
		r.pids = append(r.pids, n.Pid())
	}
	leader := leaderOf(t, *r)
	r.writes[leader], r.writes[2] = r.writes[2], r.writes[leader]
}

// installRust takes minutes at first, so only the sections that need this server wait for it.
var installRust = sync.OnceValues(exec.Command("./setup.sh", "rust").CombinedOutput)

func startRust(t *testing.T) running {
	program := filepath.Join(harness.Root(t), "bin", "rust", "bin", "durable-streams-server")
	if out, err := installRust(); err != nil {
		t.Skipf("could not install the Rust server with cargo: %v\n%s", err, out)
	}
	addr := harness.FreeAddr(t)
	_, port, _ := strings.Cut(addr, ":")
	dir, url := harness.Dir(t), "http://"+addr+base
	var p *harness.Process
	start := func() {
		p = startProgram(t, rust, program, "--port", port, "--data-dir", dir, "--durability", "wal")
		waitFor(t, url+"/warm-up", http.MethodPut)
	}
	start()
	return running{writes: []string{url}, pids: []int{p.Pid()}, restartCold: func() error {
		p.Kill()
		start()
		return dropPageCache()
	}}
}

func startProgram(t *testing.T, name, program string, args ...string) *harness.Process {
	t.Helper()
	p, err := harness.StartProcess(os.DevNull, nil, program, args...)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	t.Cleanup(p.Kill)
	return p
}

const startTimeout = 20 * time.Second

// waitFor waits until a server accepts requests.
func waitFor(t *testing.T, url, method string) {
	t.Helper()
	harness.Eventually(t, startTimeout, "a response from "+url, func() error {
		r, err := http.NewRequest(method, url, nil)
		if err != nil {
			return err
		}
		r.Header.Set("Content-Type", "application/json")
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if res.StatusCode >= http.StatusBadRequest {
			return fmt.Errorf("status %d", res.StatusCode)
		}
		return nil
	})
}
