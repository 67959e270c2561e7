package source

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestTheCodeHasValidTypesOnMacOS checks all packages and their tests with the files of macOS. It reads only the
// declarations of the dependencies. go vet would compile them first, which takes minutes.
func TestTheCodeHasValidTypesOnMacOS(t *testing.T) {
	tiers.Require(t, tiers.Release)
	t.Parallel()
	listed := json.NewDecoder(strings.NewReader(harness.Output(t, harness.Root(t), "env", "GOOS=darwin", "GOARCH=arm64",
		"CGO_ENABLED=0", "go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", "./...")))
	files, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
	parsed := map[string]*ast.File{} // A package occurs once more for each test that changes one of its dependencies.
	for listed.More() {
		var pkg struct {
			ImportPath, Dir string
			GoFiles         []string
			ImportMap       map[string]string
			Module          struct{ Main bool }
		}
		if err := listed.Decode(&pkg); err != nil {
			t.Fatal(err)
		}
		if pkg.ImportPath == "unsafe" || strings.HasSuffix(pkg.ImportPath, ".test") {
			continue
		}
		var syntax []*ast.File
		for _, name := range pkg.GoFiles {
			path := filepath.Join(pkg.Dir, name)
			if parsed[path] == nil {
				file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
				if err != nil {
					t.Fatal(err)
				}
				if !pkg.Module.Main {
					dropBodies(file)
				}
				parsed[path] = file
			}
			syntax = append(syntax, parsed[path])
		}
		config := types.Config{Importer: importMap{pkg.ImportMap, checked}, IgnoreFuncBodies: !pkg.Module.Main,
			Sizes: types.SizesFor("gc", "arm64")}
		path, _, _ := strings.Cut(pkg.ImportPath, " ")
		var err error
		if checked[pkg.ImportPath], err = config.Check(path, files, syntax, nil); err != nil {
			t.Fatal(err)
		}
	}
	if parsed[filepath.Join(harness.Root(t), "storage/raftlog/fdatasync_other.go")] == nil {
		t.Fatalf("the %d checked packages lack the files of macOS", len(checked))
	}
}

// dropBodies frees the memory of the statements of all functions.
func dropBodies(file *ast.File) {
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok && function.Body != nil {
			function.Body.List = nil
		}
	}
}

// importMap gives a package the dependencies that go list has chosen for it, and has listed before it.
type importMap struct {
	variants map[string]string
	checked  map[string]*types.Package
}

func (m importMap) Import(path string) (*types.Package, error) {
	if variant, ok := m.variants[path]; ok {
		path = variant
	}
	return m.checked[path], nil
}
