package source

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const goGuide = "docs/guides/go.md"

// TestRenameModule renames a copy of the module and checks that all imports can be resolved.
func TestRenameModule(t *testing.T) {
	tiers.Require(t, tiers.Release)
	t.Parallel()
	const renamed = "example.org/streams/mainstem"
	dir, old := t.TempDir(), harness.Module(t)
	copySources(t, dir)
	run := func(command string, args ...string) string {
		t.Helper()
		cmd := exec.Command(command, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%.2000s", command, strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	run("make", "rename-module", "MODULE="+renamed)
	imports := run("go", "list", "-f",
		`{{.ImportPath}}{{range .Imports}} {{.}}{{end}}{{range .TestImports}} {{.}}{{end}}{{range .XTestImports}} `+
			`{{.}}{{end}}`, "./...")
	packages := 0
	for _, path := range strings.Fields(imports) {
		if path == old || strings.HasPrefix(path, old+"/") {
			t.Errorf("%s is still imported", path)
		}
		if strings.HasPrefix(path, renamed+"/") {
			packages++
		}
	}
	if packages == 0 {
		t.Fatalf("go list shows no package of %s:\n%s", renamed, imports)
	}
	guide := run("cat", goGuide)
	for _, want := range []string{`"` + renamed + `/embed"`, "-require " + renamed + "@", "-replace " + renamed + "=../mainstem"} {
		if !strings.Contains(guide, want) {
			t.Errorf("%s does not contain %s", goGuide, want)
		}
	}
	run("go", "build", "./client")
}

// copySources copies the Go files, embedded files, the module files, the Makefile and goGuide to dir.
func copySources(t *testing.T, dir string) {
	t.Helper()
	out, err := exec.Command("git", "-C", "../..", "ls-files", "-co", "--exclude-standard", "--", "*.go", "*go.mod", "*go.sum",
		"Makefile", "httpapi/console", "httpapi/manual", "docs", "CHANGELOG.md", "deploy", "examples").Output()
	if err != nil {
		harness.Skip(t, "the source is not in a git repository: %v", err)
	}
	for name := range strings.Lines(string(out)) {
		name = strings.TrimSpace(name)
		content, err := os.ReadFile(filepath.Join("../..", name))
		if os.IsNotExist(err) {
			continue // deleted, but not committed
		}
		if err != nil {
			t.Fatal(err)
		}
		target := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(target, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
