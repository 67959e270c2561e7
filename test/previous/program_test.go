package previous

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

// manualTest runs the commands in the manual, with a subtest for each page.
const manualTest = "TestExamplesInTheDocumentation"

// clientPackages has the official JavaScript client.
const clientPackages = "test/conformance/node_modules"

var runnableForm = regexp.MustCompile("(?m)^ *```console( background| eventually)?$")

// endToEndFolders have the end-to-end tests of the release. Those of test/promises build their own programs. In test/manual,
// all but manualTest check only the pages and scripts of their own version.
var endToEndFolders = []string{"test", "test/clients", "test/fsyncs", "test/subscriptions"}

// brokenTests lists, by release, the tests that fail with the release's own program too. Today's version of each must keep
// its assertions.
var brokenTests = map[string][]string{
	"f94f4d4c": {"TestMessageIDsLevelOffWithRetention"}, // A fast machine outruns the trim that it relies on.
}

// programTests runs the release's end-to-end tests that have changed. It takes those that start the program under test, and
// build no other version.
func programTests(t *testing.T, p pair) attempt {
	var attempts []attempt
	c, broken := p.goChanges(t), brokenTests[lastRelease(t)]
	for _, folder := range endToEndFolders {
		pkg := c.goPackage(folder)
		tests := slices.DeleteFunc(pkg.tests(), func(test string) bool {
			reached, helpers := pkg.reachedBy(test), goHelpers["harness"]
			return !reached[symbol{helpers, "Binary"}] || reached[symbol{helpers, "BuildProgram"}] || slices.Contains(broken, test)
		})
		attempts = append(attempts, p.endToEnd(t, folder, pkg.changedTests(tests), clientPackages, "test/bench/rival/node_modules"))
	}
	return together(attempts...)
}

// manualTests runs the commands of the release's pages whose blocks have changed. In the release tier, a new block counts
// too, because it can prepare what a later one needs.
func manualTests(t *testing.T, p pair) attempt {
	const folder = "test/manual"
	var changed []string
	pkg := p.changesIn(t, "python", folder, goHelpers["harness"]).goPackage(folder)
	pages, hasOtherCode := runnablePages(t, p.previous.source), pkg.hasChanged(manualTest)
	for _, page := range pages {
		hasOtherBlocks := !slices.Equal(blocksOf(p.previous.source, page), blocksOf(p.current.source, page))
		if pkg.differs(page) || p.withReleaseTier && (hasOtherCode || hasOtherBlocks) {
			changed = append(changed, manualTest+"/"+page)
		}
	}
	report(t, "pages", len(changed), len(pages))
	return p.endToEnd(t, folder, changed, clientPackages)
}

// runnablePages returns the pages for which manualTest has a subtest.
func runnablePages(t *testing.T, source string) (pages []string) {
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/guides/*.md", "docs/runbooks/*.md"} {
		files, _ := filepath.Glob(filepath.Join(source, pattern))
		for _, file := range files {
			if runnableForm.MatchString(readFile(t, file)) {
				pages = append(pages, strings.TrimPrefix(file, source+"/"))
			}
		}
	}
	return pages
}

// exampleTests runs the release's tests of its small examples. Those of the applications need a build and a browser, so
// it checks only their types. The examples get the JavaScript package of the checkout.
func exampleTests(t *testing.T, p pair) attempt {
	harness.Need(t, "haproxy")
	pkg := p.goChanges(t).goPackage("test/apps")
	tests := slices.DeleteFunc(pkg.tests(), func(test string) bool { return path.Base(pkg.fileOf(test)) != "examples_test.go" })
	return together(p.endToEnd(t, pkg.folder, pkg.changedTests(tests), "test/apps/node_modules"), checkTypes(t, pkg.comparison))
}

// projectsOf returns the folders of the applications in TypeScript.
func projectsOf(t *testing.T, source string) (projects []string) {
	files, _ := filepath.Glob(filepath.Join(source, "examples/*/tsconfig.json"))
	if len(files) == 0 {
		t.Fatal("the release has no example with a tsconfig.json")
	}
	for _, file := range files {
		projects = append(projects, path.Join("examples", filepath.Base(filepath.Dir(file))))
	}
	return projects
}

// checkTypes runs tsc for the applications that have changed. make check does so for today's.
func checkTypes(t *testing.T, c *comparison) attempt {
	projects := projectsOf(t, c.previous.source)
	changed := slices.DeleteFunc(slices.Clone(projects), func(project string) bool { return !c.mustRun(project, c.below(project)) })
	report(t, "applications", len(changed), len(projects))
	if len(changed) == 0 {
		return nothing
	}
	return attemptOf(t, func([]string) (results []result) {
		for _, project := range changed {
			r := result{Name: project, Outcome: "passed"}
			var installed []string // A project without a manifest uses the packages of the folder examples.
			if _, err := os.Stat(filepath.Join(c.previous.source, project, "package.json")); err == nil {
				installed = append(installed, path.Join(project, "node_modules"))
			}
			tsc := command(c.stageExamples(t, installed...), harness.Need(t, "sdk/js/node_modules/.bin/tsc"), "--project", project)
			if output, err := tsc.CombinedOutput(); err != nil {
				r.Outcome, r.Text = "failed", string(output)
			}
			results = append(results, r)
		}
		return results
	})
}

// stageExamples is stage with the packages that examples and pages of the manual import.
func (p pair) stageExamples(t *testing.T, installed ...string) string {
	dir := p.stage(t, append(installed, "examples/node_modules", "sdk/python/.venv")...)
	// An example of the release can import a package that today's does not need, such as @ai-sdk/react.
	mustRun(t, dir, "ln", "-s", harness.Need(t, "sdk/js/node_modules"), "node_modules")
	return dir
}

// endToEnd returns the attempt for some end-to-end tests in a folder of the release, with the current program.
func (p pair) endToEnd(t *testing.T, folder string, tests []string, installed ...string) attempt {
	return goAttempt(t, tests, func() func() *exec.Cmd {
		dir, program := p.stageExamples(t, installed...), compileTests(t, p.previous.source, "./"+folder)
		return func() *exec.Cmd {
			cmd := command(filepath.Join(dir, folder), program, "-e2e", "-program", p.current.program)
			cmd.Args = append(cmd.Args, p.tierFlags()...)
			cmd.Env = append(cmd.Env, "PYTHONPATH="+filepath.Join(dir, "sdk/python/src"))
			return cmd
		}
	})
}
