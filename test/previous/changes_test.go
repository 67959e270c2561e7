package previous

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	blockForm = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	// pathForm matches the first word of a string, a path after a placeholder, and a shell script in a command.
	pathForm = regexp.MustCompile("[\"'`]([\\w.][\\w./-]*)|\\}/([\\w./-]+)|(\\w+/\\w+\\.sh)\\b")
	// moduleForm matches a module of Python in an import, and in the command line of a server or of Celery.
	moduleForm = regexp.MustCompile(`(?m)(?:^\s*|"|; )(?:from|import) (\w+)|(\w+):[a-z]\w*[" ]|-A[", ]+(\w+)`)
	// These make one string of the parts of a path.
	pythonPaths, goPaths = strings.NewReplacer(`" / "`, "/", `with_name("`, `"./`), strings.NewReplacer(`", "`, "/")
)

// neverHelpers are names of files that the tests of the release get from today's version, or that decide only when a test runs.
var neverHelpers = regexp.MustCompile(`/package(-lock)?\.json$|^sdk/js/test/(times|public/files)\.ts$|^test/harness/(flags|need|parallel|tiers)\.go$`)

// comparison compares the files of the release's tests with today's. A test that depends only on identical files need not
// run, because today's suites have it. A file that only today's version has changes nothing.
type comparison struct {
	pair
	t     *testing.T
	files []string // of the release, which can be tests or helpers
	// foreign matches the first line of the samples that these tests do not run.
	foreign *regexp.Regexp
	named   map[string][]string // the results of namedBy, by file
}

// changesIn compares the files at or below some paths. All other files are the product.
func (p pair) changesIn(t *testing.T, foreign string, paths ...string) *comparison {
	c := &comparison{pair: p, t: t, foreign: regexp.MustCompile("^ *```(" + foreign + "|.* signature)\\b"), named: map[string][]string{}}
	release := os.DirFS(p.previous.source)
	for _, pattern := range paths {
		tops, _ := fs.Glob(release, pattern)
		for _, top := range tops {
			if err := fs.WalkDir(release, top, func(name string, entry fs.DirEntry, err error) error {
				if err == nil && !entry.IsDir() && !neverHelpers.MatchString(name) {
					c.files = append(c.files, name)
				}
				return err
			}); err != nil {
				t.Fatal(err)
			}
		}
	}
	return c
}

func (c *comparison) read(file string) string {
	return readFile(c.t, filepath.Join(c.previous.source, file))
}

func (c *comparison) below(folder string) []string {
	return slices.DeleteFunc(slices.Clone(c.files), func(file string) bool { return !strings.HasPrefix(file, folder+"/") })
}

// differs reports whether a file of the release has changed or is gone. A page differs only if it has lost a sample.
// In CI, any other file differs only if it has lost a line.
func (c *comparison) differs(file string) bool {
	if path.Ext(file) == ".md" {
		today := blocksOf(c.current.source, file)
		return slices.ContainsFunc(blocksOf(c.previous.source, file), func(sample string) bool {
			return !c.foreign.MatchString(sample) && !slices.Contains(today, sample)
		})
	}
	today, err := os.ReadFile(filepath.Join(c.current.source, file))
	if err != nil {
		return true
	}
	before, after := withoutTierMarks(c.read(file)), withoutTierMarks(string(today))
	return before != after && (c.withReleaseTier || !keepsLines(before, after))
}

// keepsLines reports whether after has all lines of before, in their order. It ignores the comma that a new entry adds
// to the end of a list.
func keepsLines(before, after string) bool {
	missing := slices.Collect(strings.Lines(before))
	for line := range strings.Lines(after) {
		if len(missing) > 0 && strings.TrimRight(line, ",\n") == strings.TrimRight(missing[0], ",\n") {
			missing = missing[1:]
		}
	}
	return len(missing) == 0
}

// blocksOf returns the code blocks of a page, or nothing if the page is missing.
func blocksOf(source, page string) []string {
	text, _ := os.ReadFile(filepath.Join(source, page))
	return blockForm.FindAllString(string(text), -1)
}

