package previous

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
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

var goTestForm = regexp.MustCompile(`(?m)^func (Test\w+)`)

// result is the end of a test of the release. Its outcome is passed, failed, or excluded by a rule.
type result struct {
	Name, Outcome, Text string
	Package             string // only in a suite with several packages
	IsGroup             bool   // a describe of node:test
}

// attemptOf returns the attempt for a function that runs the tests with some names, or all if there are none.
func attemptOf(t *testing.T, run func(names []string) []result, packages ...string) attempt {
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
		if err := checkSelection(results, packages); isFirst && err != nil {
			t.Fatalf("the rule that selects the tests does not suit this release: %v", err)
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

// checkSelection returns an error unless most tests of each package have run.
func checkSelection(results []result, packages []string) error {
	if len(packages) == 0 {
		packages = []string{""}
	}
	for _, pkg := range packages {
		ran, excluded := 0, 0
		for _, r := range results {
			switch {
			case r.Package != pkg || r.IsGroup:
			case r.Outcome == "excluded":
				excluded++
			default:
				ran++
			}
		}
		if ran <= excluded {
			return fmt.Errorf("it must keep most tests of %s, but keeps %d and excludes %d", cmp.Or(pkg, "the suite"), ran, excluded)
		}
	}
	return nil
}

func TestEachPackageMustKeepMostOfItsTests(t *testing.T) {
	client := slices.Repeat([]result{{Package: "client", Outcome: "passed"}}, 10)
	kept, excluded := result{Package: "embed", Outcome: "failed"}, result{Package: "embed", Outcome: "excluded"}
	for name, c := range map[string]struct {
		embed   []result
		isValid bool
	}{
		"most": {[]result{kept, kept, excluded}, true}, "half": {[]result{kept, excluded}, false},
		"all excluded": {[]result{excluded}, false}, "no tests": {nil, false},
	} {
		if err := checkSelection(slices.Concat(client, c.embed), publicPackages); (err == nil) != c.isValid {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// stage returns a copy of the release's source code with the current program, and with the installed packages of the
// checkout in some directories.
func (p pair) stage(t *testing.T, installed ...string) string {
	dir := harness.Dir(t)
	mustRun(t, p.previous.source, "sh", "-c", `tar -c --exclude=./bin . | tar -xC "$0" && mkdir "$0/bin"`, dir)
	mustRun(t, dir, "ln", "-s", p.current.program, "bin/mainstem")
	for _, path := range installed {
		mustRun(t, dir, "ln", "-s", harness.Need(t, path), path)
	}
	mustRun(t, dir, "rm", "-r", "sdk/python/src")
	mustRun(t, dir, "cp", "-R", filepath.Join(p.current.source, "sdk/python/src"), "sdk/python/src")
	return dir
}

func javaScriptTests(t *testing.T, p pair) attempt {
	staged := p.stage(t, "sdk/js/node_modules", "sdk/js/test/runtimes/node_modules")
	sdk := filepath.Join(staged, "sdk/js")
	mustRun(t, sdk, "cp", "-R", filepath.Join(p.current.source, "sdk/js/src"), "today")
	mustRun(t, sdk, nodeJS(t), filepath.Join(harness.Root(t), "sdk/js/test/previous/select.ts"), ".")
	return nodeTests(t, sdk, "test/all.ts", p.hanging("javascript"))
}

func nodeJS(t *testing.T) string {
	return strings.TrimSpace(mustRun(t, filepath.Join(harness.Root(t), "sdk/js"), "./setup.sh", "node"))
}

// nodeTests runs a file of node:test.
func nodeTests(t *testing.T, dir, file string, skipped []string) attempt {
	node, reporter := nodeJS(t), filepath.Join(harness.Root(t), "sdk/js/test/previous/reporter.ts")
	patternOf := func(name string) string { return "^" + regexp.QuoteMeta(strings.ReplaceAll(name, " > ", " ")) + "$" }
	return attemptOf(t, func(names []string) []result {
		results := filepath.Join(t.TempDir(), "results")
		args := []string{"--test-force-exit", "--test-reporter-destination=" + results, "--test-reporter=" + reporter}
		for _, name := range skipped {
			args = append(args, "--test-skip-pattern="+patternOf(name))
		}
		for _, name := range names {
			// The tests of one group can wait for each other, so a test runs again with its whole group.
			if i := strings.LastIndex(name, " > "); i >= 0 {
				name = name[:i]
			}
			args = append(args, "--test-name-pattern="+patternOf(name))
		}
		return runTests(t, results, command(dir, node, append(args, file)...))
	})
}

func TestOnlyAGroupThatAlwaysFailsIsADifference(t *testing.T) {
	harness.Require(t)
	dir := t.TempDir()
	file := writeFile(t, filepath.Join(dir, "groups.mjs"), `
		import { mkdirSync } from "node:fs"
		import { after, describe, it } from "node:test"
		const isFirst = !!mkdirSync("attempted", { recursive: true })
		const hang = () => new Promise((resolve) => setTimeout(resolve, 1e6))
		describe("hangs once", { timeout: isFirst ? 1 : Infinity }, () => it("test", () => isFirst && hang()))
		describe("has a failing hook", () => { after(() => Promise.reject(new Error())); it("test", () => {}) })
		describe("has a failing test", () => it("test", () => Promise.reject(new Error())))`)
	unlisted, _ := judge(nodeTests(t, dir, file, nil), nil)
	if got, want := keys(unlisted), []string{"has a failing hook: fails", "has a failing test > test: fails"}; !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func pythonTests(t *testing.T, p pair) attempt {
	python, script := harness.Need(t, "sdk/python/.venv/bin/python"), harness.Need(t, "sdk/python/tests/previous.py")
	sdk := filepath.Join(p.stage(t, "sdk/js/node_modules"), "sdk/python")
	return attemptOf(t, func(names []string) []result {
		results := filepath.Join(t.TempDir(), "results")
		// The repetitions of a test with rules and with latency use no other names.
		args := []string{script, results, "-q", "-k", "not (rules or latency)"}
		for _, name := range p.hanging("python") {
			args = append(args, "--deselect="+name)
		}
		cmd := command(sdk, python, append(args, names...)...)
		cmd.Env = append(cmd.Env, "PYTHONPATH="+filepath.Join(sdk, "src"))
		return runTests(t, results, cmd)
	})
}

// exampleTests runs the release's tests of its small examples. Those of the applications need a build and a browser, so
// it checks only their types. The examples get the JavaScript package of the checkout.
func exampleTests(t *testing.T, p pair) attempt {
	harness.Need(t, "haproxy")
	projects, _ := filepath.Glob(filepath.Join(p.previous.source, "examples/*/tsconfig.json"))
	if len(projects) == 0 {
		t.Fatal("the release has no example with a tsconfig.json")
	}
	installed := []string{"examples/node_modules", "test/apps/node_modules", "sdk/python/.venv"}
	for i, path := range projects {
		projects[i] = filepath.Join("examples", filepath.Base(filepath.Dir(path)))
		installed = append(installed, filepath.Join(projects[i], "node_modules"))
	}
	dir, tsc := p.stage(t, installed...), harness.Need(t, "sdk/js/node_modules/.bin/tsc")
	// An example of the release can import a package that today's does not need, such as @ai-sdk/react.
	mustRun(t, dir, "ln", "-s", harness.Need(t, "sdk/js/node_modules"), "node_modules")
	var all []string
	for _, m := range goTestForm.FindAllStringSubmatch(readFile(t, filepath.Join(dir, "test/apps/examples_test.go")), -1) {
		all = append(all, m[1])
	}
	program := filepath.Join(dir, "bin", "apps.test")
	mustRun(t, dir, "go", "test", "-c", "-trimpath", "-vet=off", "-o", program, "./test/apps")
	return attemptOf(t, func(names []string) (results []result) {
		if len(names) == 0 {
			names = append(all, projects...)
		}
		var tests []string
		for _, name := range names {
			if !strings.Contains(name, "/") {
				tests = append(tests, name)
			} else if output, err := command(dir, tsc, "--project", name).CombinedOutput(); err != nil {
				results = append(results, result{Name: name, Outcome: "failed", Text: string(output)})
			} else {
				results = append(results, result{Name: name, Outcome: "passed"})
			}
		}
		cmd := command(dir, program, "-e2e")
		cmd.Env = append(cmd.Env, "PYTHONPATH="+filepath.Join(dir, "sdk/python/src"))
		return append(results, runGoTests(cmd, tests)...)
	})
}

// runTests runs a command that writes a line of JSON for each result to a file.
func runTests(t *testing.T, path string, cmd *exec.Cmd) (results []result) {
	output, err := cmd.CombinedOutput()
	lines, _ := os.ReadFile(path)
	isExplained := err == nil
	for line := range strings.Lines(string(lines)) {
		var r result
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		results = append(results, r)
		isExplained = isExplained || r.Outcome == "failed" && cmd.ProcessState.ExitCode() == 1
	}
	if !isExplained {
		t.Fatalf("the tests of the release do not run with today's code: %v\n%s", err, output[max(0, len(output)-4000):])
	}
	return results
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
