package promises

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/writers"
)

// TestPromisesToAnOpenCluster upgrades three nodes of the previous release that have no credential, under load. Without
// auth.allow_anonymous, the first node must refuse to start. With it, an upgrade and a rollback must lose no append.
func TestPromisesToAnOpenCluster(t *testing.T) {
	requireHistory(t)
	harness.Parallel(t, harness.Waiting)
	releases := readReleases(t)
	r, today := releases[len(releases)-1], harness.Binary(t)
	r.build(t)
	args := slices.Concat(patientRaft, []string{"--drain-spread=3s", "--ballast-bytes=0",
		"--join-token-file", harness.JoinTokenIn(t, t.TempDir())})
	open := slices.Concat(args, []string{"--allow-anonymous"})
	c := harness.NewCluster(t, 3, open...)
	for _, n := range c.Nodes {
		n.Wrap = r.holding(t)
	}
	startWith(c, r.program)
	l := writers.StartPlain(t, c.URLs())
	l.WaitAcks(appendsPerStep)

	first := c.Nodes[0]
	first.Args = slices.Concat(args, []string{"--allow-anonymous=false"})
	check := func() (string, error) {
		return output("", today, slices.Concat([]string{"config", "check"}, first.ServeArgs()[1:])...)
	}
	if out, err := check(); err == nil || !strings.Contains(out+err.Error(), "DS_AUTH__API_KEY") {
		t.Fatalf("config check without the setting: got %q and %v", out, err)
	}
	first.Stop()
	before := contentOf(t, first.Dir)
	first.Program = today
	first.Start()
	if code := first.Exit(failedStartTimeout); code != 1 || !strings.Contains(first.Log(), "--allow-anonymous") {
		t.Fatalf("got the exit code %d and the log %s", code, first.Log())
	}
	if !maps.Equal(contentOf(t, first.Dir), before) {
		t.Fatal("the node has changed its data")
	}
	l.WaitAcks(appendsPerStep)

	first.Args = open
	_, err := check()
	must(t, err)
	for _, program := range []string{today, r.program} {
		for _, n := range c.Nodes {
			if n.Running() {
				n.Stop()
			}
			n.Program = program
			n.Start()
			n.WaitReady()
			waitForRestartOfAnother(t, n)
			l.WaitAcks(appendsPerStep)
		}
	}
	l.Finish()
	l.Check(c)
}

// contentOf returns the files below a directory by path.
func contentOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		files[path] = string(content)
		return err
	}))
	return files
}
