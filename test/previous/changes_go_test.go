package previous

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
)

// goHelpers are the folders of the packages that tests in Go import, by the name of the package.
var goHelpers = map[string]string{"harness": "test/harness", "writers": "test/writers"}

// symbol is a name in the package of a folder. The name init stands for all that runs at the start of the package.
type symbol struct{ folder, name string }

// declaration is all code with one symbol. That of a type includes its methods.
type declaration struct {
	files []string // those with the code, and those that the code names
	uses  []symbol
}

// goPackage has the declarations of the release's tests in a folder, and those of goHelpers.
type goPackage struct {
	*comparison
	folder       string
	declarations map[symbol]declaration
}

func (c *comparison) goPackage(folder string) goPackage {
	p := goPackage{c, folder, map[symbol]declaration{}}
	for _, file := range c.files {
		isHelper := slices.Contains(slices.Collect(maps.Values(goHelpers)), path.Dir(file)) && !strings.HasSuffix(file, "_test.go")
		if path.Ext(file) == ".go" && (path.Dir(file) == folder || isHelper) {
			p.parse(file)
		}
	}
	return p
}

func (p goPackage) parse(name string) {
	folder, source := path.Dir(name), p.read(name)
	file, err := parser.ParseFile(token.NewFileSet(), name, source, 0)
	if err != nil {
		p.t.Fatal(err)
	}
	for _, decl := range file.Decls {
		files, uses := []string{name}, []symbol{{folder, "init"}}
		if folder == p.folder {
			files = append(files, p.namedIn(folder, source[decl.Pos()-file.FileStart:decl.End()-file.FileStart])...)
		}
		members := map[*ast.Ident]bool{} // A field or a method follows from the type before the dot.
		for node := range ast.Preorder(decl) {
			switch n := node.(type) {
			case *ast.SelectorExpr:
				members[n.Sel] = true
				if x, ok := n.X.(*ast.Ident); ok {
					uses = append(uses, symbol{goHelpers[x.Name], n.Sel.Name})
				}
			case *ast.Ident:
				if isLocal := n.Obj != nil && n.Obj != file.Scope.Lookup(n.Name); !members[n] && !isLocal {
					uses = append(uses, symbol{folder, n.Name})
				}
			}
		}
		for _, declared := range namesOf(decl) {
			if declared == "_" || declared == "TestMain" {
				declared = "init"
			}
			d := p.declarations[symbol{folder, declared}]
			p.declarations[symbol{folder, declared}] = declaration{append(d.files, files...), append(d.uses, uses...)}
		}
	}
}

// namesOf returns the names that a declaration declares, or that of the receiver of a method.
func namesOf(decl ast.Decl) (names []string) {
	switch d := decl.(type) {
	case *ast.FuncDecl:
		if d.Recv == nil {
			return []string{d.Name.Name}
		}
		for node := range ast.Preorder(d.Recv.List[0].Type) {
			if receiver, ok := node.(*ast.Ident); ok {
				return []string{receiver.Name}
			}
		}
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch s := spec.(type) {
			case *ast.TypeSpec:
				names = append(names, s.Name.Name)
			case *ast.ValueSpec:
				for _, name := range s.Names {
					names = append(names, name.Name)
				}
			}
		}
	}
	return names
}

func (p goPackage) tests() (tests []string) {
	for s := range p.declarations {
		if s.folder == p.folder && strings.HasPrefix(s.name, "Test") {
			tests = append(tests, s.name)
		}
	}
	slices.Sort(tests)
	return tests
}

func (p goPackage) fileOf(test string) string { return p.declarations[symbol{p.folder, test}].files[0] }

// reachedBy returns the symbols that a test uses, also through others.
func (p goPackage) reachedBy(test string) map[symbol]bool {
	reached := map[symbol]bool{}
	for open := []symbol{{p.folder, test}}; len(open) > 0; open = open[1:] {
		if !reached[open[0]] {
			reached[open[0]] = true
			open = append(open, p.declarations[open[0]].uses...)
		}
	}
	return reached
}

// hasChanged reports whether the file of a test differs, or in the release tier one from which it uses something.
func (p goPackage) hasChanged(test string) bool {
	var files []string
	for s := range p.reachedBy(test) {
		files = append(files, p.declarations[s].files...)
	}
	return p.mustRun(test, p.comparedFor(p.fileOf(test), files))
}

// changedTests returns those of some tests that must run.
func (p goPackage) changedTests(tests []string) (changed []string) {
	all, running := map[string]bool{}, map[string]bool{}
	isInTier := p.tierFilter()
	for _, test := range tests {
		all[p.fileOf(test)] = true
		if isInTier(test) && p.hasChanged(test) {
			changed, running[p.fileOf(test)] = append(changed, test), true
		}
	}
	report(p.t, "files of "+p.folder, len(running), len(all))
	return changed
}
