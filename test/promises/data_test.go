package promises

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/writers"
)

const (
	text            = "text/plain"
	logStoreFlag    = "--raft-log-store=" // only of the first version
	appendsPerStep  = 300                 // between two steps of a test
	snapshotEntries = 300                 // more than the log entries of one dataset
	settleTimeout   = 2 * time.Minute     // only a failure waits that long
)

// patientRaft keeps the leader of several nodes on a busy machine.
var patientRaft = []string{"--raft-heartbeat-timeout=2s", "--raft-election-timeout=2s", "--raft-leader-lease-timeout=2s"}

// layout describes a cluster whose directories today's program opens.
type layout struct {
	name      string
	voters    int
	replica   bool     // adds a read replica
	logStores []string // of each node; nil for a release without this setting
	backups   bool     // also checks the backups and the export of this cluster
}

func (r *release) layouts(t *testing.T) []layout {
	if r.since(t, "51a6fae") {
		return []layout{
			{name: "cluster", voters: 3, replica: r.since(t, "d9fb790")},
			{name: "single", voters: 1, backups: true},
		}
	}
	return []layout{
		{name: "cluster", voters: 3, logStores: []string{"wal", "boltdb", "wal"}},
		{name: "single", voters: 1, logStores: []string{"wal"}, backups: true},
		{name: "single-boltdb", voters: 1, logStores: []string{"boltdb"}},
	}
}

func (l layout) newCluster(t *testing.T, args []string) *harness.Cluster {
	nodes := l.voters
	if l.replica {
		nodes++
	}
	if nodes > 1 {
		args = slices.Concat(args, patientRaft)
	}
	c := harness.NewCluster(t, nodes, args...)
	for i, n := range c.Nodes {
		n.Expect = l.voters
		if i >= l.voters {
			n.Expect, n.Args = 1, append(slices.Clone(args), "--read-replica")
		}
		if l.logStores != nil {
			n.Args = append(slices.Clone(args), logStoreFlag+l.logStores[i])
		}
	}
	return c
}

// stored is what one run of a release has stored.
type stored struct {
	t             *testing.T
	dir           string // has the copies killed and stopped, the backups and the export
	first, second *dataset
	want          observation
}

// checkStoredData runs the release once, and opens everything that it leaves with today's program.
func (r *release) checkStoredData(t *testing.T, l layout) {
	tier := harness.Dir(t)
	s, c := r.run(t, l, tier)
	s.check(c, l, tier, r.serveArgs(t, tier))
}

// run lets the release store two datasets, and returns its stopped cluster. The first dataset is in a snapshot, and
// the log no longer has it. In the copy from a kill, the second one is only in the log.
func (r *release) run(t *testing.T, l layout, tier string) (stored, *harness.Cluster) {
	c := startWith(l.newCluster(t, append(r.serveArgs(t, tier), "--raft-snapshot-interval=100ms", "--raft-trailing-logs=16",
		fmt.Sprint("--raft-snapshot-threshold=", snapshotEntries))), r.program)
	old := c.Nodes[0]
	s := stored{t: t, dir: t.TempDir(), first: r.store(t, old, "first")}
	r.age(t, s.first)
	waitForSnapshots(t, c)
	if l.backups {
		r.backUp(t, old, s.dir, "chain")
	}
	s.second = r.store(t, c.Nodes[len(c.Nodes)-1], "second")
	s.want = observe(t, old, s.first, s.second)
	r.eraseFolder(t, s.second) // Today's program must finish this erase.
	s.saveAsKilled(c, tier)
	if l.backups {
		if r.backUp(t, old, s.dir, "chain").Base == nil {
			t.Fatal("the second backup is not incremental")
		}
		r.backUp(t, old, s.dir, "all.tar")
		harness.Output(t, s.dir, r.program, "export", "--url", old.URL()+"/v1/stream", "--output", "export.json")
	}
	stopTogether(t, c)
	s.save("stopped", c, tier)
	return s, c
}

