package test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// scenariosMax is the number of subtests of TestPromises that run at the same time. Most of them wait
// for elections and timers. The time that go test prints includes the wait for other subtests.
const scenariosMax = 4

// TestPromises checks for each commit in releases/commits.txt that today's program keeps the two
// promises of CONTRIBUTING.md.
//
//	promises_data_test.go    what a release has stored opens, and a cluster upgrades under load
//	promises_kinds_test.go   the kinds of data that a release stores
//	promises_names_test.go   the recorded names of a release exist
//	promises_record_test.go  records the names of a new release
//	promises_api_test.go     Go programs that use a release compile
func TestPromises(t *testing.T) {
	harness.Require(t)
	if _, err := os.Stat(filepath.Join(harness.Root(t), ".git")); err != nil {
		harness.Skip(t, "the source is not in a git repository")
	}
	commits, slots := readList(t, "commits.txt"), make(chan struct{}, scenariosMax)
	if len(commits) == 0 {
		t.Fatal("releases/commits.txt lists no commit")
	}
	for _, commit := range commits {
		t.Run(commit, func(t *testing.T) {
			r := buildRelease(t, commit, commits)
			t.Run("go", r.checkGoAPI)
			t.Parallel() // No node runs until all releases are built, so the compiler cannot delay a heartbeat.
			run := func(name string, test func(*testing.T)) {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					slots <- struct{}{}
					t.Cleanup(func() { <-slots })
					test(t)
				})
			}
			if r.since(t, "51a6fae") {
				run("rolling", r.checkRollingUpgrade)
			}
			run("names", r.checkNames)
			for _, s := range r.stopScenarios(t) {
				run(s.String(), func(t *testing.T) { r.checkDirectories(t, s) })
			}
			run("backups", r.checkBackups)
		})
	}
}

// release is a released commit with its source code and its program.
type release struct {
	commit  string
	commits []string // all releases, oldest first
	source  string
	program string
}

func buildRelease(t *testing.T, commit string, commits []string) *release {
	t.Helper()
	r := &release{commit: commit, commits: commits, source: t.TempDir()}
	r.program = harness.BuildCommit(t, commit, r.source, filepath.Join(t.TempDir(), "mainstem"))
	return r
}

// since reports whether r is the release first or a later one.
func (r *release) since(t *testing.T, first string) bool {
	t.Helper()
	if !slices.Contains(r.commits, first) {
		t.Fatalf("%s is not in releases/commits.txt", first)
	}
	return slices.Index(r.commits, r.commit) >= slices.Index(r.commits, first)
}

// checkNothingMissing fails the test for each missing name that is no exception, and for each exception
// that is not missing. It considers only the exceptions for which applies returns true.
func (r *release) checkNothingMissing(t *testing.T, missing []string, applies func(name string) bool) {
	t.Helper()
	var excepted []string
	for _, line := range readList(t, "exceptions.txt") {
		if name, ok := strings.CutPrefix(line, r.commit+" "); ok && applies(name) {
			excepted = append(excepted, name)
			if !slices.Contains(missing, name) {
				t.Errorf("releases/exceptions.txt does not need this line: %s", line)
			}
		}
	}
	for _, name := range missing {
		if !slices.Contains(excepted, name) {
			t.Errorf("broken promise: %s %s", r.commit, name)
		}
	}
}

// readList returns the lines of a file in the directory releases, without comments and empty lines.
func readList(t *testing.T, file string) (lines []string) {
	t.Helper()
	for line := range strings.Lines(readDoc(t, "test/releases/"+file)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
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

func mustOutput(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	out, err := output(dir, program, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
