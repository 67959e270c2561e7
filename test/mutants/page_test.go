package mutants

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// A listed name follows a backtick.
	listedTest  = regexp.MustCompile("`(Test[A-Za-z0-9]+)")
	definedTest = regexp.MustCompile(`(?m)^func (Test[A-Za-z0-9]+)\(`)
)

// TestPagesListExistingTests checks the names on the page about tests.
func TestPagesListExistingTests(t *testing.T) {
	top := root(t)
	defined := map[string]bool{}
	err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "node_modules" || strings.HasPrefix(d.Name(), ".")) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		source, err := os.ReadFile(path)
		for _, m := range definedTest.FindAllSubmatch(source, -1) {
			defined[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	const name, testsMin = "docs/design/testing.md", 40
	page, err := os.ReadFile(filepath.Join(top, name))
	if err != nil {
		t.Fatal(err)
	}
	listed := listedTest.FindAllSubmatch(page, -1)
	if len(listed) < testsMin {
		t.Fatalf("found only %d tests in %s", len(listed), name)
	}
	for _, m := range listed {
		if test := string(m[1]); !defined[test] {
			t.Errorf("%s contains test %s, which does not exist", name, test)
		}
	}
}
