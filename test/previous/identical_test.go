package previous

import (
	"bytes"
	"go/ast"
	gobuild "go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"mainstem/test/harness"
)

const harnessFolder = "test/harness"

// comparison finds the tests in a folder of the release that today's suites already run. Such a test reaches only
// declarations that have the same text today, and names only files that have the same content.
//
// A declaration reaches each declaration of the module whose name it contains, and the start of that package. A type
// includes all its methods.
type comparison struct {
	folder   string
	previous *code
	current  []*code // one for each folder in which a test can be today
	// ignores reports whether the declarations in a file have no effect on what a test checks.
	ignores func(file string) bool
}

// symbol is a name in the package of a folder. The name init stands for all that runs at the start of the package.
type symbol struct{ folder, name string }

// declaration is all code with one symbol.
type declaration struct {
	file, text string // The text includes the paths of the imports that it uses.
	uses       []symbol
	// folders have the files that the code names. A script can use its neighbours, so the whole folder counts.
	folders       []string
	hasOtherFiles bool // The code computes a path in the repository.
}

func (p pair) compare(t *testing.T, folder string, otherFolders ...string) *comparison {
	module := harness.Module(t)
	codeOf := func(v version, folder string) *code {
		return &code{t, v.source, module, folder, map[string]map[string]*declaration{}}
	}
	var current []*code
	for _, folder := range append([]string{folder}, otherFolders...) {
		current = append(current, codeOf(p.current, folder))
	}
	// The slots decide only when a test runs.
	isSlots := func(file string) bool { return file == harnessFolder+"/parallel.go" }
	return &comparison{folder, codeOf(p.previous, folder), current, isSlots}
}

// tests returns the names of the release's tests.
func (c *comparison) tests() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.previous.load(c.folder))), func(name string) bool {
		return !strings.HasPrefix(name, "Test")
	})
}

func (c *comparison) fileOf(test string) string {
	return path.Base(c.previous.load(c.folder)[test].file)
}

// reaches reports whether a test of the release depends on a function of the harness.
func (c *comparison) reaches(test, function string) bool {
	return c.reachedBy(c.previous, test)[symbol{harnessFolder, function}] != nil
}

func (c *comparison) isIdentical(test string) bool {
	for _, d := range c.reachedBy(c.previous, test) {
		if d.hasOtherFiles || !c.hasSameFiles(d.folders...) {
			return false
		}
	}
	return c.hasSameCode(test)
}

// hasSameCode is isIdentical for a caller that compares the files of the test.
func (c *comparison) hasSameCode(test string) bool {
	before := c.reachedBy(c.previous, test)
	return slices.ContainsFunc(c.current, func(today *code) bool {
		now := c.reachedBy(today, test)
		for s, d := range now {
			if before[s] == nil || before[s].text != d.text {
				return false
			}
		}
		// The same text compiles without the other declarations, so their names were only those of fields.
		start := symbol{name: "init"}
		return len(now) > 0 && (before[start] == nil || now[start] != nil)
	})
}

// hasSameFiles reports whether each file of the release at or below some paths has the same content today.
func (c *comparison) hasSameFiles(paths ...string) bool {
	previous, current := os.DirFS(c.previous.root), os.DirFS(c.current[0].root)
	return !slices.ContainsFunc(paths, func(top string) bool {
		return nil != fs.WalkDir(previous, top, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			before, _ := fs.ReadFile(previous, name)
			if now, err := fs.ReadFile(current, name); err != nil || !bytes.Equal(before, now) {
				return fs.ErrInvalid
			}
			return nil
		})
	})
}

// glob returns the paths in the release that match a pattern.
func (c *comparison) glob(pattern string) []string {
	paths, _ := fs.Glob(os.DirFS(c.previous.root), pattern)
	return paths
}

// reachedBy returns the declarations on which a test depends. Those beside the test have no folder.
func (c *comparison) reachedBy(version *code, test string) map[symbol]*declaration {
	reached := map[symbol]*declaration{}
	for open := []symbol{{version.tested, test}}; len(open) > 0; open = open[1:] {
		s := open[0]
		key := s
		if s.folder == version.tested {
			key.folder = ""
		}
		if d := version.load(s.folder)[s.name]; d != nil && reached[key] == nil && !c.ignores(d.file) {
			reached[key] = d
			open = append(append(open, d.uses...), symbol{s.folder, "init"})
		}
	}
	return reached
}

// code has the declarations of one version.
type code struct {
	t                    *testing.T
	root, module, tested string
	packages             map[string]map[string]*declaration // by folder and name
}

