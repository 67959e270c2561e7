package conditions

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const root = "../.."

// usage is what the project has for one kind.
type usage struct {
	runbook    string // the text of the page
	isProduced bool   // The product mentions the kind.
	isReported bool   // It passes the kind to Report or Observe.
	isCycled   bool   // A file of tests that calls conditionstest.Cycle mentions it.
}

// flaws returns what a kind lacks.
func flaws(k *Kind, u usage) (found []string) {
	for flaw, has := range map[string]bool{
		"no name in snake_case":             !regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`).MatchString(k.Name),
		"no check, summary or risk":         k.Check == "" || k.Summary == "" || k.Risk == "",
		"no severity":                       !slices.Contains([]Severity{Notice, Advice, Warning, Critical}, k.Severity),
		"no remedy":                         k.Fix == "",
		"no runbook with Check and Fix":     !strings.Contains(u.runbook, "\n## Check\n") || !strings.Contains(u.runbook, "\n## Fix\n"),
		"no mention in its runbook":         !strings.Contains(u.runbook, "`"+k.Name+"`"),
		"no description of its end":         k.Ends == "",
		"no test with conditionstest.Cycle": !u.isCycled,
		"no part that finds it":             !u.isProduced,
		"no Lasts, although it is reported": u.isReported && k.Lasts <= 0,
		"a Lasts of more than a day":        k.Lasts > 24*time.Hour,
	} {
		if has {
			found = append(found, flaw)
		}
	}
	slices.Sort(found)
	return found
}

func TestEachKindHasARemedyARunbookAndAnEnd(t *testing.T) {
	variables, uses := kindVariables(t), usages(t)
	seen := map[string]bool{}
	for _, k := range Kinds() {
		u := uses[variables[k.Name]]
		page, _ := os.ReadFile(filepath.Join(root, "docs", "runbooks", k.Runbook+".md"))
		u.runbook = string(page)
		for _, flaw := range flaws(k, u) {
			t.Errorf("%s has %s", k.Name, flaw)
		}
		if seen[k.Name] {
			t.Errorf("two kinds have the name %s", k.Name)
		}
		seen[k.Name] = true
	}
}

func TestFlawsAreFound(t *testing.T) {
	for want, spoil := range map[string]func(*Kind, *usage){
		"":                                  func(*Kind, *usage) {},
		"no remedy":                         func(k *Kind, _ *usage) { k.Fix = "" },
		"no runbook with Check and Fix":     func(_ *Kind, u *usage) { u.runbook = "`a_b`" },
		"no mention in its runbook":         func(k *Kind, _ *usage) { k.Name = "c" },
		"no test with conditionstest.Cycle": func(_ *Kind, u *usage) { u.isCycled = false },
		"no Lasts, although it is reported": func(_ *Kind, u *usage) { u.isReported = true },
	} {
		k := Kind{Name: "a_b", Check: "c", Severity: Warning, Summary: "s", Risk: "r", Fix: "f", Ends: "e"}
		u := usage{runbook: "`a_b`\n## Check\n\n## Fix\n", isProduced: true, isCycled: true}
		spoil(&k, &u)
		if got := strings.Join(flaws(&k, u), ", "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// kindVariables returns the name of the variable of each kind by Kind.Name.
func kindVariables(t *testing.T) map[string]string {
	variables := map[string]string{}
	files, _ := filepath.Glob("kinds_*.go")
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(\w+)\s+= declare\(Kind\{\s*Name:\s+"(\w+)"`).FindAllStringSubmatch(string(text), -1) {
			variables[m[2]] = m[1]
		}
	}
	return variables
}

// usages searches the source of the project. It returns the result by the name of the variable.
func usages(t *testing.T) map[string]usage {
	uses := map[string]usage{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return nil // Another test has removed its files.
		case d.IsDir() && path != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules" || d.Name() == "sdk"):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go"):
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(text), `/internal/conditions"`) {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, 0)
		if err == nil {
			addUsages(uses, file, strings.HasSuffix(path, "_test.go"), strings.Contains(string(text), "conditionstest.Cycle("))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return uses
}

func addUsages(uses map[string]usage, file *ast.File, isTest, callsCycle bool) {
	for node := range ast.Preorder(file) {
		name, isReport := selected(node), false
		if call, ok := node.(*ast.CallExpr); ok && len(call.Args) > 0 {
			method, ok := call.Fun.(*ast.SelectorExpr)
			name, isReport = selected(call.Args[0]), ok && (method.Sel.Name == "Report" || method.Sel.Name == "Observe")
		}
		if u := uses[name]; name != "" {
			u.isProduced, u.isReported = u.isProduced || !isTest, u.isReported || isReport && !isTest
			u.isCycled = u.isCycled || isTest && callsCycle
			uses[name] = u
		}
	}
}

// selected returns X for conditions.X, and otherwise "".
func selected(node ast.Node) string {
	if s, ok := node.(*ast.SelectorExpr); ok {
		if pkg, ok := s.X.(*ast.Ident); ok && pkg.Name == "conditions" {
			return s.Sel.Name
		}
	}
	return ""
}
