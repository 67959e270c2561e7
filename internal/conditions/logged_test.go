package conditions

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// nodeFolders contain the code of a running node.
var nodeFolders = []string{"auth", "cluster", "embed", "fsm", "httpapi", "internal", "node", "storage"}

// A lasting state that is only logged leaves the status healthy, so each new warning needs a decision.
func TestEachWarningInTheLogHasAConditionOrAReason(t *testing.T) {
	const file = "testdata/logged.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	logged, verdict := loggedWarnings(t), ""
	for line := range strings.Lines(string(text)) {
		switch message := strings.TrimSpace(line); {
		case message == "" || message[0] == '#':
		case line[0] != ' ':
			verdict = message
			name, reason, _ := strings.Cut(verdict, ":")
			if !slices.ContainsFunc(declared, func(k *Kind) bool { return k.Name == name }) && (name != "none" || reason == "") {
				t.Errorf("%s: %q is neither a kind nor none with a reason", file, verdict)
			}
		case !logged[message] || verdict == "":
			t.Errorf("%s: remove %q, which no part logs", file, message)
		default:
			delete(logged, message)
		}
	}
	for _, message := range slices.Sorted(maps.Keys(logged)) {
		t.Errorf("if this describes a lasting state, make it a condition; otherwise add it to %s:\n  %s", file, message)
	}
}

// loggedWarnings returns the folder and the message of each call of Warn or Error, and of each use of their levels.
func loggedWarnings(t *testing.T) map[string]bool {
	logged := map[string]bool{}
	for _, folder := range nodeFolders {
		err := filepath.WalkDir(filepath.Join(root, folder), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return nil // Another test can have removed its files.
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil || strings.HasSuffix(file.Name.Name, "test") {
				return err
			}
			for node := range ast.Preorder(file) {
				if message := warningOf(node, filepath.Base(path)); message != "" {
					logged[strings.TrimPrefix(filepath.Dir(path), root+"/")+": "+message] = true
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return logged
}

// warningOf returns the first literal of a message, the name of the file if the message or the level is calculated, or "".
func warningOf(node ast.Node, file string) string {
	if s, ok := node.(*ast.SelectorExpr); ok && (s.Sel.Name == "LevelWarn" || s.Sel.Name == "LevelError") {
		return file
	}
	if assignment, ok := node.(*ast.AssignStmt); ok {
		if s, ok := assignment.Rhs[0].(*ast.SelectorExpr); ok && s.Sel.Name == "Warn" {
			return file
		}
	}
	call, ok := node.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return ""
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !slices.Contains([]string{"Warn", "Error", "WarnContext", "ErrorContext"}, method.Sel.Name) {
		return ""
	}
	if receiver, ok := method.X.(*ast.Ident); ok && receiver.Name == "http" {
		return ""
	}
	for part := range ast.Preorder(call.Args[0]) {
		if literal, ok := part.(*ast.BasicLit); ok {
			message, _ := strconv.Unquote(literal.Value)
			return strings.TrimRight(message, ";:, ")
		}
	}
	return file
}