// load returns the declarations in a folder. Only those of the tested folder include tests.
func (c *code) load(folder string) map[string]*declaration {
	if c.packages[folder] != nil {
		return c.packages[folder]
	}
	c.packages[folder] = map[string]*declaration{}
	paths, _ := filepath.Glob(filepath.Join(c.root, folder, "*.go"))
	for _, file := range paths {
		isBuilt, _ := gobuild.Default.MatchFile(filepath.Split(file))
		if isBuilt && (folder == c.tested || !strings.HasSuffix(file, "_test.go")) {
			c.parse(folder, filepath.Base(file))
		}
	}
	return c.packages[folder]
}

func (c *code) parse(folder, name string) {
	source := readFile(c.t, filepath.Join(c.root, folder, name))
	file, err := parser.ParseFile(token.NewFileSet(), name, source, 0)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, decl := range file.Decls {
		for _, declared := range namesOf(decl) {
			if c.packages[folder][declared] == nil {
				c.packages[folder][declared] = &declaration{file: path.Join(folder, name)}
			}
			d := c.packages[folder][declared]
			d.text += source[decl.Pos()-file.FileStart:decl.End()-file.FileStart] + "\n"
			c.addUses(d, folder, file, decl)
			if folder == c.tested {
				c.addFiles(d, decl)
			}
		}
	}
}

// namesOf returns the names of the symbols to which a declaration belongs.
func namesOf(decl ast.Decl) (names []string) {
	switch d := decl.(type) {
	case *ast.FuncDecl:
		if d.Recv == nil {
			names = []string{d.Name.Name}
			break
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
	for i, name := range names {
		if name == "_" || name == "TestMain" {
			names[i] = "init"
		}
	}
	return names
}

func (c *code) addUses(d *declaration, folder string, file *ast.File, decl ast.Decl) {
	members := map[*ast.Ident]*ast.Ident{} // A field or a method follows from the type before the dot.
	for node := range ast.Preorder(decl) {
		switch n := node.(type) {
		case *ast.SelectorExpr:
			x, _ := n.X.(*ast.Ident)
			members[n.Sel] = x
			if imported := importOf(file, x); imported != "" {
				d.text += imported + "\n"
				if other, isOwn := strings.CutPrefix(imported+"/", c.module+"/"); isOwn {
					d.uses = append(d.uses, symbol{path.Clean(other), n.Sel.Name})
				}
			}
		case *ast.Ident:
			_, isMember := members[n]
			if isLocal := n.Obj != nil && n.Obj != file.Scope.Lookup(n.Name); !isMember && !isLocal {
				d.uses = append(d.uses, symbol{folder, n.Name})
			}
		}
	}
}

// importOf returns the path of the package for which a name stands, or "".
func importOf(file *ast.File, name *ast.Ident) string {
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		own := path.Base(strings.TrimSuffix(imported, "/v2"))
		if spec.Name != nil {
			own = spec.Name.Name
		}
		if name != nil && name.Obj == nil && name.Name == own {
			return imported
		}
	}
	return ""
}

// addFiles finds the two ways to a file of the repository: harness.Root, and a path from the folder of the test.
func (c *code) addFiles(d *declaration, decl ast.Decl) {
	add := func(name string) bool {
		info, err := os.Stat(filepath.Join(c.root, name))
		if err == nil && !info.IsDir() {
			name = path.Dir(name)
		}
		if err == nil {
			d.folders = append(d.folders, name)
		}
		return err == nil
	}
	joined := map[ast.Node]bool{} // the parts of a path that have been examined, or that follow another part
	for node := range ast.Preorder(decl) {
		switch {
		case joined[node]:
		case isCallOf(node, "Join") && len(node.(*ast.CallExpr).Args) > 1:
			args, parts := node.(*ast.CallExpr).Args, []string{}
			for _, arg := range args[1:] {
				parts, joined[arg] = append(parts, textOf(arg)), textOf(arg) != ""
			}
			joined[args[0]] = isCallOf(args[0], "Root") && !slices.Contains(parts, "") && add(path.Join(parts...))
		case isCallOf(node, "Root") || isCallOf(node, "Getwd"):
			d.hasOtherFiles = true
		default:
			for word := range strings.FieldsSeq(textOf(node)) {
				if word == "testdata" || word != "." && word[0] != '/' && strings.ContainsAny(word, "./") {
					add(path.Join(c.tested, word))
				}
			}
		}
	}
}

func isCallOf(node ast.Node, function string) bool {
	call, isCall := node.(*ast.CallExpr)
	if !isCall {
		return false
	}
	s, ok := call.Fun.(*ast.SelectorExpr)
	return ok && s.Sel.Name == function
}

// textOf returns the value of a string literal, or "".
func textOf(node ast.Node) (text string) {
	if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ = strconv.Unquote(literal.Value)
	}
	return text
}

