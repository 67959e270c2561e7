package monitor

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

var tools = flag.String("tools", "", "directory of the programs, which ../setup.sh path prints")

// toolsDir returns the directory of the programs. A test that needs them is in the release tier.
func toolsDir(t *testing.T) string {
	t.Helper()
	tiers.Require(t, tiers.Release)
	if *tools == "" {
		t.Skip("this test runs with the flag -tools; run make test SUITE=monitor")
	}
	return *tools
}

// tool returns the path of a program, or skips the test.
func tool(t *testing.T, name string) string {
	t.Helper()
	return harness.Need(t, filepath.Join(toolsDir(t), name))
}

// run runs a program and returns its output. It fails the test if the program fails.
func run(t *testing.T, input string, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", filepath.Base(program), strings.Join(args, " "), err, out)
	}
	return string(out)
}

// inRepository returns the absolute path of a file in this repository.
func inRepository(t *testing.T, path ...string) string {
	return filepath.Join(append([]string{harness.Root(t)}, path...)...)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	content, err := os.ReadFile(inRepository(t, path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
