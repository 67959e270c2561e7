// Delete this file when 0.3.0 is no longer the previous release; see selection_test.go.

package previous

import (
	"fmt"
	"go/ast"
	"go/doc"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// publicPackages are the Go packages whose behaviour is promised.
var publicPackages = []string{"client", "embed"}

// selectedGoTests runs the release's tests of the public packages as packages of their own, which an overlay adds to
// the current module. They thus see today's code as any other program does.
func selectedGoTests(t *testing.T, p pair) attempt {
	module, dir := harness.Module(t), t.TempDir()
	fset := token.NewFileSet()
	imports := importerOf(t, fset, p.previous.source)
	var packages []*testPackage
	texts := map[string]string{}
	for _, name := range publicPackages {
		for _, pkg := range parseTests(t, fset, filepath.Join(p.previous.source, name)) {
			pkg.subject = module + "/" + name
			for file, text := range pkg.selectPublic(t, fset, imports) {
				texts[filepath.Join("test/previous/released", pkg.name, file)] = text
			}
			packages = append(packages, pkg)
		}
	}
	overlay, err := harness.Overlay(p.current.source, dir, texts)
	if err != nil {
		t.Fatal(err)
	}
	for _, pkg := range packages {
		mustRun(t, p.current.source, "go", "test", "-c", "-trimpath", "-vet=off", "-ldflags=-s -w", "-overlay", overlay,
			"-o", filepath.Join(dir, pkg.name), "./test/previous/released/"+pkg.name)
	}
	return attemptOf(t, func(names []string) (results []result) {
		for _, pkg := range packages {
			tests := slices.DeleteFunc(slices.Clone(pkg.kept), func(test string) bool {
				return len(names) > 0 && !slices.Contains(names, pkg.name+"."+test)
			})
			subject := filepath.Base(pkg.subject)
			for _, r := range runGoTests(command(dir, filepath.Join(dir, pkg.name)), tests) {
				r.Name, r.Package = pkg.name+"."+r.Name, subject
				results = append(results, r)
			}
			for _, test := range pkg.excluded {
				results = append(results, result{Name: pkg.name + "." + test, Outcome: "excluded", Package: subject})
			}
		}
		return results
	}, publicPackages...)
}

// importerOf returns the types of all that the tests of the public packages in a directory import.
func importerOf(t *testing.T, fset *token.FileSet, dir string) types.Importer {
	// The variants of packages for tests are not needed, so they are not compiled.
	args := []string{"list", "-f", `{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}}`}
	for _, name := range publicPackages {
		args = append(args, "./"+name)
	}
	paths := strings.Fields(mustRun(t, dir, "go", args...))
	exports := map[string]string{}
	args = append([]string{"list", "-trimpath", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)
	for line := range strings.Lines(mustRun(t, dir, "go", args...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	return importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
}

// testPackage is the inner or the external test package of a public package.
type testPackage struct {
	name           string
	subject        string      // import path of the public package
	files          []*ast.File // Those of an inner package include the code under test.
	kept, excluded []string    // names of tests

	info *types.Info
	own  *types.Package
}

// parseTests returns the packages with tests in a directory.
func parseTests(t *testing.T, fset *token.FileSet, dir string) []*testPackage {
	inner, external := &testPackage{name: filepath.Base(dir)}, &testPackage{name: filepath.Base(dir) + "_test"}
	paths, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	for _, path := range paths {
		file, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if file.Name.Name == inner.name {
			inner.files = append(inner.files, file)
		} else {
			external.files = append(external.files, file)
		}
	}
	return slices.DeleteFunc([]*testPackage{inner, external}, func(p *testPackage) bool {
		return !slices.ContainsFunc(p.files, func(f *ast.File) bool { return isInTest(fset, f.Pos()) })
	})
}

func isInTest(fset *token.FileSet, pos token.Pos) bool {
	return strings.HasSuffix(fset.Position(pos).Filename, "_test.go")
}

// selectPublic returns the files with tests by name, without the declarations that depend on an unexported name of the
// code under test, or on an internal package.
func (p *testPackage) selectPublic(t *testing.T, fset *token.FileSet, imports types.Importer) map[string]string {
	p.info = &types.Info{Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{},
		Implicits: map[ast.Node]types.Object{}}
	var err error
	if p.own, err = (&types.Config{Importer: imports}).Check(p.name, fset, p.files, p.info); err != nil {
		t.Fatal(err)
	}
	files := slices.DeleteFunc(slices.Clone(p.files), func(f *ast.File) bool { return !isInTest(fset, f.Pos()) })
	private := p.privateDeclarations(fset, files)
	texts := map[string]string{}
	for _, file := range files {
		for _, test := range testsOf(file) {
			if private[p.own.Scope().Lookup(test)] {
				p.excluded = append(p.excluded, test)
			} else {
				p.kept = append(p.kept, test)
			}
		}
		texts[filepath.Base(fset.Position(file.Pos()).Filename)] = p.print(t, fset, file, private)
	}
	return texts
}

// privateDeclarations returns the declarations of the tests that depend on what a program cannot use.
func (p *testPackage) privateDeclarations(fset *token.FileSet, files []*ast.File) map[types.Object]bool {
	private := map[types.Object]bool{}
	isPrivate := func(o types.Object) bool {
		if name, ok := o.(*types.PkgName); ok {
			return strings.Contains(name.Imported().Path(), "/internal/")
		}
		return private[o] || o.Pkg() == p.own && !o.Exported() && !isInTest(fset, o.Pos())
	}
	for count := -1; count < len(private); {
		count = len(private)
		for _, file := range files {
			for _, decl := range file.Decls {
				if slices.ContainsFunc(p.usedBy(decl), isPrivate) {
					for _, o := range p.declaredBy(decl) {
						private[o] = true
					}
				}
			}
		}
	}
	return private
}

func (p *testPackage) usedBy(decl ast.Decl) (objects []types.Object) {
	for node := range ast.Preorder(decl) {
		if name, ok := node.(*ast.Ident); ok && p.info.Uses[name] != nil {
			objects = append(objects, p.info.Uses[name])
		}
	}
	return objects
}

// declaredBy returns the objects that a declaration adds to the package. For a method, this is the method itself.
func (p *testPackage) declaredBy(decl ast.Decl) (objects []types.Object) {
	if f, ok := decl.(*ast.FuncDecl); ok {
		return []types.Object{p.info.Defs[f.Name]}
	}
	for node := range ast.Preorder(decl) {
		if name, ok := node.(*ast.Ident); ok && p.info.Defs[name] != nil && p.info.Defs[name].Parent() == p.own.Scope() {
			objects = append(objects, p.info.Defs[name])
		}
	}
	return objects
}

// print returns a file without some declarations, and with the imports of the others. The code under test becomes an import.
func (p *testPackage) print(t *testing.T, fset *token.FileSet, file *ast.File, omitted map[types.Object]bool) string {
	var code strings.Builder
	source, imports := readFile(t, fset.Position(file.Pos()).Filename), map[string]string{}
	for _, decl := range file.Decls {
		g, isGeneral := decl.(*ast.GenDecl)
		if isGeneral && g.Tok == token.IMPORT || slices.ContainsFunc(p.declaredBy(decl), func(o types.Object) bool { return omitted[o] }) {
			continue
		}
		for _, o := range p.usedBy(decl) {
			if name, ok := o.(*types.PkgName); ok {
				imports[name.Imported().Path()] = name.Name()
			} else if o.Parent() == p.own.Scope() && !isInTest(fset, o.Pos()) {
				imports[p.subject] = "."
			}
		}
		begin := fset.Position(decl.Pos())
		fmt.Fprintf(&code, "//line %s:%d\n%s\n", filepath.Base(begin.Filename), begin.Line,
			source[begin.Offset:fset.Position(decl.End()).Offset])
	}
	head := "package released\n"
	for _, path := range keys(imports) {
		head += "import " + imports[path] + " " + strconv.Quote(path) + "\n"
	}
	return head + code.String()
}

// testsOf returns the names of the tests in a file, and of the examples that have an output.
func testsOf(file *ast.File) (names []string) {
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Test") && f.Name.Name != "TestMain" {
			names = append(names, f.Name.Name)
		}
	}
	for _, example := range doc.Examples(file) {
		if example.Output != "" {
			names = append(names, "Example"+example.Name)
		}
	}
	return names
}