func TestATestRunsIfAnythingThatItReachesHasChanged(t *testing.T) {
	files := map[string]string{
		"test/a_test.go": `package test
			import ("math/rand"; "path/filepath"; "MODULE/test/harness")
			func TestCode(t *testing.T) { harness.Parallel(t); other := harness.Start(); helper(other, rand.Int(), filepath.Join(dir, "..")) }
			func TestScript(t *testing.T) { run(filepath.Join(harness.Root(t), "scripts", "a.mjs")) }
			func TestRelative(t *testing.T) { run("sh ../tools/a.sh") }
			func TestAnyFile(t *testing.T) { run(filepath.Join(harness.Root(t), "scripts", name)) }`,
		"test/b_test.go": `package test
			// helper helps.
			func helper() int { return limit }
			const limit = 1
			func other() int { return 2 }`,
		"test/harness/node.go": `package harness
			import "MODULE/product"
			func Start() *Node { return &Node{product.Size} }
			type Node struct{ size int }
			func (n *Node) String() string { return "node" }
			func Unused() int { return 3 }`,
		"test/harness/parallel.go": "package harness\nfunc Parallel() int { return 4 }",
		"product/size.go":          "package product\nconst Size = 5",
		"scripts/a.mjs":            "import b", "scripts/b.mjs": "neighbour", "tools/a.sh": "echo",
	}
	write := func(before, after string) version {
		dir, tree, isChanged := t.TempDir(), fstest.MapFS{}, false
		for name, text := range files {
			isChanged = isChanged || strings.Contains(text, before)
			text = strings.ReplaceAll(strings.Replace(text, before, after, 1), "MODULE", harness.Module(t))
			tree[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if err := os.CopyFS(dir, tree); err != nil || !isChanged {
			t.Fatalf("replace %q: %v", before, err)
		}
		return version{source: dir}
	}
	const all = "TestCode TestRelative TestScript"
	for name, c := range map[string]struct{ before, after, want string }{
		"nothing":            {"", "", ""},
		"doc comment":        {"helps", "assists", ""},
		"shadowed function":  {"return 2", "return 0", ""},
		"unused function":    {"return 3", "return 0", ""},
		"slots":              {"return 4", "return 0", ""},
		"test":               {"helper(other, ", "helper(nil, ", "TestCode"},
		"removed test":       {"TestCode", "TestNew", "TestCode"},
		"constant":           {"limit = 1", "limit = 0", "TestCode"},
		"import":             {"math/rand", "math/rand/v2", "TestCode"},
		"method":             {`"node"`, `"other"`, "TestCode"},
		"new method":         {"func Unused", "func (Node) Error", "TestCode"},
		"product":            {"Size = 5", "Size = 0", "TestCode"},
		"imported script":    {"neighbour", "other", "TestScript"},
		"relative path":      {"echo", "exit", "TestRelative"},
		"new TestMain":       {"func other", "func TestMain", all},
		"new init":           {"func Unused", "func init", "TestCode"},
		"file without build": {"package test\n\t\t\timport", "//go:build never\n\npackage test\nimport", all},
	} {
		comparison := pair{previous: write("", ""), current: write(c.before, c.after)}.compare(t, "test")
		got := strings.Join(slices.DeleteFunc(comparison.tests(), comparison.isIdentical), " ")
		if want := strings.TrimSpace("TestAnyFile " + c.want); got != want {
			t.Errorf("%s: %q run, want %q", name, got, want)
		}
	}
}

func TestAMovedTestIsIdenticalOnlyWithTheSameHelpers(t *testing.T) {
	write := func(folder, helpers string) version {
		dir, text := t.TempDir(), "package p\nfunc TestA(t *testing.T) { use(row{field: limit}) }\n"+helpers
		if err := os.CopyFS(dir, fstest.MapFS{folder + "/a_test.go": {Data: []byte(text)}}); err != nil {
			t.Fatal(err)
		}
		return version{source: dir}
	}
	const limit, field, main = "const limit = 1\n", "const field = 1\n", "func TestMain() {}\n"
	for name, c := range map[string]struct {
		folder, helpers string
		want            bool
	}{
		"same":                        {"test/topic", limit + field + main, true},
		"without the name of a field": {"test/topic", limit + main, true},
		"other constant":              {"test/topic", "const limit = 2\n" + field + main, false},
		"without TestMain":            {"test/topic", limit + field, false},
		"folder that does not run":    {"test/unlisted", limit + field + main, false},
	} {
		p := pair{previous: write("test", limit+field+main), current: write(c.folder, c.helpers)}
		if got := p.compare(t, "test", "test/topic").isIdentical("TestA"); got != c.want {
			t.Errorf("%s: identical is %v", name, got)
		}
	}
}
