package previous

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// These files list the release tier of each package, with paths from their own folder.
const (
	javaScriptTiers = "sdk/js/test/all.ts"
	pythonTiers     = "sdk/python/tests/tiers.py"
)

var tierMarkForm = regexp.MustCompile(`(?m)^\t+(harness\.ReleaseTier\(t\)|if testing\.Short\(\) \{\n\t+t\.Skip\(.*\)\n\t+\})\n`)

// withoutTierMarks removes the statements that decide only in which tier a Go test runs.
func withoutTierMarks(code string) string { return tierMarkForm.ReplaceAllString(code, "") }

// slowSuites replay long loads, and belong to the release tier.
var slowSuites = []string{"container", "slow"}

// comparedFor returns the files whose change reruns the tests in a file. One edited helper can rerun a whole suite, so CI
// compares only what holds the expectations: the file itself, and the cases in JSON that it names.
func (c *comparison) comparedFor(file string, helpers []string) []string {
	if c.withReleaseTier {
		return c.withHelpers(append(slices.Clone(helpers), file)...)
	}
	cases := slices.DeleteFunc(slices.Clone(c.namedBy(file)), func(named string) bool { return path.Ext(named) != ".json" })
	return append(cases, file)
}

// tierFilter returns a function that reports whether a test of the release belongs to this run. The test has the tier of
// today's test with its name. If there is none, it runs in CI.
func (p goPackage) tierFilter() func(test string) bool {
	today := pair{previous: p.current}.changesIn(p.t, "python", p.folder+"/*.go").goPackage(p.folder)
	return func(test string) bool {
		return p.withReleaseTier || !today.reachedBy(test)[symbol{goHelpers["harness"], "ReleaseTier"}]
	}
}

// isScriptInTier is the same for a file of tests. It runs in CI unless today's list names the whole file.
func (p pair) isScriptInTier(file, list string) bool {
	listed, _ := os.ReadFile(filepath.Join(p.current.source, list))
	return p.withReleaseTier || !strings.Contains(string(listed), `"`+strings.TrimPrefix(file, path.Dir(list)+"/")+`"`)
}

// tierFlags passes the tier on to the end-to-end tests of a release. Up to 0.5.0, they have no tiers.
func (p pair) tierFlags() []string {
	if _, err := os.Stat(filepath.Join(p.previous.source, "test/harness/tiers.go")); err != nil || !p.withReleaseTier {
		return nil
	}
	return []string{"-release"}
}