// check opens the directories after a stop and after a kill in the nodes of c, and then the backups and the export.
// A restored node gets args.
func (s stored) check(c *harness.Cluster, l layout, tier string, args []string) {
	for _, state := range []string{"stopped", "killed"} {
		s.t.Log("from the directories of", state, "nodes")
		copyDir(s.t, filepath.Join(s.dir, state, "tier"), tier)
		for _, n := range c.Nodes {
			copyDir(s.t, filepath.Join(s.dir, state, n.ID), n.Dir)
			n.Args = slices.DeleteFunc(slices.Clone(n.Args), func(arg string) bool { return strings.HasPrefix(arg, logStoreFlag) })
		}
		s.checkDirectories(c, l)
		if state == "killed" || len(c.Nodes) == 1 { // What a stop leaves in a directory does not depend on the other nodes.
			s.checkRestart(c)
		}
		c.Kill()
	}
	if l.backups {
		for _, location := range []string{"chain", "all.tar"} {
			s.t.Log("from the backup", location)
			copyDir(s.t, filepath.Join(s.dir, "stopped", "tier"), tier)
			s.checkBackup(filepath.Join(s.dir, location), args)
		}
		s.checkExport(filepath.Join(s.dir, "export.json"))
	}
}

func (r *release) backUp(t *testing.T, n *harness.Node, dir, location string) (b struct{ Base *struct{} }) {
	t.Helper()
	out := harness.Output(t, dir, r.program, "backup", "create", "--json", "--url", n.URL(), location)
	if err := json.Unmarshal([]byte(out), &b); err != nil {
		t.Fatal(err)
	}
	return b
}

// saveAsKilled is save for running nodes. The files of a frozen process are those that a kill leaves.
func (s stored) saveAsKilled(c *harness.Cluster, tier string) {
	for _, n := range c.Nodes {
		n.Freeze()
		defer n.Resume()
	}
	s.save("killed", c, tier)
}

// save copies the data directories and the tier to the folder of a state.
func (s stored) save(state string, c *harness.Cluster, tier string) {
	copyDir(s.t, tier, filepath.Join(s.dir, state, "tier"))
	for _, n := range c.Nodes {
		copyDir(s.t, n.Dir, filepath.Join(s.dir, state, n.ID))
	}
}

// copyDir replaces a directory with a copy of another one, with its holes and hard links.
func copyDir(t *testing.T, from, to string) {
	t.Helper()
	must(t, os.RemoveAll(to))
	must(t, os.MkdirAll(filepath.Dir(to), 0o755))
	harness.Output(t, "", "cp", "-a", from, to)
}

// checkDirectories starts today's program with the directories and the arguments of the release.
func (s stored) checkDirectories(c *harness.Cluster, l layout) {
	t, last := s.t, c.Nodes[len(c.Nodes)-1]
	startWith(c, harness.Binary(t))
	s.want.checkCluster(t, c)
	s.first.resume(last)
	s.second.resume(c.Nodes[0])
	status, err := last.Status()
	if voters := slices.DeleteFunc(slices.Clone(status.Members), func(m harness.Member) bool { return !m.Voter }); err != nil ||
		len(status.Members) != len(c.Nodes) || len(voters) != l.voters {
		t.Fatalf("got the members %+v, %v, want %d with %d voters", status.Members, err, len(c.Nodes), l.voters)
	}
	c.WaitEqual()
}

// checkRestart kills and starts the nodes after checkDirectories. Their directories then contain data of both versions.
func (s stored) checkRestart(c *harness.Cluster) {
	want := observe(s.t, c.Nodes[0], s.first, s.second)
	c.Kill()
	c.Start()
	c.WaitReady()
	want.checkCluster(s.t, c)
}

// checkBackup verifies and restores a backup, and starts a node with the arguments of the release.
func (s stored) checkBackup(location string, args []string) {
	t := s.t
	n := harness.NewCluster(t, 1, args...).Nodes[0]
	tier := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return !strings.HasPrefix(arg, "--tier-url") })
	harness.Output(t, "", harness.Binary(t), append([]string{"backup", "verify", location}, tier...)...)
	harness.Output(t, "", harness.Binary(t), "backup", "restore", location, "--data-dir", n.Dir, "--node-id", n.ID,
		"--peer-addr", n.PeerAddr)
	n.Start()
	n.WaitReady()
	s.want.afterRestore(s.first).afterRestore(s.second).check(t, n)
	s.first.resumeRestored(n)
	s.second.resumeRestored(n)
	n.Kill()
}

