package mainstem_test

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// reference says that the file from uses a name that the file to declares. Several uses of the same
// name in one file are one reference.
type reference struct{ from, to, name string }

// TestFilesFormLayers checks that each package can be read in order: a file should use only the files
// below it. At most one reference in ten may point upward (ADR 66). With -v, the test prints the
// files of each package from top to bottom.
func TestFilesFormLayers(t *testing.T) {
	sources, exports := listProductPackages(t)
	if len(sources) < 20 { // An incomplete list must not pass.
		t.Fatalf("found only %d packages", len(sources))
	}
	fset := token.NewFileSet()
	imports := importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for _, pkg := range slices.Sorted(maps.Keys(sources)) {
		all := referencesBetweenFiles(t, fset, imports, sources[pkg])
		order := layerOrder(all)
		upward := upwardReferences(all, order)
		summary := fmt.Sprintf("%s: %d of %d references point upward in %v", pkg, len(upward), len(all), order)
		if len(upward)*10 > len(all) {
			t.Errorf("%s; move or remove some of them:\n%s", summary, strings.Join(upward, "\n"))
		} else if len(all) > 0 {
			t.Log(summary)
		}
	}
}

func TestLayerOrder(t *testing.T) {
	chain := []reference{{"c", "b", "x"}, {"c", "b", "y"}, {"b", "a", "x"}, {"b", "a", "y"}}
	if got := upwardReferences(chain, layerOrder(chain)); len(got) != 0 {
		t.Fatalf("a chain has the upward references %q", got)
	}
	cycle := append(chain, reference{"a", "c", "z"})
	if got, want := upwardReferences(cycle, layerOrder(cycle)), []string{"a uses z of c"}; !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

// listProductPackages returns the source files of the packages of the product, and the files with
// the type information of all packages that they import. Both maps have import paths as keys.
func listProductPackages(t *testing.T) (sources map[string][]string, exports map[string]string) {
	t.Helper()
	const format = "{{.ImportPath}}\t{{.Export}}{{range .GoFiles}}\t{{$.Dir}}/{{.}}{{end}}"
	out, err := exec.Command("go", "list", "-export", "-deps", "-f", format, "./cmd/mainstem", "./embed").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	module := modulePath(t)
	sources, exports = map[string][]string{}, map[string]string{}
	for line := range strings.Lines(string(out)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		exports[fields[0]] = fields[1]
		if strings.HasPrefix(fields[0], module+"/") {
			sources[fields[0]] = fields[2:]
		}
	}
	return sources, exports
}

// referencesBetweenFiles returns the references to types, functions, methods, variables and
// constants. Fields do not count, because a struct with many fields would hide the calls.
func referencesBetweenFiles(t *testing.T, fset *token.FileSet, imports types.Importer, paths []string) []reference {
	t.Helper()
	var files []*ast.File
	for _, path := range paths {
		f, err := parser.ParseFile(fset, path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	pkg, err := (&types.Config{Importer: imports}).Check("checked", fset, files, info)
	if err != nil {
		t.Fatal(err)
	}
	fileOf := func(at token.Pos) string { return filepath.Base(fset.File(at).Name()) }
	found := map[reference]bool{}
	for use, object := range info.Uses {
		if v, ok := object.(*types.Var); object.Pkg() != pkg || ok && v.IsField() {
			continue
		}
		if from, to := fileOf(use.Pos()), fileOf(object.Pos()); from != to {
			found[reference{from, to, object.Name()}] = true
		}
	}
	return slices.Collect(maps.Keys(found))
}

// layerOrder returns the files from top to bottom. It moves one file at a time as long as this
// reduces the upward references. A better order may exist, so the test can only be too strict.
func layerOrder(all []reference) []string {
	weight := map[[2]string]int{} // number of references from one file to another
	balance := map[string]int{}   // incoming minus outgoing references; determines the first order
	for _, r := range all {
		weight[[2]string{r.from, r.to}]++
		balance[r.from]--
		balance[r.to]++
	}
	upward := func(order []string) (n int) {
		for i, lower := range order {
			for _, higher := range order[:i] {
				n += weight[[2]string{lower, higher}]
			}
		}
		return n
	}
	best := slices.Sorted(maps.Keys(balance))
	slices.SortStableFunc(best, func(a, b string) int { return balance[a] - balance[b] })
	for fewest, improved := upward(best), true; improved; {
		improved = false
		for from := range best {
			for to := range best {
				moved := slices.Insert(slices.Delete(slices.Clone(best), from, from+1), to, best[from])
				if n := upward(moved); n < fewest {
					best, fewest, improved = moved, n, true
				}
			}
		}
	}
	return best
}

// upwardReferences describes the references from a later file of the order to an earlier one.
func upwardReferences(all []reference, order []string) (upward []string) {
	for _, r := range all {
		if slices.Index(order, r.from) > slices.Index(order, r.to) {
			upward = append(upward, fmt.Sprintf("%s uses %s of %s", r.from, r.name, r.to))
		}
	}
	slices.Sort(upward)
	return upward
}
