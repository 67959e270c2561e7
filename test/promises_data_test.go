package test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	snapshotEntries = 200 // more than the log entries of one dataset
	settleTimeout   = 30 * time.Second
)

// stopScenario says how a release runs and ends before today's program opens its directories.
type stopScenario struct {
	nodes     int
	kill      bool
	logStores []string // of each node; nil for a release without this setting
}

func (s stopScenario) String() string {
	end := map[bool]string{false: "stop", true: "kill"}[s.kill]
	return strings.Join(append([]string{end, fmt.Sprint(s.nodes)}, s.logStores...), "-")
}

func (r *release) stopScenarios(t *testing.T) (all []stopScenario) {
	for _, kill := range []bool{true, false} {
		if r.since(t, "51a6fae") {
			all = append(all, stopScenario{3, kill, nil}, stopScenario{1, kill, nil})
			continue
		}
		for _, stores := range [][]string{{"wal", "boltdb", "wal"}, {"wal"}, {"boltdb"}} {
			all = append(all, stopScenario{len(stores), kill, stores})
		}
	}
	return all
}

// checkDirectories starts today's program with the directories and the arguments of the release. One
// dataset is in a snapshot, and the log no longer has it. After a kill, the other one is only in the log.
func (r *release) checkDirectories(t *testing.T, s stopScenario) {
	args := append(r.serveArgs(t), "--raft-snapshot-interval=100ms", "--raft-trailing-logs=16",
		fmt.Sprint("--raft-snapshot-threshold=", snapshotEntries))
	c := harness.NewCluster(t, s.nodes, args...)
	for i, store := range s.logStores {
		c.Nodes[i].Args = append(slices.Clone(args), "--raft-log-store="+store)
	}
	startWith(c, r.program)
	first := r.store(t, c.Nodes[0], "first")
	r.archive(t, first)
	waitForSnapshots(t, c)
	second := r.store(t, c.Nodes[s.nodes-1], "second")
	want := observe(t, c.Nodes[0], first, second)
	if s.kill {
		c.Kill()
	} else {
		stopTogether(t, c)
	}

	startWith(c, harness.Binary(t))
	for _, n := range c.Nodes {
		want.check(t, n)
	}
	c.WaitEqual()
	first.resume(c.Nodes[s.nodes-1])
	second.resume(c.Nodes[0])

	// The directories now contain data of both versions.
	want = observe(t, c.Nodes[0], first, second)
	c.Kill()
	c.Start()
	c.WaitReady()
	want.check(t, c.Nodes[s.nodes-1])
	c.WaitEqual()
}

// checkBackups restores an incremental backup and an archive of the release, and imports its export.
func (r *release) checkBackups(t *testing.T) {
	args, dir := r.serveArgs(t), t.TempDir()
	old := startProgram(t, r.program, 1, args).Nodes[0]
	backUp := func(location string) (b backupInfo) {
		out := mustOutput(t, dir, r.program, "backup", "create", "--json", "--url", old.URL(), location)
		if err := json.Unmarshal([]byte(out), &b); err != nil {
			t.Fatal(err)
		}
		return b
	}
	first := r.store(t, old, "first")
	r.archive(t, first)
	backUp("chain")
	second := r.store(t, old, "second")
	want := observe(t, old, first, second)
	if backUp("chain").Base == nil {
		t.Fatal("the second backup is not incremental")
	}
	backUp("all.tar")
	mustOutput(t, dir, r.program, "export", "--url", old.URL()+"/v1/stream", "--output", "export.json")
	old.Kill()

	tier := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return !strings.HasPrefix(arg, "--tier-url") })
	for _, location := range []string{"chain", "all.tar"} {
		n := harness.NewCluster(t, 1, args...).Nodes[0]
		mustOutput(t, dir, harness.Binary(t), append([]string{"backup", "verify", location}, tier...)...)
		mustOutput(t, dir, harness.Binary(t), "backup", "restore", location, "--data-dir", n.Dir, "--node-id", n.ID,
			"--peer-addr", n.PeerAddr)
		n.Start()
		n.WaitReady()
		want.check(t, n)
		first.resume(n)
		second.resume(n)
		n.Kill()
	}

	n := harness.StartCluster(t, 1).Nodes[0]
	mustOutput(t, dir, harness.Binary(t), "import", "--url", n.URL()+"/v1/stream", "--input", "export.json")
	for q, facts := range want {
		if data, readable := facts["data"]; readable && q.offset == "-1" { // An import assigns new offsets.
			if got := q.ask(t, n.Client())["data"]; got != data {
				t.Errorf("%s after the import: got %.200q, want %.200q", q.path, got, data)
			}
		}
	}
}