// namedIn returns the files that some code in a folder imports or names. In doubt, it returns too many.
func (c *comparison) namedIn(folder, code string) (files []string) {
	words := map[string]bool{}
	for _, m := range pathForm.FindAllStringSubmatch(pythonPaths.Replace(code)+goPaths.Replace(code), -1) {
		words[m[1]+m[2]+m[3]] = true
	}
	for word := range words {
		near, name := path.Join(folder, word), strings.TrimLeft(word, "./")
		switch {
		case slices.Contains(c.files, near):
			files = append(files, near)
		case slices.Contains(c.files, name):
			files = append(files, name)
		case path.Ext(word) != "" && word == name: // The code adds another folder to this name.
			for _, file := range c.files {
				if strings.HasSuffix(file, "/"+name) && (strings.Contains(name, "/") || !strings.HasPrefix(file, folder+"/")) {
					files = append(files, file)
				}
			}
		case strings.Contains(word, "/"):
			for _, data := range []string{near, path.Clean(name)} {
				if strings.Contains(data, "/") && !strings.HasPrefix(folder+"/", data+"/") { // A folder around the code is no data.
					files = append(files, slices.DeleteFunc(c.below(data), func(file string) bool { return path.Ext(file) == ".go" })...)
				}
			}
		}
	}
	return files
}

// namedBy returns the files that a script uses directly.
func (c *comparison) namedBy(file string) []string {
	if files, known := c.named[file]; known || !slices.Contains([]string{".ts", ".js", ".mjs", ".py"}, path.Ext(file)) {
		return files
	}
	code := c.read(file)
	files := c.namedIn(path.Dir(file), code)
	if path.Ext(file) == ".py" {
		modules := []string{"conftest"}
		for _, m := range moduleForm.FindAllStringSubmatch(code, -1) {
			modules = append(modules, m[1]+m[2]+m[3])
		}
		for _, other := range c.files {
			module, folder := strings.TrimSuffix(path.Base(other), ".py"), path.Dir(other)+"/"
			isVisible := strings.HasPrefix(file, folder) || module != "conftest" && strings.HasPrefix(folder, path.Dir(file)+"/")
			if path.Ext(other) == ".py" && isVisible && slices.Contains(modules, module) {
				files = append(files, other)
			}
		}
	}
	c.named[file] = files
	return files
}

// withHelpers returns some files and all that they use.
func (c *comparison) withHelpers(files ...string) []string {
	reached := map[string]bool{}
	for open := slices.Clone(files); len(open) > 0; open = open[1:] {
		if !reached[open[0]] {
			reached[open[0]] = true
			open = append(open, c.namedBy(open[0])...)
		}
	}
	return slices.Sorted(maps.Keys(reached))
}

// changedScripts returns the files with tests in a folder that must run. A file of the folder that no test names is a helper
// of all, such as the script that starts them.
func (c *comparison) changedScripts(folder, pattern, tierList string) (changed []string) {
	tests := slices.DeleteFunc(c.below(folder), func(file string) bool {
		isTest, _ := path.Match(pattern, path.Base(file))
		return !isTest
	})
	used := c.withHelpers(tests...)
	shared := slices.DeleteFunc(c.below(folder), func(file string) bool { return slices.Contains(used, file) })
	for _, test := range tests {
		if c.isScriptInTier(test, tierList) && c.mustRun(test, c.comparedFor(test, shared)) {
			changed = append(changed, test)
		}
	}
	report(c.t, "files", len(changed), len(tests))
	return changed
}

// mustRun reports whether one of the files of a test differs.
func (c *comparison) mustRun(test string, files []string) bool {
	i := slices.IndexFunc(files, c.differs)
	if i >= 0 {
		c.t.Logf("%s runs, because %s differs", test, files[i])
	}
	return i >= 0
}

// report prints the size of a selection, also without -v.
func report(t *testing.T, unit string, changed, all int) {
	if all == 0 {
		t.Fatalf("the release has no %s with tests; adapt the suite to its layout", unit)
	}
	if strings.HasPrefix(t.Name(), "TestPrevious") { // The tests of the selection stay silent.
		fmt.Printf("%s: %d %s run, and %d are unchanged or left to the release tier\n", t.Name(), changed, unit, all-changed)
	}
}
