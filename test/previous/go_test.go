package previous

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// publicFolder has the tests of client and embed that use only public names.
const publicFolder = "test/public"

// exposedNames are the names outside client and embed that the public tests use. Each is promised, because a program
// needs it for embed.Config.
var exposedNames = []string{
	"httpapi.Config", "httpapi.StreamRule",
	"auth.Authenticator", "auth.Gate", "auth.KeysConfig", "auth.NewEntry", "auth.OpenKeys",
}

// goChanges compares the tests in Go, with their scripts.
func (p pair) goChanges(t *testing.T) *comparison {
	return p.changesIn(t, "python", "test", "examples", "deploy/*.sh")
}

// goTests runs the release's public tests of client and embed that have changed. An overlay adds them to the current module.
func goTests(t *testing.T, p pair) attempt {
	pkg := p.goChanges(t).goPackage(publicFolder)
	return goAttempt(t, pkg.changedTests(pkg.tests()), func() func() *exec.Cmd {
		const released = "test/previous/released"
		dir, texts := t.TempDir(), map[string]string{}
		files, _ := filepath.Glob(filepath.Join(p.previous.source, publicFolder, "*.go"))
		for _, file := range files {
			texts[path.Join(released, filepath.Base(file))] = readFile(t, file)
		}
		overlay, err := harness.Overlay(p.current.source, dir, texts)
		if err != nil {
			t.Fatal(err)
		}
		program := compileTests(t, p.current.source, "-overlay", overlay, "./"+released)
		return func() *exec.Cmd { return command(filepath.Join(p.previous.source, publicFolder), program) } // with its data files
	})
}

// goAttempt returns the attempt for tests of one package in Go. It calls compile only if a test must run.
func goAttempt(t *testing.T, tests []string, compile func() func() *exec.Cmd) attempt {
	if len(tests) == 0 {
		return nothing
	}
	newCommand := compile()
	return attemptOf(t, func(names []string) []result {
		if len(names) == 0 {
			names = tests
		}
		return runGoTests(newCommand(), names)
	})
}

// compileTests returns the path of the program with the tests of a package.
func compileTests(t *testing.T, source string, args ...string) string {
	program := filepath.Join(t.TempDir(), "tests")
	mustRun(t, source, "go", append([]string{"test", "-c", "-trimpath", "-vet=off", "-ldflags=-s -w", "-o", program}, args...)...)
	return program
}

// runGoTests runs tests or subtests of a compiled package. A test that does not pass has failed, also if another one has
// panicked.
func runGoTests(cmd *exec.Cmd, tests []string) (results []result) {
	var patterns []string
	for _, test := range tests {
		patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^")+"$")
	}
	cmd.Args = append(cmd.Args, "-test.v", "-test.timeout=40m", "-test.run="+strings.Join(patterns, "|"))
	combined, _ := cmd.CombinedOutput()
	output := string(combined)
	for _, test := range tests {
		r := result{Name: test, Outcome: "passed"}
		if strings.Contains(output, "--- SKIP: "+test+" (") {
			r.Outcome = "excluded"
		} else if !strings.Contains(output, "--- PASS: "+test+" (") {
			r.Outcome, r.Text = "failed", outputOf(output, test)
		}
		results = append(results, r)
	}
	return results
}

// outputOf returns the last messages of a test in the output of go test -v. A test without a result gets the end of the output.
func outputOf(output, test string) string {
	if !strings.Contains(output, "--- FAIL: "+test+" (") {
		return endOf(output)
	}
	var own strings.Builder
	running := ""
	for line := range strings.Lines(output) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "===" {
			running = words[2]
		} else if strings.HasPrefix(line, " ") && !strings.HasPrefix(line, "    | ") && strings.HasPrefix(running+"/", test+"/") {
			own.WriteString(line) // A bar marks the log of a node.
		}
	}
	return endOf(own.String())
}

func TestPublicTestsUseOnlyPromisedNames(t *testing.T) {
	module := harness.Module(t)
	files, _ := filepath.Glob(filepath.Join(harness.Root(t), publicFolder, "*_test.go"))
	if len(files) == 0 {
		t.Fatalf("%s has no tests", publicFolder)
	}
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, spec := range file.Imports {
			imported, _ := strconv.Unquote(spec.Path.Value)
			pkg, isOwn := strings.CutPrefix(imported, module+"/")
			isPromised := slices.Contains([]string{"client", "embed", "httpapi", "auth"}, pkg) && spec.Name == nil
			if isOwn && !isPromised || !isOwn && strings.Contains(strings.Split(imported, "/")[0], ".") {
				t.Errorf("%s imports %s; move the test beside the code", name, imported)
			}
		}
		for node := range ast.Preorder(file) {
			if s, ok := node.(*ast.SelectorExpr); ok {
				x, _ := s.X.(*ast.Ident)
				if x != nil && (x.Name == "httpapi" || x.Name == "auth") && !slices.Contains(exposedNames, x.Name+"."+s.Sel.Name) {
					t.Errorf("%s uses %s.%s; add it to exposedNames if it is promised", name, x.Name, s.Sel.Name)
				}
			}
		}
	}
}