// checkRollingUpgrade upgrades three nodes under load. While the versions are mixed, each of them is the
// leader for one dataset, and the other one must store the same bytes.
func (r *release) checkRollingUpgrade(t *testing.T) {
	// The writers need the default time to learn of a stop. Otherwise, a request can meet the close of its connection.
	c := startProgram(t, r.program, 3, append(r.serveArgs(t), "--drain-spread=1s"))
	sets := []*dataset{r.store(t, c.Nodes[0], "before")}
	r.archive(t, sets[0])
	want := observe(t, c.Nodes[0], sets...)
	upgraded, old := c.Nodes[0], c.Nodes[2]
	rollingUpgrade(t, c, harness.Binary(t), func(done int, l *plainLoad) {
		if done == len(c.Nodes) {
			return
		}
		leader, follower := upgraded, old
		if done == 2 {
			leader, follower = old, upgraded
		}
		if now := c.Leader(); now != leader {
			runCluster(t, now, "transfer-leader", leader.ID)
		}
		l.waitAcks(appendsPerStep)
		l.paused(func() {
			d := r.store(t, follower, fmt.Sprint("mixed", done))
			r.archive(t, d)
			sets = append(sets, d)
			maps.Copy(want, observe(t, old, d))
			want.check(t, upgraded)
			c.WaitEqual()
		})
	})
	for _, n := range c.Nodes {
		want.check(t, n)
	}
	for i, d := range sets {
		d.resume(c.Nodes[i])
	}
	c.WaitEqual()
}

// serveArgs returns the arguments for the nodes of one cluster of the release.
func (r *release) serveArgs(t *testing.T) []string {
	args := []string{"--webhooks-allow-insecure", "--drain-spread=1ms", "--shutdown-timeout=5s", "--ballast-bytes=0",
		"--raft-segment-bytes=4MiB"}
	if r.since(t, "51a6fae") {
		args = append(args, "--compaction-min-age=0", "--tier-url=file://"+harness.Dir(t),
			fmt.Sprint("--tier-local-bytes=", tierLocalBytes))
	}
	return args
}

func startProgram(t *testing.T, program string, nodes int, args []string) *harness.Cluster {
	t.Helper()
	return startWith(harness.NewCluster(t, nodes, args...), program)
}

func startWith(c *harness.Cluster, program string) *harness.Cluster {
	for _, n := range c.Nodes {
		n.Program = program
	}
	c.Start()
	c.WaitReady()
	return c
}

// waitForSnapshots adds log entries until each node has a snapshot.
func waitForSnapshots(t *testing.T, c *harness.Cluster) {
	t.Helper()
	client := c.Nodes[0].Client()
	defer client.CloseIdle()
	for _, n := range c.Nodes {
		harness.Eventually(t, settleTimeout, "a snapshot of "+n.ID, func() error {
			entries, err := os.ReadDir(filepath.Join(n.Dir, "snapshots"))
			if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !strings.Contains(e.Name(), ".") }) {
				return nil
			}
			for range snapshotEntries / 20 {
				client.Create("padding", nil, "")
				client.Delete("padding")
			}
			return errors.Join(errors.New("there is none"), err)
		})
	}
}

