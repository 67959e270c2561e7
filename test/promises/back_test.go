package promises

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/writers"
)

var levelForm = regexp.MustCompile(`\tFeatureLevel += (\d+)\n`)

// levelOf returns the feature level of some source code.
func levelOf(t *testing.T, source string) string {
	code, err := os.ReadFile(filepath.Join(source, "stream", "level.go"))
	m := levelForm.FindSubmatch(code)
	if m == nil {
		t.Fatalf("stream/level.go in %s has no FeatureLevel: %v", source, err)
	}
	return string(m[1])
}

// holding returns the Wrap of a node that holds the level of the release. Both programs accept it.
func (r *release) holding(t *testing.T) []string {
	return []string{"env", "MAINSTEM_MAX_FEATURE_LEVEL=" + levelOf(t, r.source)}
}

// checkRollback tries today's program on three nodes under load, rolls back to the release, and then upgrades for good.
func (r *release) checkRollback(t *testing.T) {
	more := []string{"--drain-spread=3s", "--join-token-file", harness.JoinTokenIn(t, harness.Dir(t))}
	c := harness.NewCluster(t, 3, slices.Concat(r.serveArgs(t, harness.Dir(t)), patientRaft, more)...)
	for _, n := range c.Nodes {
		n.Wrap = r.holding(t)
	}
	startWith(c, r.program)
	today, l := harness.Binary(t), writers.StartPlain(t, c.URLs())
	start := func(n *harness.Node, program string) {
		n.Program = program
		n.Start()
		n.WaitReady()
		waitForRestartOfAnother(t, n)
		l.WaitAcks(appendsPerStep)
	}
	for _, n := range c.Nodes {
		n.Stop()
		start(n, today)
	}
	hasNewLevel := levelOf(t, r.source) != levelOf(t, harness.Root(t)) // Otherwise nothing is held, and no upgrade is final.
	if hasNewLevel {
		checkReminder(t, c.Nodes[0])
	}

	var aged, recent *dataset
	var want observation
	l.Paused(func() {
		aged = r.store(t, c.Nodes[0], "aged")
		r.age(t, aged) // Its erase drops the log, so an empty node needs a snapshot.
		recent = r.store(t, c.Nodes[1], "recent")
		want = observe(t, c.Nodes[0], aged, recent).forRelease()
		r.eraseFolder(t, recent) // The release can have to finish the erases.
		recent.request(201, "PUT", harness.StreamPath("deleted/photo"), asBinary, noise(packedBytes, 4))
		recent.request(200, "DELETE", "/v1/streams?erase=true&block=3600&prefix=deleted/", "", "")
		late := func() {
			recent.request(409, "PUT", harness.StreamPath("deleted/late"), asBinary, noise(packedBytes, 5))
		}
		late()
		recent.later(late)
	})

	t.Log("back to the release: with a snapshot from today's leader, after a kill, and after a stop")
	c.Nodes[0].Stop()
	if err := os.RemoveAll(c.Nodes[0].Dir); err != nil {
		t.Fatal(err)
	}
	start(c.Nodes[0], r.program)
	l.Paused(func() {
		c.Nodes[1].Kill()
		c.Nodes[1].Program = r.program
		c.Nodes[1].Start()
		c.WaitReady()
		c.WaitEqual()
	})
	waitForRestartOfAnother(t, c.Nodes[1])
	c.Nodes[2].Stop()
	start(c.Nodes[2], r.program)
	l.Paused(func() {
		want.checkCluster(t, c)
		aged.resume(c.Nodes[2])
		recent.resume(c.Nodes[1])
		want = observe(t, c.Nodes[0], aged, recent)
	})

	t.Log("the final upgrade")
	for _, n := range c.Nodes {
		n.Stop()
		n.Wrap = nil
		start(n, today)
	}
	l.Finish()
	l.Check(c)
	want.checkCluster(t, c)
	if hasNewLevel {
		r.checkFinalUpgrade(t, c.Nodes[0])
	}
}

// waitForRestartOfAnother waits as docs/upgrading.md does between two nodes.
func waitForRestartOfAnother(t *testing.T, n *harness.Node) {
	t.Helper()
	client := n.Client()
	defer client.CloseIdle()
	harness.Eventually(t, settleTimeout, "the cluster tolerates a restart", func() error {
		if a, err := client.Get("/healthz?cluster&verbose", nil); err != nil || a.Status != http.StatusOK {
			return fmt.Errorf("got %s, %v", a, err)
		}
		return nil
	})
}

