package previous

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// fails is the change in the difference of a test.
const fails = "fails"

// hangs replaces fails in the line of a test in JavaScript or Python that would wait for minutes. Such a test does not run.
const hangs = "hangs"

func (p pair) hanging(suite string) (names []string) {
	for _, line := range linesOf(p.notes, suite) {
		if name, ok := strings.CutSuffix(line, ": "+hangs); ok {
			names = append(names, name)
		}
	}
	return names
}

// result is the end of a test of the release. Its outcome is passed, failed, or excluded if the test was skipped.
type result struct{ Name, Outcome, Text string }

// nothing is the attempt of a suite in which no test must run.
func nothing([]string) map[string]string { return nil }

// attemptOf returns the attempt for a function that runs the tests with some names, or all if there are none.
func attemptOf(t *testing.T, run func(names []string) []result) attempt {
	isFirst := true
	return func(doubted []string) map[string]string {
		if !isFirst && len(doubted) == 0 {
			return nil
		}
		var names []string
		for _, difference := range doubted {
			names = append(names, strings.TrimSuffix(difference, ": "+fails))
		}
		failures, ran, results := map[string]string{}, map[string]bool{}, run(names)
		for _, r := range results {
			if r.Outcome == "excluded" {
				continue
			}
			ran[r.Name] = true
			if r.Outcome != "passed" {
				failures[r.Name+": "+fails] = r.Text
			}
		}
		t.Logf("%d of %d tests ran, and these failed: %q", len(ran), len(results), keys(failures))
		if isFirst && len(results) == 0 {
			t.Fatal("the selected files of the release have given no result")
		}
		for _, name := range names {
			if !ran[name] {
				failures[name+": "+fails] = "The test did not run again; see its first result."
			}
		}
		isFirst = false
		return failures
	}
}

// together returns the attempt for several others. Each gets only the doubted differences that it has found.
func together(parts ...attempt) attempt {
	found := make([]map[string]string, len(parts))
	return func(doubted []string) map[string]string {
		all := map[string]string{}
		for i, part := range parts {
			found[i] = part(slices.DeleteFunc(keys(found[i]), func(own string) bool { return !slices.Contains(doubted, own) }))
			maps.Copy(all, found[i])
		}
		return all
	}
}

// stage returns a copy of the release's source code with the current program and Python package, and with the installed
// packages of the checkout in some directories. Its tests share the slots of harness.Parallel with the checkout.
func (p pair) stage(t *testing.T, installed ...string) string {
	dir, slots := harness.Dir(t), filepath.Join(harness.Root(t), "bin", ".slots")
	mustRun(t, p.previous.source, "sh", "-c", `tar -c --exclude=./bin . | tar -xC "$0" && mkdir -p "$0/bin" "$1"`, dir, slots)
	mustRun(t, dir, "ln", "-s", p.current.program, "bin/mainstem")
	mustRun(t, dir, "ln", "-s", slots, "bin/.slots")
	for _, path := range installed {
		mustRun(t, dir, "ln", "-s", harness.Need(t, path), path)
		// With another lock file, a script of the release would run npm ci, which empties the linked folder of the checkout.
		lock := strings.TrimSuffix(path, "node_modules") + "package-lock.json"
		if _, err := os.Stat(filepath.Join(p.current.source, lock)); err == nil {
			p.replace(t, dir, lock)
		}
	}
	p.replace(t, dir, "sdk/python/src")
	return dir
}

// replace gives a copy of the release the current version of some files and folders.
func (p pair) replace(t *testing.T, staged string, paths ...string) {
	for _, path := range paths {
		mustRun(t, staged, "rm", "-rf", path)
		mustRun(t, staged, "cp", "-R", filepath.Join(p.current.source, path), path)
	}
}

func command(dir, program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	return cmd
}

// mustRun returns the standard output of a program.
func mustRun(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	var errs strings.Builder
	cmd := command(dir, program, args...)
	cmd.Stderr = &errs
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("%.300s: %v\n%s%s", cmd, err, output, &errs)
	}
	return string(output)
}

// endOf returns the part of a long output that a failure shows.
func endOf(output string) string { return output[max(0, len(output)-4000):] }

func TestAStagedReleaseInstallsNoJavaScriptInTheCheckout(t *testing.T) {
	harness.Require(t)
	previous := t.TempDir()
	mustRun(t, previous, "sh", "-ec", `mkdir -p sdk/js sdk/python; cp "$0/sdk/js/setup.sh" sdk/js; echo {} >sdk/js/package-lock.json`,
		harness.Root(t))
	dir := pair{previous: version{source: previous}, current: version{source: harness.Root(t), program: "unused"}}.stage(t, "sdk/js/node_modules")
	// This npm fails.
	mustRun(t, dir, "sh", "-ec", `printf '#!/bin/sh\nexit 1\n' >bin/npm; chmod +x bin/npm; PATH=$PWD/bin:$PATH sdk/js/setup.sh`)
}