func stopTogether(t *testing.T, c *harness.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		n.Terminate()
	}
	for _, n := range c.Nodes {
		if code := n.Exit(settleTimeout); code != 0 {
			t.Fatalf("node %s ended with exit code %d after SIGTERM, want 0", n.ID, code)
		}
	}
}

// question is a request that changes nothing.
type question struct {
	method, path, body string
	headers            string // names and values, separated by spaces
	offset             string // if set, the question reads from there to the tail
}

// observation has the facts of the response to each question, by name: the status, the headers of the
// protocol, and the data or the JSON fields.
type observation map[question]map[string]string

func observe(t *testing.T, n *harness.Node, sets ...*dataset) observation {
	t.Helper()
	o, c := observation{}, n.Client()
	defer c.CloseIdle()
	for _, d := range sets {
		for _, q := range d.questions {
			o[q] = q.ask(t, c)
		}
	}
	return o
}

// check fails the test unless the responses of a node have all observed facts. They can have more.
func (o observation) check(t *testing.T, n *harness.Node) {
	t.Helper()
	c := n.Client()
	defer c.CloseIdle()
	for q, want := range o {
		got := q.ask(t, c)
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if got[name] != want[name] {
				t.Errorf("%+v at %s: %s: got %.200q, want %.200q", q, n.ID, name, got[name], want[name])
			}
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

func (q question) ask(t *testing.T, c *harness.Client) map[string]string {
	t.Helper()
	target := q.path
	if q.offset != "" {
		target += "?offset=" + q.offset
	}
	a, err := c.Do(t.Context(), q.method, target, harness.Headers(strings.Fields(q.headers)...), strings.NewReader(q.body))
	if err != nil || a.Status >= 500 {
		t.Fatalf("%+v: %s, %v", q, a, err)
	}
	facts := map[string]string{"status": fmt.Sprint(a.Status)}
	for name := range a.Header {
		if name == "Content-Type" || strings.HasPrefix(name, "Stream-") || strings.HasPrefix(name, "Producer-") {
			facts[name] = a.Header.Get(name)
		}
	}
	if a.Status != http.StatusOK {
		// The releases have different reasons for an offset of an earlier stream with the same name.
		facts["reason"] = strings.Replace(jsonFields(a.Body)[".reason"], "FOREIGN_OFFSET", "STREAM_GONE", 1)
		return facts
	}
	if q.offset == "" {
		maps.Copy(facts, jsonFields(a.Body))
		return facts
	}
	// A version can divide the data into other responses, so only the whole counts.
	all := harness.Content{Next: a.Next(), Closed: a.Closed()}
	if !a.UpToDate() {
		if all, err = c.ReadAll(strings.TrimPrefix(q.path, harness.StreamPath("")), a.Next(), nil); err != nil {
			t.Fatal(err)
		}
	}
	all.Chunks = slices.Insert(all.Chunks, 0, a.Body)
	delete(facts, "Stream-Up-To-Date")
	facts["Stream-Next-Offset"], facts["Stream-Closed"], facts["data"] = all.Next, fmt.Sprint(all.Closed), string(all.Bytes())
	if facts["Content-Type"] == jsonType {
		facts["data"] = string(all.JSON())
	}
	return facts
}

// jsonFields returns the values in a JSON text by their paths, such as .streams[0].name.
func jsonFields(text []byte) map[string]string {
	fields := map[string]string{}
	var add func(path string, raw json.RawMessage)
	add = func(path string, raw json.RawMessage) {
		var object map[string]json.RawMessage
		var array []json.RawMessage
		switch {
		case json.Unmarshal(raw, &object) == nil && len(object) > 0:
			for key, value := range object {
				add(path+"."+key, value)
			}
		case json.Unmarshal(raw, &array) == nil && len(array) > 0:
			for i, value := range array {
				add(fmt.Sprintf("%s[%d]", path, i), value)
			}
		case path != "":
			fields[path] = string(raw)
		}
	}
	add("", text)
	return fields
}