func (s stored) checkExport(file string) {
	t := s.t
	n := harness.StartCluster(t, 1, "--ballast-bytes=0", "--raft-segment-bytes=4MiB").Nodes[0]
	harness.Output(t, "", harness.Binary(t), "import", "--url", n.URL()+"/v1/stream", "--input", file)
	c := n.Client()
	defer c.CloseIdle()
	for q, facts := range s.want {
		if data, readable := facts["data"]; readable && q.offset == "-1" { // An import assigns new offsets.
			if got := q.ask(t, c)["data"]; got != data {
				t.Errorf("%s after the import: got %.200q, want %.200q", q.path, got, data)
			}
		}
	}
}

// checkRollingUpgrade upgrades three nodes under load. While the versions are mixed, each of them is the
// leader for one dataset, and the other one must store the same bytes.
func (r *release) checkRollingUpgrade(t *testing.T) {
	// The writers need time to learn of a stop. Otherwise, a request can meet the close of its connection.
	c := startProgram(t, r.program, 3, slices.Concat(r.serveArgs(t, harness.Dir(t)), patientRaft, []string{"--drain-spread=3s"}))
	sets := []*dataset{r.store(t, c.Nodes[0], "before")}
	r.age(t, sets[0])
	want := observe(t, c.Nodes[0], sets...)
	upgraded, old := c.Nodes[0], c.Nodes[2]
	rollingUpgrade(t, c, harness.Binary(t), func(done int, l *writers.Plain) {
		if done == len(c.Nodes) {
			return
		}
		if done == 1 {
			want.check(t, upgraded)
		}
		leader, follower := upgraded, old
		if done == 2 {
			leader, follower = old, upgraded
		}
		if now := c.Leader(); now != leader {
			harness.Output(t, "", harness.Binary(t), "cluster", "--url", now.URL(), "transfer-leader", leader.ID)
		}
		l.WaitAcks(appendsPerStep)
		l.Paused(func() {
			d := r.store(t, follower, fmt.Sprint("mixed", done))
			r.age(t, d)
			sets = append(sets, d)
			added := observe(t, old, d)
			added.check(t, upgraded)
			maps.Copy(want, added)
			c.WaitEqual()
		})
	})
	want.checkCluster(t, c)
	for i, d := range sets {
		d.resume(c.Nodes[i])
	}
	c.WaitEqual()
}

// serveArgs returns the arguments for the nodes of one cluster of the release, with the directory of its tier.
func (r *release) serveArgs(t *testing.T, tier string) []string {
	args := []string{"--webhooks-allow-insecure", "--drain-spread=1ms", "--ballast-bytes=0", "--raft-segment-bytes=4MiB"}
	if r.since(t, "51a6fae") {
		args = append(args, "--compaction-min-age=0", "--tier-url=file://"+tier,
			fmt.Sprint("--tier-local-bytes=", tierLocalBytes))
	}
	if r.since(t, "a487b57d") {
		args = append(args, writers.WriteOnceFlag)
	}
	if r.since(t, "d9fb790") {
		args = append(args, "--config="+filepath.Join(harness.Root(t), "test", "releases", "rules.toml"))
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
			o[q] = withCurrentNames(q.ask(t, c))
		}
	}
	return o
}

