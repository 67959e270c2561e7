package previous

import (
	"maps"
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

// ownFileTests use the program only to check the pages or the scripts of their own version.
var ownFileTests = []string{
	"TestNamesInTheDocumentationExist", "TestReadmeTourInTheDocumentation", "TestReadmeTourInTheDocumentationWithZsh",
}

var (
	blockForm    = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	runnableForm = regexp.MustCompile("(?m)^ *```console( background| eventually)?$")
)

// endToEndFolders are those of make test-e2e. A test can move between them.
var endToEndFolders = []string{"test", "test/clients", "test/fsyncs", "test/manual", "test/promises", "test/subscriptions"}

// programTests runs the release's end-to-end tests with the current program.
func programTests(t *testing.T, p pair) attempt {
	var attempts []attempt
	for _, folder := range endToEndFolders {
		c := p.compare(t, folder, endToEndFolders...)
		if tests := programTestsOf(t, p, c); len(tests) > 0 {
			attempts = append(attempts, programAttempt(t, p, c, tests))
		}
	}
	if len(attempts) == 0 {
		t.Fatal("the release has no end-to-end tests")
	}
	return func(doubted []string) map[string]string {
		found := map[string]string{}
		for _, attempt := range attempts {
			maps.Copy(found, attempt(doubted))
		}
		return found
	}
}

// programTestsOf returns the tests of a folder that start the program under test, and build no other version.
func programTestsOf(t *testing.T, p pair, c *comparison) (tests []string) {
	for _, test := range c.tests() {
		switch {
		case test == manualTest:
			for _, page := range runnablePages(t, p.previous.source) {
				tests = append(tests, test+"/"+page)
			}
		case c.reaches(test, "Binary") && !c.reaches(test, "BuildProgram") && !slices.Contains(ownFileTests, test):
			tests = append(tests, test)
		}
	}
	return tests
}

// programAttempt returns the attempt for some tests of one folder. It ignores the differences of other tests.
func programAttempt(t *testing.T, p pair, c *comparison, tests []string) attempt {
	isIdentical := func(name string) bool {
		if test, page, isPage := strings.Cut(name, "/"); isPage {
			return c.hasSameCode(test) && slices.Equal(blocksOf(p.previous.source, page), blocksOf(p.current.source, page))
		}
		return c.isIdentical(name)
	}
	run := goAttempt(t, tests, isIdentical, func() func() *exec.Cmd {
		return p.endToEnd(t, c.folder, "test/conformance/node_modules", "test/bench/rival/node_modules")
	})
	return func(doubted []string) map[string]string {
		return run(slices.DeleteFunc(slices.Clone(doubted), func(difference string) bool {
			name := strings.TrimSuffix(difference, ": "+fails)
			return !slices.ContainsFunc(tests, func(test string) bool { return strings.HasPrefix(name+"/", test+"/") })
		}))
	}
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

// blocksOf returns the code blocks of a page, or nothing if the page is missing.
func blocksOf(source, page string) []string {
	text, _ := os.ReadFile(filepath.Join(source, page))
	return blockForm.FindAllString(string(text), -1)
}

// exampleTests runs the release's tests of its small examples. Those of the applications need a build and a browser, so
// it checks only their types. The examples get the JavaScript package of the checkout.
func exampleTests(t *testing.T, p pair) attempt {
	harness.Need(t, "haproxy")
	c := p.compare(t, "test/apps")
	projects := projectsOf(t, p.previous.source)
	tests := slices.DeleteFunc(c.tests(), func(test string) bool { return c.fileOf(test) != "examples_test.go" })
	// The small examples import nothing from the applications.
	scripts := slices.DeleteFunc(slices.Concat(c.glob("examples/*"), c.glob("test/apps/*")), func(name string) bool {
		return slices.Contains(projects, name) || path.Ext(name) == ".go" || path.Ext(name) == ".md"
	})
	hasSameScripts := c.hasSameFiles(scripts...)
	isIdentical := func(test string) bool { return hasSameScripts && c.hasSameCode(test) }
	small := goAttempt(t, tests, isIdentical, func() func() *exec.Cmd { return p.endToEnd(t, "test/apps", "test/apps/node_modules") })
	applications := checkTypes(t, p, c, projects)
	return func(doubted []string) map[string]string {
		isProject := func(difference string) bool { return strings.HasPrefix(difference, "examples/") }
		found := map[string]string{}
		maps.Copy(found, small(slices.DeleteFunc(slices.Clone(doubted), isProject)))
		maps.Copy(found, applications(slices.DeleteFunc(doubted, func(d string) bool { return !isProject(d) })))
		return found
	}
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
func checkTypes(t *testing.T, p pair, c *comparison, projects []string) attempt {
	return attemptOf(t, func([]string) (results []result) {
		for _, project := range projects {
			r := result{Name: project, Outcome: "identical"}
			if *runAll || !c.hasSameFiles(project) {
				r.Outcome = "passed"
				var installed []string // A project without a manifest uses the packages of the folder examples.
				if len(c.glob(path.Join(project, "package.json"))) > 0 {
					installed = append(installed, path.Join(project, "node_modules"))
				}
				dir := p.stageExamples(t, installed...)
				tsc := command(dir, harness.Need(t, "sdk/js/node_modules/.bin/tsc"), "--project", project)
				if output, err := tsc.CombinedOutput(); err != nil {
					r.Outcome, r.Text = "failed", string(output)
				}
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

// endToEnd compiles the end-to-end tests in a folder of the release, and returns the command that runs them with the
// current program.
func (p pair) endToEnd(t *testing.T, folder string, installed ...string) func() *exec.Cmd {
	dir, program := p.stageExamples(t, installed...), compileTests(t, p.previous.source, "./"+folder)
	return func() *exec.Cmd {
		cmd := command(filepath.Join(dir, folder), program, "-e2e", "-program", p.current.program)
		cmd.Env = append(cmd.Env, "PYTHONPATH="+filepath.Join(dir, "sdk/python/src"))
		return cmd
	}
}

func TestTheFoldersAreThoseOfTheMakefile(t *testing.T) {
	want := "\nE2E := " + strings.Join(endToEndFolders, " ") + "\n"
	if !strings.Contains(readFile(t, filepath.Join(harness.Root(t), "Makefile")), want) {
		t.Errorf("the Makefile lacks this line:%s", want)
	}
}
