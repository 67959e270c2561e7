package previous

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// stagePackages returns a copy of the release with both current packages. The files named times lead the public tests to
// the times of a package. With an older lock file, sdk/js/setup.sh would replace the installed packages of the checkout.
func (p pair) stagePackages(t *testing.T) string {
	installed := []string{"sdk/js/node_modules"}
	if p.withReleaseTier {
		installed = append(installed, "sdk/js/test/runtimes/node_modules")
	}
	dir := p.stage(t, installed...)
	p.replace(t, dir, "sdk/js/src", "sdk/js/package.json", "sdk/js/test/times.ts", "sdk/python/tests/times.py")
	for _, lock := range []string{"sdk/js/package-lock.json", "sdk/js/test/runtimes/package-lock.json"} {
		mustRun(t, dir, "cp", harness.Need(t, lock), lock)
	}
	// The tests take older packages from git.
	history := mustRun(t, harness.Root(t), "git", "rev-parse", "--path-format=absolute", "--git-common-dir")
	mustRun(t, dir, "git", "init", "--quiet")
	writeFile(t, filepath.Join(dir, ".git/objects/info/alternates"), filepath.Join(strings.TrimSpace(history), "objects")+"\n")
	return dir
}

// sharedFiles are the paths outside their folder in which the public tests of a package find helpers, data and samples.
var sharedFiles = []string{"README.md", "docs", "examples", "sdk/*.json", "sdk/*/README.md", "sdk/js/test"}

func changedJavaScript(t *testing.T, p pair) []string {
	return p.changesIn(t, "python", sharedFiles...).changedScripts("sdk/js/test/public", "*.test.ts", javaScriptTiers)
}

func changedPython(t *testing.T, p pair) []string {
	const folder = "sdk/python/tests/public"
	return p.changesIn(t, "tsx?|jsx?|sh|console", append(sharedFiles, folder)...).changedScripts(folder, "test_*.py", pythonTiers)
}

// javaScriptTests runs the release's public tests of the JavaScript package that have changed.
func javaScriptTests(t *testing.T, p pair) attempt {
	changed := changedJavaScript(t, p)
	if len(changed) == 0 {
		return nothing
	}
	dir, imports := filepath.Join(p.stagePackages(t), "sdk/js"), []string{}
	list := filepath.Join(dir, "test/public/files.ts")
	for line := range strings.Lines(readFile(t, list)) { // The order matters.
		if slices.ContainsFunc(changed, func(file string) bool { return strings.Contains(line, `"./`+filepath.Base(file)+`"`) }) {
			imports = append(imports, line)
		}
	}
	if len(imports) != len(changed) {
		t.Fatalf("of the files %q, files.ts of the release has only %q", changed, imports)
	}
	writeFile(t, list, strings.Join(imports, ""))
	return nodeTests(t, dir, "test/public/all.ts", p.hanging("javascript"))
}

// pythonTests runs the release's public tests of the Python package that have changed.
func pythonTests(t *testing.T, p pair) attempt {
	changed := changedPython(t, p)
	if len(changed) == 0 {
		return nothing
	}
	for i, file := range changed {
		changed[i] = strings.TrimPrefix(file, "sdk/python/")
	}
	return pytest(t, filepath.Join(p.stagePackages(t), "sdk/python"), changed, p.hanging("python"))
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

func TestOnlyAGroupInJavaScriptThatAlwaysFailsIsADifference(t *testing.T) {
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
		t.Fatalf("the tests of the release do not run with today's code: %v\n%s", err, endOf(string(output)))
	}
	return results
}

// pytest runs the tests in some files, with the package in the folder src.
func pytest(t *testing.T, dir string, files, skipped []string) attempt {
	python := harness.Need(t, "sdk/python/.venv/bin/python")
	return attemptOf(t, func(names []string) []result {
		report := filepath.Join(t.TempDir(), "report.xml")
		args := []string{"-m", "pytest", "-q", "--junit-xml=" + report, "-o", "junit_family=xunit1"}
		for _, name := range skipped {
			args = append(args, "--deselect="+name)
		}
		if len(names) == 0 {
			names = files
		}
		cmd := command(dir, python, append(args, names...)...)
		// Without bytecode, each process of the tests would compile the frameworks again.
		cmd.Env = append(cmd.Env, "PYTHONPATH="+filepath.Join(dir, "src"), "PYTHONDONTWRITEBYTECODE=")
		output, err := cmd.CombinedOutput()
		if err != nil && cmd.ProcessState.ExitCode() != 1 { // 1 means that tests have failed.
			t.Fatalf("the tests of the release do not run with today's code: %v\n%s", err, endOf(string(output)))
		}
		return readJUnit(t, report)
	})
}

// readJUnit returns the results in a report of pytest, with the names that its command line accepts.
func readJUnit(t *testing.T, path string) (results []result) {
	var report struct {
		Cases []struct {
			File     string   `xml:"file,attr"`
			Class    string   `xml:"classname,attr"` // the path with dots, and then the class, if any
			Name     string   `xml:"name,attr"`
			Failures []string `xml:"failure"`
			Errors   []string `xml:"error"`
			Skips    []string `xml:"skipped"`
		} `xml:"testsuite>testcase"`
	}
	if err := xml.Unmarshal([]byte(readFile(t, path)), &report); err != nil {
		t.Fatal(err)
	}
	for _, c := range report.Cases {
		class := strings.TrimPrefix(c.Class, strings.ReplaceAll(strings.TrimSuffix(c.File, ".py"), "/", "."))
		r := result{Name: c.File + strings.ReplaceAll(class, ".", "::") + "::" + c.Name, Outcome: "passed"}
		if problems := append(c.Failures, c.Errors...); len(problems) > 0 {
			r.Outcome, r.Text = "failed", strings.Join(problems, "\n")
		} else if len(c.Skips) > 0 {
			r.Outcome = "excluded"
		}
		results = append(results, r)
	}
	return results
}

func TestOnlyATestInPythonThatAlwaysFailsIsADifference(t *testing.T) {
	harness.Require(t)
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "test_a.py"), `import os, pytest
@pytest.fixture
def broken():
    yield
    assert False
def test_fixture(broken): pass
def test_hangs(): assert False
def test_once():
    if not os.path.exists("attempted"): assert os.mkdir("attempted")
class TestClass:
    @pytest.mark.parametrize("value", ["a.b c", ""])
    def test_value(self, value): assert not value
`)
	unlisted, _ := judge(pytest(t, dir, []string{"test_a.py"}, []string{"test_a.py::test_hangs"}), nil)
	want := []string{"test_a.py::TestClass::test_value[a.b c]: fails", "test_a.py::test_fixture: fails"}
	if got := keys(unlisted); !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}
