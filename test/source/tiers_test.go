package source

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// runGroup runs test/run.sh with a stand-in for make that fails for one target. It returns the targets that were started.
func runGroup(t *testing.T, group, failing string) (targets []string, err error) {
	t.Helper()
	dir := t.TempDir()
	script := "#!/bin/sh\nshift $(($# - 2))\necho \"<$1>\"\n[ \"$1\" != '" + failing + "' ]\n"
	if err := os.WriteFile(filepath.Join(dir, "make"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("../run.sh", group)
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	out, err := cmd.Output()
	return matches(`<(.*)>`, string(out)), err
}

func matches(pattern, text string) (found []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func TestEachSuiteIsInATier(t *testing.T) {
	started := []string{"test-all", "test-ci", "test-tools"} // These are no suites.
	for _, group := range []string{"quick", "ci", "release"} {
		targets, err := runGroup(t, group, "")
		if err != nil {
			t.Fatalf("%s: %v", group, err)
		}
		started = append(started, targets...)
		if after, err := runGroup(t, group, targets[0]); err == nil || !slices.Equal(after, targets) {
			t.Errorf("%s with a failing %s: error %v after %v, want an error after %v", group, targets[0], err, after, targets)
		}
	}
	slices.Sort(started)
	suites := matches(`(?m)^((?:quick|test|check)-[a-z0-9-]+):`, harness.Output(t, harness.Root(t), "cat", "Makefile"))
	if started = slices.Compact(started); !slices.Equal(started, suites) {
		t.Errorf("test/run.sh starts %v, but the Makefile has %v", started, suites)
	}
}

// A release-tier test in any other package would never run.
func TestReleaseCheckRunsEachPackageWithReleaseTierTests(t *testing.T) {
	harness.NeedHistory(t)
	targets, err := runGroup(t, "release", "")
	if err != nil {
		t.Fatal(err)
	}
	dryRun := append([]string{"MAKEFLAGS=", "make", "--dry-run", "TIER=release"}, targets...)
	commands := strings.ReplaceAll(harness.Output(t, harness.Root(t), "env", dryRun...), "\\\n", "")
	files := harness.Output(t, harness.Root(t), "git", "-c", "safe.directory=*", "grep", "-l", `harness\..*ReleaseTier(`, "*.go")
	for file := range strings.FieldsSeq(files) {
		if !regexp.MustCompile(`(-C |\./)` + path.Dir(file) + ` .*-release\b`).MatchString(commands) {
			t.Errorf("make release-check does not run %s with -release; add its suite to test/run.sh", file)
		}
	}
}

// The Makefile selects tests by these calls, so a test whose helper makes the call would run in no tier.
func TestOnlyTestFunctionsChooseATier(t *testing.T) {
	harness.NeedHistory(t)
	for call, paths := range map[string][]string{`testing\.Short(`: {"*.go", ":!test"}, `harness\..*ReleaseTier(`: {"*.go"}} {
		found := harness.Output(t, harness.Root(t), "git",
			append([]string{"-c", "safe.directory=*", "grep", "--show-function", call}, paths...)...)
		for _, declaration := range matches(`(?m)^(\S+\.go=.*)`, found) {
			if !strings.Contains(declaration, "=func Test") {
				t.Errorf("%s matches %s; move the call into the Test function", declaration, call)
			}
		}
	}
}
