package source

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// runTier runs a copy of test/run.sh, in which one suite fails. It returns the suites that have run.
func runTier(t *testing.T, tier, failing string) (suites []string, err error) {
	t.Helper()
	dir := t.TempDir()
	for name, script := range map[string]string{
		"run.sh":               harness.Output(t, "..", "cat", "run.sh"),
		"suite.sh":             "#!/bin/sh\necho \"<$1>\"\n[ \"$1\" != '" + failing + "' ]\n",
		"setup.sh":             "#!/bin/sh\n",
		"conformance/setup.sh": "#!/bin/sh\n",
	} {
		path := filepath.Join(dir, "test", name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		// A process that another test starts could inherit a file that this one has open for writing, and keep it busy.
		harness.Output(t, dir, "sh", "-c", `printf %s "$1" >"$2" && chmod +x "$2"`, "sh", script, path)
	}
	cmd := exec.Command(filepath.Join(dir, "test", "run.sh"))
	cmd.Env = append(os.Environ(), "TIER="+tier, "SUITE=")
	out, err := cmd.Output()
	for _, match := range regexp.MustCompile(`<(.*)>`).FindAllStringSubmatch(string(out), -1) {
		suites = append(suites, match[1])
	}
	slices.Sort(suites)
	return slices.Compact(suites), err
}

func TestATierRunsTheSuitesBelowItAndFailsWithAnyOfThem(t *testing.T) {
	var below []string
	for _, tier := range []string{"quick", "ci", "release"} {
		suites, err := runTier(t, tier, "")
		if err != nil {
			t.Fatalf("%s: %v", tier, err)
		}
		if tier == "release" {
			below = append(below, strings.Fields(harness.Output(t, "..", "./suite.sh"))...)
		}
		for _, suite := range below {
			if !slices.Contains(suites, suite) {
				t.Errorf("the tier %s omits the suite %s; add it to test/run.sh", tier, suite)
			}
		}
		if after, err := runTier(t, tier, "conformance"); err == nil || !slices.Equal(after, suites) {
			t.Errorf("%s with a failing suite: error %v after %v, want an error after %v", tier, err, after, suites)
		}
		below = suites
	}
}
