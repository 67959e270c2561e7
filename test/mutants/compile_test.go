package mutants

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/tiers"
)

// mutantsMin is the minimum number of mutants.
const mutantsMin = 60

// TestMutantsCompile checks that each mutant matches the code and compiles.
func TestMutantsCompile(t *testing.T) {
	tiers.Require(t, tiers.Release)
	top, seen := root(t), map[string]bool{}
	check := newTypeChecker(t, top)
	for _, m := range allMutants() {
		t.Run(m.name, func(t *testing.T) {
			if seen[m.name] || m.breaks == "" || len(m.edits) == 0 || len(m.caught) == 0 {
				t.Fatal("the mutant needs a unique name, an effect, an edit and a test that detects it")
			}
			seen[m.name] = true
			changed, err := m.sources(top)
			if err != nil {
				t.Fatal(err)
			}
			dirs := map[string]bool{}
			for file := range changed {
				dirs[path.Dir(file)] = true
			}
			for dir := range dirs {
				if err := check.check(dir, changed); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
	if len(seen) < mutantsMin {
		t.Fatalf("got %d mutants, want at least %d", len(seen), mutantsMin)
	}
}

// TestCatchersExist checks that the tests of each mutant exist.
func TestCatchersExist(t *testing.T) {
	top := root(t)
	for _, m := range allMutants() {
		for _, c := range m.caught {
			name, _, _ := strings.Cut(strings.Trim(c.run, "^$"), "/")
			files, err := filepath.Glob(filepath.Join(top, c.pkg, "*_test.go"))
			if err != nil {
				t.Fatal(err)
			}
			found := false
			for _, file := range files {
				b, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				found = found || bytes.Contains(b, []byte("func "+name+"("))
			}
			if !found {
				t.Errorf("%s: test %s does not exist in %s", m.name, name, c.pkg)
			}
		}
	}
}

// typeChecker checks the types in a package. It is faster than a build, because it uses the
// compiled packages of other tests for the imports.
type typeChecker struct {
	top     string
	fset    *token.FileSet
	imports types.Importer
}

func newTypeChecker(t *testing.T, top string) *typeChecker {
	t.Helper()
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}",
		"./stream", "./storage", "./storage/raftlog", "./internal/durable", "./fsm", "./cluster", "./httpapi", "./storage/tier",
		"./httpapi/fastpath", "./node", "./node/recovery")
	list.Dir, list.Stderr = top, os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		if name, file, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			exports[name] = file
		}
	}
	c := &typeChecker{top: top, fset: token.NewFileSet()}
	c.imports = importer.ForCompiler(c.fset, "gc", func(name string) (io.ReadCloser, error) {
		file, known := exports[name]
		if !known {
			return nil, fmt.Errorf("package %s is not in the output of go list", name)
		}
		return os.Open(file)
	})
	return c
}

// check checks the types in a package with the changed files.
func (c *typeChecker) check(dir string, changed map[string]string) error {
	names, err := filepath.Glob(filepath.Join(c.top, dir, "*.go"))
	if err != nil {
		return err
	}
	var files []*ast.File
	for _, name := range names {
		if here, err := build.Default.MatchFile(filepath.Dir(name), filepath.Base(name)); err != nil {
			return err
		} else if !here || strings.HasSuffix(name, "_test.go") {
			continue
		}
		var text any // nil means the content of the file
		if edited, ok := changed[path.Join(dir, filepath.Base(name))]; ok {
			text = edited
		}
		f, err := parser.ParseFile(c.fset, name, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, f)
	}
	_, err = (&types.Config{Importer: c.imports}).Check("mainstem/"+dir, c.fset, files, nil)
	return err
}
