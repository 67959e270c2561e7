package source

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// topFolder stands for the package at the top of the repository.
const topFolder = "."

// floors has the folders of the picture in docs/ARCHITECTURE.md. A folder imports only itself and lower floors.
var floors = map[string]int{
	"deploy": 6, "test": 6,
	"cmd": 5, "embed": 5,
	"node":    4,
	"httpapi": 3, "fsm": 3,
	"cluster": 2, "storage": 2, "auth": 2, "client": 2,
	"stream": 1, "internal": 1, "docs": 1,
	topFolder: 1,
}

// httpLayers has the packages of the protocol over HTTP, as in httpapi/doc.go. Each imports only lower layers.
var httpLayers = map[string]int{
	"httpapi":         7,
	"httpapi/folders": 6, "httpapi/subscriptions": 6,
	"httpapi/live":    5,
	"httpapi/request": 4,
	"httpapi/replica": 3, "httpapi/body": 3,
	"httpapi/admit": 2, "httpapi/header": 2,
	"httpapi/problem": 1,
}

// withoutHTTP are the packages of httpLayers that must not import net/http.
var withoutHTTP = []string{"httpapi/replica"}

// httpFilesMax limits the source files directly in httpapi. A new job belongs into a package below it.
const httpFilesMax = 30

// libraries lists the only packages of the product that may import a library. Any package may use the file
// systems in package vfs of Pebble.
var libraries = map[string][]string{
	"github.com/hashicorp/raft": {"cluster/consensus", "cluster/clustertest", "fsm", "storage", "storage/raftlog",
		"node/recovery", "node/convert"},
	"github.com/cockroachdb/pebble/v2": {"storage", "node/convert"},
	"github.com/labstack/echo/v4":      {"httpapi", "cmd/mainstem/bench"},
	// Its import adds handlers to http.DefaultServeMux, which belongs to the program that uses package embed.
	"net/http/pprof": {"node/server"},
}

// pureImports are the only imports of stream and stream/subs. None of them reaches a disk or a network.
var pureImports = strings.Fields(`bytes cmp crypto/sha256 encoding/binary encoding/hex encoding/json errors fmt hash/crc32
	io iter maps math math/bits reflect regexp slices sort strconv strings time unicode/utf8 github.com/klauspost/compress/s2`)

var clockFunctions = []string{"Now", "Since", "Until"}

func TestArchitecture(t *testing.T) {
	t.Parallel()
	root, module := harness.Root(t), harness.Module(t)
	listed := harness.Output(t, root, "go", "list", "-f", `{{.ImportPath}};{{join .Imports " "}};{{join .GoFiles " "}}`, "./...")
	folders, missing := map[string]bool{}, maps.Clone(httpLayers)
	for line := range strings.Lines(listed) {
		fields := strings.Split(strings.TrimSpace(line), ";")
		pkg, _ := packageOf(module, fields[0])
		folders[folderOf(pkg)] = true
		if floors[folderOf(pkg)] == 0 {
			t.Errorf("%s is in no folder of the architecture", pkg)
		}
		for _, imported := range strings.Fields(fields[1]) {
			if why := forbiddenImport(module, pkg, imported); why != "" {
				t.Errorf("%s imports %s: %s", pkg, imported, why)
			}
		}
		if n := len(strings.Fields(fields[2])); pkg == "httpapi" && n > httpFilesMax {
			t.Errorf("httpapi has %d source files, want at most %d", n, httpFilesMax)
		}
		delete(missing, pkg)
		for _, file := range strings.Fields(fields[2]) {
			checkDeterministic(t, pkg, filepath.Join(root, pkg, file))
		}
	}
	if len(missing) > 0 {
		t.Errorf("the packages %v do not exist", missing)
	}
	if len(folders) != len(floors) {
		t.Errorf("found the folders %v, want %v", folders, floors)
	}
}

func TestArchitectureForbidsImports(t *testing.T) {
	for _, c := range [][2]string{
		{"storage/tier", "m/fsm"}, {"storage", "m/cluster/peer"}, {"internal/tasks", "m/stream"}, {"stream/subs", "os"},
		{"cluster", "github.com/hashicorp/raft"}, {"fsm", "github.com/cockroachdb/pebble/v2"},
		{"httpapi/replica", "m/httpapi/request"}, {"httpapi/folders", "m/httpapi/subscriptions"}, {"httpapi/live", "m/httpapi"},
		{"httpapi/replica", "net/http"},
	} {
		if forbiddenImport("m", c[0], c[1]) == "" {
			t.Errorf("%s may import %s", c[0], c[1])
		}
	}
}

// packageOf returns the directory of a package, and whether it belongs to the module.
func packageOf(module, path string) (string, bool) {
	if path == module {
		return topFolder, true
	}
	return strings.CutPrefix(path, module+"/")
}

func folderOf(pkg string) string { return strings.Split(pkg, "/")[0] }

// forbiddenImport returns why a package must not have an import, or "".
func forbiddenImport(module, pkg, imported string) string {
	from := folderOf(pkg)
	if own, ok := packageOf(module, imported); ok {
		if to := folderOf(own); to != from && floors[to] >= floors[from] {
			return "a folder imports only itself and lower floors"
		}
		if httpLayers[pkg] > 0 && httpLayers[own] >= httpLayers[pkg] {
			return "a package of httpapi imports only lower layers"
		}
		return ""
	}
	if imported == "net/http" && slices.Contains(withoutHTTP, pkg) {
		return "its callers translate between it and HTTP"
	}
	if from == "stream" && !slices.Contains(pureImports, imported) {
		return "the rules of the protocol must be pure"
	}
	if importers := libraries[imported]; importers != nil && from != "test" && !slices.Contains(importers, pkg) {
		return "only " + strings.Join(importers, ", ") + " may do so"
	}
	return ""
}

// checkDeterministic finds clocks in the packages whose results must be equal on all replicas, and goroutines in
// the pure ones.
func checkDeterministic(t *testing.T, pkg, path string) {
	pure := folderOf(pkg) == "stream"
	if !pure && pkg != "fsm" && pkg != "cluster/doctor" {
		return
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.GoStmt:
			if pure {
				t.Errorf("%s starts a goroutine", path)
			}
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clockFunctions, n.Sel.Name) {
				t.Errorf("%s uses time.%s, but must be deterministic", path, n.Sel.Name)
			}
		}
	}
}
