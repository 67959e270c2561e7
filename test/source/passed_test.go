package source

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// TestASuiteRunsOnlyIfItsInputsHaveNotPassed runs the scripts of CI in a small repository. Each step begins with the
// files and the passes of the previous one.
func TestASuiteRunsOnlyIfItsInputsHaveNotPassed(t *testing.T) {
	dir, home := t.TempDir(), t.TempDir()
	files := map[string]string{
		"Makefile":   "SHELL := bash\n.PHONY: one two plain\none two plain:\n\t@echo ran $@ $(FLAGS); eval \"$$DURING\"; ! grep -rq broken $@\n",
		suitesFile:   "@shared: shared\none: @shared\none: one/code one/a.md !*.md\ntwo: two @shared\n",
		"one/code":   "",
		"one/a.md":   "",
		"two/code":   "",
		"plain/code": "",
		"shared":     "",
	}
	for _, script := range []string{"each", "inputs", "passed", "targets"} {
		files["test/"+script+".sh"] = readSource(t, "test/"+script+".sh")
	}
	for name, text := range files {
		os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	// The languages only print their version.
	path := t.TempDir()
	for _, program := range []string{"go", "node", "python3"} {
		os.WriteFile(filepath.Join(path, program), []byte("#!/bin/sh\necho $VERSION\n"), 0o755)
	}
	path += ":" + os.Getenv("PATH")
	const functions = `commit() { git add -A; git -c user.name=test -c user.email=test@localhost commit -qm change; }; export -f commit
		run() { test/each.sh --together one two plain; }; `
	for _, step := range []struct{ name, script, ran, failed string }{
		{"without Git", "run >/dev/null; run", "one two", ""},
		{"new machine", "git init -q; commit; run", "one two", ""},
		{"nothing has changed", "run", "", ""},
		{"another clone", "git clone -q . ~/clone; cd ~/clone; run", "", ""},
		{"flag", "RERUN=1 run", "one two", ""},
		{"other languages", "VERSION=2 run", "one two", ""},
		{"pass without CI", "CI=true run", "one two", ""},
		{"excluded file", "echo 1 >one/a.md; commit; CI=true run", "", ""},
		{"own input", "echo 1 >one/code; commit; CI=true run", "one", ""},
		{"pass with CI", "run", "", ""},
		{"set", "echo 1 >shared; commit; run", "one two", ""},
		{"uncommitted input", "echo 2 >two/code; run >/dev/null; run", "two", ""},
		{"pass beside an uncommitted file", "commit; touch new; run >/dev/null; rm new; run", "two", ""},
		{"new file", "touch two/new; run; rm two/new", "two", ""},
		{"deleted file", "rm two/code; run; git checkout -q .", "two", ""},
		{"commit during the run", "echo 3 >two/code; commit; DURING='echo 4 >two/code; commit' test/each.sh two >/dev/null; " +
			"git reset -q --hard HEAD^; run", "two", ""},
		{"commit after the build", "echo 6 >two/code; commit; DURING='echo 7 >two/code; commit || true' test/each.sh plain two >/dev/null; " +
			"run", "two", ""},
		{"ignored errors", "echo broken >two/code; commit; MAKEFLAGS=i run >/dev/null; run", "two", "two"},
		{"selected tests", "echo 8 >two/code; commit; GOFLAGS=-short run >/dev/null; PYTEST_ADDOPTS=-kx run >/dev/null; run", "two", ""},
		{"pass of some tests", "echo 5 >two/code; commit; FLAGS=-short run >/dev/null; run", "two", ""},
		{"failure", "echo broken >two/code; commit; run >/dev/null || run", "two", "two"},
		{"earlier inputs", "git reset -q --hard HEAD^; run", "", ""},
		{"failure after a pass", "RERUN=1 DURING=exit\\ 1 run >/dev/null || run", "one two", ""},
	} {
		cmd := exec.Command("bash", "-ec", functions+step.script)
		cmd.Dir, cmd.Env = dir, []string{"HOME=" + home, "PATH=" + path}
		out, err := cmd.CombinedOutput()
		text := string(out)
		isRight := strings.Contains(text, "ran plain") && (err != nil) == (step.failed != "") &&
			(err == nil || strings.Contains(text, "have failed: "+step.failed+"\n"))
		for _, suite := range []string{"one", "two"} {
			runs := strings.Contains(step.ran, suite)
			isRight = isRight && strings.Contains(text, "ran "+suite) == runs && strings.Contains(text, suite+" is skipped") != runs
		}
		if !isRight {
			t.Fatalf("%s: got %v and this output, want a run of %q and a failure of %q:\n%s", step.name, err, step.ran, step.failed, out)
		}
	}
}

// A pass of some tests would otherwise count for the whole suite. The linters have no flags.
func TestInputsOfEachSuiteIncludeItsFlags(t *testing.T) {
	for _, suite := range suitesOfTheTable(t) {
		commands := harness.Output(t, harness.Root(t), "env", "MAKEFLAGS=", "GO=true",
			"make", "--dry-run", "-o", "build", "-o", "npm-packages", suite, "FLAGS=-some-tests")
		if !strings.HasPrefix(suite, "check-") && !strings.Contains(commands, "-some-tests") {
			t.Errorf("make --dry-run %s does not print FLAGS, so they are not in its key:\n%s", suite, commands)
		}
	}
}
