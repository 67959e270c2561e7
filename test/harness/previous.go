package harness

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// BuildPreviousRelease is BuildRelease for the latest release.
func BuildPreviousRelease(t testing.TB) (source, program string) {
	t.Helper()
	commits := Releases(t)
	return BuildRelease(t, commits[len(commits)-1])
}

// BuildJavaScript builds the npm package of a source tree in dir, with today's frameworks. It returns the path of Node.js.
func BuildJavaScript(t testing.TB, source, dir string) (node string) {
	t.Helper()
	if err := os.Symlink(Need(t, "sdk/js/node_modules"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	node = strings.TrimSpace(Output(t, Root(t), "sdk/js/setup.sh", "node"))
	Output(t, filepath.Join(source, "sdk/js"), "cp", "-R", "src", "package.json", "tsconfig.json", "tsconfig.build.json", dir)
	// Without declarations, tsc need not read the types of the frameworks.
	Output(t, dir, node, "node_modules/.bin/tsc", "--project", "tsconfig.build.json", "--declaration", "false", "--noResolve")
	return node
}

// UpgradeStep is the change that a documented program of the previous release needs today.
type UpgradeStep struct {
	Edit
	Changelog  string // a text in the changelog's description of the step
	ForLibrary bool   // The program needs the step only with today's libraries.
}

// UpgradeSteps is a list of steps.
type UpgradeSteps []UpgradeStep

// Follow returns the content of the step's file after the step.
func (s UpgradeStep) Follow(t testing.TB, content string) string {
	t.Helper()
	if n := strings.Count(content, s.Before); n != 1 {
		t.Fatalf("%q occurs %d times in %s, want once; update the step", s.Before, n, s.File)
	}
	return strings.Replace(content, s.Before, s.After, 1)
}

// WithoutLibraries returns the steps that today's server and commands need.
func (steps UpgradeSteps) WithoutLibraries() UpgradeSteps {
	return slices.DeleteFunc(slices.Clone(steps), func(s UpgradeStep) bool { return s.ForLibrary })
}

// CheckChangelog fails the test for each step that the newest section of the changelog does not describe.
func (steps UpgradeSteps) CheckChangelog(t testing.TB) {
	t.Helper()
	changelog, err := os.ReadFile(filepath.Join(Root(t), "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, sections, _ := strings.Cut(string(changelog), "\n## ")
	newest, _, _ := strings.Cut(sections, "\n## ")
	newest = strings.Join(strings.Fields(newest), " ")
	for _, s := range steps {
		if s.Changelog == "" || !strings.Contains(newest, s.Changelog) {
			t.Errorf("%s needs an upgrade step, but the newest section of CHANGELOG.md lacks %q", s.File, s.Changelog)
		}
	}
}
