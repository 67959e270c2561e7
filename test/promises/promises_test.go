package promises

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestPromises builds the releases in releases/commits.txt, and checks the promises of docs/design/releasing.md with
// today's program. Most of its subtests wait for elections and timers, so they run at the same time.
// CI builds only the previous release. The earlier ones and the two longest scenarios are in the release tier.
//
//	data_test.go      what any release has stored opens, and a cluster of the previous one upgrades under load
//	back_test.go      the previous release opens what today's program has stored with a held level
//	queue_test.go     a large subscription keeps its pending streams through all of this
//	kinds_test.go     the kinds of data that a release stores; with backlog_test.go, group_test.go, policy_test.go and timers_test.go
//
// The other tests build no release:
//
//	fixtures_test.go  the recorded data directories, backups and exports of all releases open
//	record_test.go    records the fixture of a new release
//
// Package test/applications runs the programs of the previous release.
func TestPromises(t *testing.T) {
	requireHistory(t)
	t.Parallel()
	for _, r := range readReleases(t) {
		runBuilt := func(name string, test func(*testing.T)) {
			t.Run(r.commit+"/"+name, func(t *testing.T) {
				if !r.isPrevious() || name == "cluster" || name == "queue" {
					tiers.Require(t, tiers.Release)
				}
				harness.Parallel(t, harness.Waiting)
				r.build(t)
				test(t)
			})
		}
		if r.isPrevious() {
			runBuilt("rolling", r.checkRollingUpgrade)
			runBuilt("back", r.checkRollback)
			runBuilt("held", r.checkHeldData)
		}
		if r.since(t, "224a57c2") { // the last release without queues
			runBuilt("queue", r.checkQueue)
		}
		for _, l := range r.layouts(t) {
			runBuilt(l.name, func(t *testing.T) { r.checkStoredData(t, l) })
		}
	}
}

func requireHistory(t *testing.T) {
	t.Helper()
	harness.Require(t)
	harness.NeedHistory(t)
}

// release is a released commit with its source code and its program.
type release struct {
	commit  string
	commits []string // all releases, oldest first
	source  string
	program string
}

func readReleases(t *testing.T) (releases []*release) {
	commits := harness.Releases(t)
	for _, commit := range commits {
		releases = append(releases, &release{commit: commit, commits: commits})
	}
	return releases
}

// building keeps two tests from building the same release.
var building sync.Mutex

// build sets the source code and the program.
func (r *release) build(t *testing.T) {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	if r.program == "" {
		r.source, r.program = harness.BuildRelease(t, r.commit)
	}
}

// isPrevious reports whether r is the latest release.
func (r *release) isPrevious() bool { return r.commit == r.commits[len(r.commits)-1] }

// since reports whether r is the release first or a later one.
func (r *release) since(t *testing.T, first string) bool {
	t.Helper()
	if !slices.Contains(r.commits, first) {
		t.Fatalf("%s is not in releases/commits.txt", first)
	}
	return slices.Index(r.commits, r.commit) >= slices.Index(r.commits, first)
}

// output runs a program in a directory and returns its standard output. The error contains its standard
// error.
func output(dir, program string, args ...string) (string, error) {
	var errs strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, &errs
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %.300s: %w: %s", program, strings.Join(args, " "), err, errs.String())
	}
	return string(out), err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
