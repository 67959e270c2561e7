package promises

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"

	"mainstem/test/harness"
)

var (
	// publicPackages are promised as a whole. Of other packages, only the types that these expose are.
	publicPackages = []string{"client", "embed"}
	// nodeOnlyFields are fields of httpapi.Config that embed rejects. A program cannot use their types.
	nodeOnlyFields = []string{"Subscriptions", "Webhooks", "Damaged"}
	// subjectForm matches the name with which a message of apidiff begins, such as T in "(*T).M: removed".
	subjectForm = regexp.MustCompile(`\w+`)
)

func isGoName(name string) bool { return strings.HasPrefix(name, "go ") }

// checkGoAPI compares the Go API of the release with today's.
func (r *release) checkGoAPI(t *testing.T) {
	r.checkNothingMissing(t, brokenGoNames(t, loadPackages(t, r.source), loadPackages(t, harness.Root(t))), isGoName)
}

func brokenGoNames(t *testing.T, released, today func(path string) *types.Package) []string {
	module := harness.Module(t)
	e := exposure{module: module, names: map[string]map[string]bool{}}
	for _, name := range publicPackages {
		scope := released(module + "/" + name).Scope()
		for _, name := range scope.Names() {
			if object := scope.Lookup(name); object.Exported() {
				e.add(object)
			}
		}
	}
	if !e.names[module+"/httpapi"]["Config"] {
		t.Fatalf("httpapi.Config is not among the exposed types: %v", e.names)
	}
	var broken []string
	for path, names := range e.names {
		old, prefix := released(path), "go "+strings.TrimPrefix(path, module+"/")
		e.addCompanions(old)
		now := today(path)
		if now == nil {
			broken = append(broken, prefix+": removed")
			continue
		}
		for _, change := range apidiff.Changes(old, now).Changes {
			if !change.Compatible && names[subjectForm.FindString(change.Message)] {
				broken = append(broken, prefix+"."+strings.ReplaceAll(change.Message, module+"/", ""))
			}
		}
	}
	slices.Sort(broken)
	return broken
}

// loadPackages compiles the public packages in a directory. The result returns the types of one of them or
// of a dependency, or nil if there is no such package.
func loadPackages(t *testing.T, dir string) func(path string) *types.Package {
	t.Helper()
	// With the settings of harness.BuildProgram, the go tool finds the packages in its cache.
	args := []string{"CGO_ENABLED=0", "go", "list", "-trimpath", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, name := range publicPackages {
		args = append(args, "./"+name)
	}
	exports := map[string]string{}
	for line := range strings.Lines(harness.Output(t, dir, "env", args...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	imports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	return func(path string) *types.Package {
		if exports[path] == "" {
			return nil
		}
		pkg, err := imports.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		return pkg
	}
}

// exposure collects the declarations of the module that a program can reach from the public packages.
type exposure struct {
	module string
	names  map[string]map[string]bool // by package path and name
}

func (e exposure) add(object types.Object) {
	if object.Pkg() == nil || !strings.HasPrefix(object.Pkg().Path(), e.module+"/") {
		return
	}
	path := object.Pkg().Path()
	if e.names[path] == nil {
		e.names[path] = map[string]bool{}
	}
	if e.names[path][object.Name()] {
		return
	}
	e.names[path][object.Name()] = true
	e.addType(types.Unalias(object.Type()))
	if named, ok := object.Type().(*types.Named); ok && named.Obj() == object {
		e.addType(named.Underlying())
		for method := range named.Methods() {
			e.addMember(method)
		}
	}
}

func (e exposure) addMember(member types.Object) {
	nodeOnly := member.Pkg() != nil && member.Pkg().Name() == "httpapi" && slices.Contains(nodeOnlyFields, member.Name())
	if member.Exported() && !nodeOnly {
		e.addType(member.Type())
	}
}

func (e exposure) addType(t types.Type) {
	switch t := t.(type) {
	case *types.Alias:
		e.add(t.Obj())
		e.addType(types.Unalias(t))
	case *types.Named:
		e.add(t.Obj())
		for argument := range t.TypeArgs().Types() {
			e.addType(argument)
		}
	case *types.Struct:
		for field := range t.Fields() {
			e.addMember(field)
		}
	case *types.Interface:
		for method := range t.Methods() {
			e.addMember(method)
		}
	case *types.Signature:
		for _, v := range slices.AppendSeq(slices.Collect(t.Params().Variables()), t.Results().Variables()) {
			e.addType(v.Type())
		}
	case *types.Map:
		e.addType(t.Key())
		e.addType(t.Elem())
	case interface{ Elem() types.Type }: // pointer, slice, array or channel
		e.addType(t.Elem())
	}
}

// addCompanions adds the constants, variables and constructors of the exposed types of a package, because
// a program needs them to make a value.
func (e exposure) addCompanions(pkg *types.Package) {
	names := e.names[pkg.Path()]
	for _, name := range pkg.Scope().Names() {
		t := pkg.Scope().Lookup(name).Type()
		if f, ok := t.(*types.Signature); ok && f.Results().Len() > 0 {
			t = f.Results().At(0).Type()
		}
		if pointer, ok := t.(*types.Pointer); ok {
			t = pointer.Elem()
		}
		if named, ok := t.(*types.Named); ok && named.Obj().Pkg() == pkg && names[named.Obj().Name()] {
			names[name] = true
		}
	}
}