// withCurrentNames renames the earliest offset in the facts of a release. Up to 0.7.0, it also has an older name.
// It omits require_subscribe, which now applies to all subscriptions.
func withCurrentNames(facts map[string]string) map[string]string {
	current := map[string]string{}
	for name, value := range facts {
		if name == firstTrimHeader {
			name = trimHeader
		} else if entry, ok := strings.CutSuffix(name, ".horizon"); ok {
			name = entry + ".earliest_offset"
		}
		current[name] = value
	}
	delete(current, ".require_subscribe")
	return current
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

// afterRestore omits the facts that change with the expired leases of a dataset. Its sequels check these streams.
func (o observation) afterRestore(d *dataset) observation {
	rest, names := observation{}, d.leased
	for q, facts := range o {
		if slices.Contains(names, strings.TrimPrefix(q.path, harness.StreamPath(""))) {
			continue
		}
		rest[q] = maps.Clone(facts)
		maps.DeleteFunc(rest[q], func(fact, _ string) bool {
			entry, field, _ := strings.Cut(fact, "].")
			return field != "name" && slices.Contains(names, strings.Trim(facts[entry+"].name"], `"`))
		})
		if size, err := strconv.Atoi(facts[".usage.size_bytes"]); err == nil && strings.HasSuffix(q.path, "prefix="+d.prefix+"/") {
			rest[q][".usage.size_bytes"] = fmt.Sprint(size + len(`"lost",`)) // the will of storeLease
			delete(rest[q], ".usage.last_write_at")
		}
	}
	return rest
}

// checkCluster asks each question at one of the nodes, and shows with their checksums that the others have the same data. Each
// node gets the listings, because it keeps its own notes for them.
func (o observation) checkCluster(t *testing.T, c *harness.Cluster) {
	t.Helper()
	for i, n := range c.Nodes {
		share := maps.Clone(o)
		maps.DeleteFunc(share, func(q question, _ map[string]string) bool {
			isListing := strings.HasPrefix(q.path, "/v1/streams?")
			return !isListing && crc32.ChecksumIEEE(fmt.Append(nil, q))%uint32(len(c.Nodes)) != uint32(i)
		})
		share.check(t, n)
	}
	c.WaitEqual()
}

func (q question) ask(t *testing.T, c *harness.Client) map[string]string {
	t.Helper()
	target := q.path
	if q.offset != "" {
		target += "?offset=" + q.offset
	}
	var a harness.Answer
	var err error
	harness.Eventually(t, settleTimeout, "a response of a node with a leader", func() error {
		a, err = c.Do(t.Context(), q.method, target, harness.Headers(strings.Fields(q.headers)...), strings.NewReader(q.body))
		// The response to HEAD has no reason.
		if a.Header.Get("Stream-Staleness") != "" || a.Status == http.StatusServiceUnavailable &&
			(q.method == http.MethodHead || jsonFields(a.Body)[".reason"] == `"NO_LEADER"`) {
			return fmt.Errorf("%+v: %s", q, a)
		}
		return nil
	})
	if err != nil || a.Status >= 500 {
		t.Fatalf("%+v: %s, %v", q, a, err)
	}
	facts := headerFacts(a)
	if a.Status != http.StatusOK {
		// The releases have different reasons for an offset of an earlier stream with the same name.
		facts["reason"] = strings.Replace(jsonFields(a.Body)[".reason"], "FOREIGN_OFFSET", "STREAM_GONE", 1)
		return facts
	}
	if q.offset == "" {
		maps.Copy(facts, jsonFields(a.Body))
		return facts
	}
	// A version can divide the data into other responses, and so does a move to the tier. So only the whole counts.
	all := harness.Content{Next: a.Next(), Closed: a.Closed()}
	if !a.UpToDate() {
		name := strings.TrimPrefix(q.path, harness.StreamPath(""))
		if all, err = c.ReadAll(name, a.Next(), nil); err != nil {
			t.Fatal(err)
		}
		tail, err := c.Read(name, all.Next, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, isNumbered := facts["Stream-Next-Index"]; isNumbered {
			facts["Stream-Next-Index"] = tail.Header.Get("Stream-Next-Index")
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

// headerFacts returns the status of a response and the headers of the protocol.
func headerFacts(a harness.Answer) map[string]string {
	facts := map[string]string{"status": fmt.Sprint(a.Status)}
	for name := range a.Header {
		value := a.Header.Get(name)
		switch {
		case name == "Stream-Extensions": // A later version can have more.
			for extension := range strings.SplitSeq(value, ",") {
				facts["extension "+strings.TrimSpace(extension)] = "listed"
			}
		case name == "Content-Type" || name == "Location" || strings.HasPrefix(name, "Stream-") ||
			strings.HasPrefix(name, "Producer-"):
			facts[name] = value
		}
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
