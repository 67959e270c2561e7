package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// libraryForm matches a page whose programs use a client library.
var libraryForm = regexp.MustCompile(`from "@mainstem/sdk|\n\$ python |\.\./mainstem`)

// TestPreviousManual runs the samples of the previous release's manual with today's program and libraries.
func TestPreviousManual(t *testing.T) {
	source := previousSource(t)
	runPreviousPages(t, source, pagesIn(t, source), steps, libraries{source: harness.Root(t)})
}

// TestPreviousManualWithItsLibraries is the state of these programs after the upgrade of their nodes.
func TestPreviousManualWithItsLibraries(t *testing.T) {
	tiers.Require(t, tiers.Release)
	source := previousSource(t)
	pages := slices.DeleteFunc(pagesIn(t, source), func(page string) bool {
		return !libraryForm.MatchString(readPage(t, source, page))
	})
	runPreviousPages(t, source, pages, steps.WithoutLibraries(), libraries{source: source, modules: modulesOf(t, source)})
}

func TestEachStepIsInTheChangelog(t *testing.T) { steps.CheckChangelog(t) }

func previousSource(t *testing.T) string {
	harness.Require(t)
	harness.NeedHistory(t)
	t.Parallel()
	source, _ := harness.BuildPreviousRelease(t)
	return source
}

func runPreviousPages(t *testing.T, source string, pages []string, steps harness.UpgradeSteps, libs libraries) {
	for _, page := range pages {
		text := readPage(t, source, page)
		for _, step := range steps {
			if step.File == page {
				text = step.Follow(t, text)
			}
		}
		if isRunnable(parseExamples(t, page, text)) {
			t.Run(page, func(t *testing.T) {
				harness.Parallel(t, harness.Waiting)
				runPage(t, page, text, libs)
			})
		}
	}
}

func readPage(t *testing.T, source, page string) string {
	text, err := os.ReadFile(filepath.Join(source, page))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// modulesOf returns a node_modules with the npm package of a source tree, and the other packages of the examples.
func modulesOf(t *testing.T, source string) string {
	modules := filepath.Join(t.TempDir(), "node_modules")
	sdk := filepath.Join(modules, "@mainstem", "sdk")
	if err := os.MkdirAll(sdk, 0o755); err != nil {
		t.Fatal(err)
	}
	harness.BuildJavaScript(t, source, sdk)
	others, _ := filepath.Glob(filepath.Join(harness.Need(t, "examples/node_modules"), "*")) // The pattern is valid.
	for _, other := range others {
		if name := filepath.Base(other); name != "@mainstem" {
			if err := os.Symlink(other, filepath.Join(modules, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return modules
}
