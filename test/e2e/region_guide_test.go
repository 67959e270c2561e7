package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// region is a cluster with a tier, and its standby from the recovery guide.
type region struct {
	regionGuide
	voters      *harness.Cluster
	dir, bucket string
	streams     map[string]string // what the voters have acknowledged
}

func startRegion(t *testing.T) *region {
	t.Helper()
	standby := harness.NewCluster(t, 1).Nodes[0]
	r := &region{dir: filepath.Dir(standby.Dir), bucket: t.TempDir(), streams: map[string]string{}}
	tier := []string{"--tier-url", "file://" + r.bucket, "--tier-local-bytes", "1", "--tier-delete-after", "1s"}
	standby.ID, standby.Args = "standby", append(standby.Args, tier...)
	r.voters = harness.StartCluster(t, 3, append(tier, "--join-token-file", harness.JoinTokenIn(t, r.dir))...)
	r.regionGuide = readRegionGuide(t, r.voters, standby, "file://"+r.bucket)
	r.start(r.setUp)
	return r
}

// TestTheRegionGuideKeepsEveryStream rehearses a failover, erases a user while the standby is away, and then fails over.
func TestTheRegionGuideKeepsEveryStream(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	if out, err := exec.Command("unshare", "--net", "--map-root-user", "ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Skipf("the rehearsal needs a network namespace: %v: %s", err, out)
	}
	r := startRegion(t)
	r.archiveRound("first")
	r.compare(r.standby, r.streams) // A read waits until the replica is current.

	r.standby.Stop()
	harness.Output(t, r.dir, "sh", "-ec", r.copy)
	r.start(r.setUp)
	if got := r.runRehearsal(); !maps.Equal(got, r.streams) {
		t.Fatalf("the rehearsal has %q, want %q", got, r.streams)
	}
	leader := r.voters.Leader() // Voters that have met a promoted node stop at an election.
	leader.Kill()
	leader.Start()
	r.voters.WaitReady()
	r.archiveRound("second")
	for _, n := range append(slices.Clone(r.voters.Nodes), r.standby) {
		r.compare(n, r.streams)
	}

	r.standby.Stop()
	replicated := maps.Clone(r.streams)
	r.eraseUser(0)
	r.archiveRound("lost")
	time.Sleep(3 * time.Second) // The leader looks for expired objects in each second.
	oldCluster := status(t, r.voters.Leader()).ClusterID
	r.voters.Kill()
	harness.Output(t, r.dir, "sh", "-ec", r.promote)
	r.start(r.serve)
	runCommand(t, "tier", "verify", "--url", r.standby.URL()) // Reads could come from the standby's cache.
	r.compare(r.standby, replicated)
	harness.Eventually(t, time.Minute, "the copy of the old cluster's objects", func() error {
		if status := r.tierStatus(r.standby); strings.Contains(status, "foreign") || !strings.Contains(status, "state     on") {
			return errors.New(status)
		}
		return nil
	})
	if err := os.RemoveAll(filepath.Join(r.bucket, oldCluster)); err != nil {
		t.Fatal(err)
	}
	runCommand(t, "tier", "verify", "--url", r.standby.URL())
	r.compare(r.standby, replicated)
}

// TestUndoAFailover promotes the standby beside running voters, which stop when they meet it without a leader.
func TestUndoAFailover(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	r := startRegion(t)
	r.archiveRound("replicated")
	r.compare(r.standby, r.streams)
	r.standby.Stop()
	harness.Output(t, r.dir, "sh", "-ec", r.promote+" --force")
	r.archiveRound("only on the voters")
	r.voters.Kill()
	r.start(r.serve)
	plan := filepath.Join(r.dir, "undo.json")
	makePlan, apply := []string{"recover", "plan", "--json"}, []string{"recover", "apply", "--plan", plan, "--yes"}
	for _, n := range r.voters.Nodes {
		checkOldNodeRejected(t, n)
		makePlan, apply = append(makePlan, n.Dir), append(apply, "--data-dir", n.Dir)
	}

	r.standby.Stop()
	if err := os.WriteFile(plan, []byte(runCommand(t, makePlan...)), 0o600); err != nil {
		t.Fatal(err)
	}
	mustFail(t, "only a rehearsal or a mistake", apply...)
	runCommand(t, append(apply, "--force")...)
	r.voters.Start()
	r.voters.WaitReady()
	if err := os.RemoveAll(r.standby.Dir); err != nil {
		t.Fatal(err)
	}
	r.start(r.setUp)
	for _, n := range append(slices.Clone(r.voters.Nodes), r.standby) {
		r.compare(n, r.streams)
	}
}