func checkReminder(t *testing.T, n *harness.Node) {
	t.Helper()
	const reminder = "cluster.max_feature_level holds feature level "
	for _, command := range [][]string{{"cluster", "status"}, {"doctor"}} {
		harness.Eventually(t, settleTimeout, "the reminder of "+command[0], func() error {
			out, _ := output("", harness.Binary(t), append(command, "--url", n.URL())...) // Doctor fails for a warning.
			if !strings.Contains(out, reminder) {
				return fmt.Errorf("got %s", out)
			}
			return nil
		})
	}
}

// checkFinalUpgrade checks that the release refuses the database of a node before it takes part in the cluster, and that a
// hold that comes too late does no harm.
func (r *release) checkFinalUpgrade(t *testing.T, n *harness.Node) {
	d := &dataset{t: t, prefix: "final", node: n, client: n.Client()}
	attempt := 0
	harness.Eventually(t, settleTimeout, "a close with a cause", func() error {
		attempt++
		name := fmt.Sprint(attempt)
		d.send(201, "PUT", name, asText+"Stream-Closed true Stream-Close-Reason lease_expired Stream-Close-Cause expiry", "")
		if got := (question{method: "HEAD", path: d.path(name)}).ask(t, d.client); got["Stream-Close-Cause"] != "expiry" {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
	want := observe(t, n, d)
	d.client.CloseIdle()
	n.Stop()
	n.Program, n.Wrap = r.program, r.holding(t)
	n.Start()
	if code := n.Exit(settleTimeout); code != 1 || !strings.Contains(n.Log(), "the database has feature level") ||
		strings.Contains(n.Log(), "goroutine") {
		t.Fatalf("the release ended with the exit code %d:\n%s", code, n.Log())
	}
	n.Program = ""
	n.Start()
	n.WaitReady()
	want.check(t, n)
	harness.Eventually(t, settleTimeout, "the warning", func() error {
		if out, _ := output("", harness.Binary(t), "cluster", "status", "--url", n.URL()); !strings.Contains(out, "the upgrade is already final") {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
}

// checkHeldData lets today's program create a single node with a held level. The release then opens its directory after a
// kill, its backups, and a directory that today's program has restored.
func (r *release) checkHeldData(t *testing.T) {
	tier, backups, today := harness.Dir(t), filepath.Join(t.TempDir(), "chain"), harness.Binary(t)
	newCluster := func() *harness.Cluster {
		c := harness.NewCluster(t, 1, r.serveArgs(t, tier)...)
		c.Nodes[0].Wrap = r.holding(t)
		return c
	}
	c := startWith(newCluster(), today)
	n := c.Nodes[0]
	aged := r.store(t, n, "aged")
	r.age(t, aged)
	harness.Output(t, "", harness.Binary(t), "backup", "create", "--url", n.URL(), backups)
	recent := r.store(t, n, "recent")
	want := observe(t, n, aged, recent).forRelease()
	harness.Output(t, "", harness.Binary(t), "backup", "create", "--url", n.URL(), backups)
	n.Kill()
	savedTier := t.TempDir()
	copyDir(t, tier, savedTier)
	want.check(t, startWith(c, r.program).Nodes[0])
	aged.resume(n)
	recent.resume(n)
	n.Kill()

	for _, restorer := range []string{r.program, today} {
		t.Log("from a restore by", restorer)
		copyDir(t, savedTier, tier)
		c := newCluster()
		n := c.Nodes[0]
		harness.Output(t, "", restorer, "backup", "restore", backups, "--data-dir", n.Dir, "--node-id", n.ID, "--peer-addr", n.PeerAddr)
		if restorer == today { // Its restore ends the leases, so the facts differ from those of the backup.
			want = observe(t, startWith(c, today).Nodes[0], aged, recent).forRelease()
			n.Stop()
		} else { // So does that of the release.
			want = want.afterRestore(aged).afterRestore(recent)
		}
		want.check(t, startWith(c, r.program).Nodes[0])
		n.Kill()
	}
}

// forRelease omits the fields that only today's program shows. The release has the mark of a will in its headers,
// and a subscription's state is a diagnosis, which is not stored.
func (o observation) forRelease() observation {
	for _, facts := range o {
		maps.DeleteFunc(facts, func(name, _ string) bool { return strings.HasSuffix(name, "].close_will") || name == ".state" })
	}
	return o
}