// archiveRound appends to the streams of ten users, and waits until the tier has all data. The pause lets the users share an object.
func (r *region) archiveRound(round string) {
	r.t.Helper()
	leader := r.voters.Leader()
	harness.Eventually(r.t, time.Minute, "the tier", func() error { return r.tierShows("state     on") })
	runCommand(r.t, "tier", "pause", "--url", leader.URL())
	for user := range 10 {
		name, line := fmt.Sprintf("users/%d/log", user), fmt.Sprintf("%s of user %d;", round, user)
		if a, err := leader.Client().Create(name, harness.Headers("Content-Type", text), ""); err != nil || a.Status/100 != 2 {
			r.t.Fatalf("create %s: %s, %v", name, a, err)
		}
		if a, err := leader.Client().Append(name, harness.Headers("Content-Type", text), line); err != nil || a.Status != http.StatusNoContent {
			r.t.Fatalf("append to %s: %s, %v", name, a, err)
		}
		r.streams[name] += line
	}
	runCommand(r.t, "tier", "resume", "--url", leader.URL())
	harness.Eventually(r.t, time.Minute, "the upload", func() error { return r.tierShows("local     0 B") })
}

func (r *region) tierStatus(n *harness.Node) string {
	return harness.Output(r.t, r.dir, harness.Binary(r.t), "tier", "status", "--url", n.URL())
}

func (r *region) tierShows(want string) error {
	if status := r.tierStatus(r.voters.Leader()); !strings.Contains(status, want) {
		return errors.New(status)
	}
	return nil
}

// eraseUser returns when the leader has rewritten an object without the user.
func (r *region) eraseUser(user int) {
	r.t.Helper()
	objects := func() []string {
		names, _ := filepath.Glob(filepath.Join(r.bucket, "*", "objects", "*")) // The pattern is valid.
		return names
	}
	before, folder := objects(), fmt.Sprintf("users/%d/", user)
	a, err := r.voters.Leader().Client().Do(r.t.Context(), http.MethodDelete, "/v1/streams?erase=true&prefix="+folder, nil, nil)
	if err != nil || a.Status != http.StatusOK {
		r.t.Fatalf("erase %s: %s, %v", folder, a, err)
	}
	delete(r.streams, folder+"log")
	harness.Eventually(r.t, time.Minute, "the rewrite", func() error {
		if slices.Equal(objects(), before) {
			return errors.New("the bucket has not changed")
		}
		return nil
	})
}

// compare checks that a node has exactly these streams.
func (r *region) compare(n *harness.Node, want map[string]string) {
	r.t.Helper()
	var listing struct{ Streams []struct{ Name string } }
	a, err := n.Client().Get("/v1/streams", nil)
	if err := errors.Join(err, json.Unmarshal([]byte(a.Body), &listing)); err != nil {
		r.t.Fatalf("%s: list the streams: %v", n.ID, err)
	}
	got := map[string]string{}
	for _, s := range listing.Streams {
		content, err := n.Client().ReadAll(s.Name, "-1", nil)
		if err != nil {
			r.t.Fatalf("%s: read %s: %v", n.ID, s.Name, err)
		}
		got[s.Name] = string(content.Bytes())
	}
	if !maps.Equal(got, want) {
		r.t.Fatalf("%s has %q, want %q", n.ID, got, want)
	}
}

// runRehearsal runs the guide's commands in the shell that the first one opens, and returns the streams of the promoted copy.
func (r *region) runRehearsal() map[string]string {
	r.t.Helper()
	shell, commands, _ := strings.Cut(r.rehearse, "\n")
	names := slices.Sorted(maps.Keys(r.streams))
	script := fmt.Sprintf(`%s
		trap 'kill $! && wait' EXIT
		for attempt in $(seq 300); do '%[2]s' tier verify > verified 2>&1 && break; kill -0 $!; sleep 0.2; done
		'%[2]s' tier verify > verified
		for name in %[3]s; do '%[2]s' stream read --quiet $name; echo; done > rehearsed`,
		commands, harness.Binary(r.t), strings.Join(names, " "))
	words := strings.Fields(shell)
	harness.Output(r.t, r.dir, words[0], append(words[1:], "-ec", script)...)
	content, err := os.ReadFile(filepath.Join(r.dir, "rehearsed"))
	lines := slices.DeleteFunc(strings.Split(string(content), "\n"), func(line string) bool { return line == "" })
	if err != nil || len(lines) != len(names) {
		r.t.Fatalf("got %q, %v, want %d streams", lines, err, len(names))
	}
	streams := map[string]string{}
	for i, name := range names {
		streams[name] = lines[i]
	}
	return streams
}
