package promises

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"mainstem/test/harness"
)

func isPythonName(name string) bool { return strings.HasPrefix(name, "py ") }

// TestPromisesOfPython checks that today's Python package has the recorded names of the releases, with their parameters.
func TestPromisesOfPython(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	today := parseExports(t, listPythonNames(t, filepath.Join(harness.Root(t), "sdk", "python", "src")))
	for _, r := range readReleases(t) {
		r.checkNothingMissing(t, today.broken(t, r.newNames(t, isPythonName)), isPythonName)
	}
}

func (r *release) pythonNames(t *testing.T) []string {
	if !r.since(t, "0ad1fcd") {
		return nil
	}
	return listPythonNames(t, filepath.Join(r.source, "sdk", "python", "src"))
}

// listPythonNames runs sdk/python/tests/names.py, which explains the lines, for the package in a directory.
func listPythonNames(t *testing.T, dir string) (names []string) {
	t.Helper()
	python, sdk := harness.Need(t, "sdk/python/.venv/bin/python"), filepath.Join(harness.Root(t), "sdk", "python")
	for line := range strings.Lines(harness.Output(t, sdk, python, "-B", "tests/names.py", dir)) {
		names = append(names, "py "+strings.TrimSpace(line))
	}
	return names
}

// TestPromisesOfPythonCanBreak checks which changes of a package break a promise.
func TestPromisesOfPythonCanBreak(t *testing.T) {
	harness.ReleaseTier(t)
	harness.Parallel(t, harness.Busy)
	changes := map[string]struct {
		released, today string
		breaks          bool
	}{
		"removed_function":  {"def X(): ...", "", true},
		"removed_method":    {"class X:\n def m(self): ...", "class X: ...", true},
		"removed_attribute": {"class X:\n def __init__(self):\n  self.a = 1", "class X:\n def __init__(self): ...", true},
		"removed_base":      {"class X(ValueError): ...", "class X(Exception): ...", true},
		"renamed_parameter": {"def X(a=1): ...", "def X(b=1): ...", true},
		"moved_parameter":   {"def X(a=1, b=1): ...", "def X(b=1, a=1): ...", true},
		"only_keyword":      {"def X(a): ...", "def X(*, a): ...", true},
		"required_option":   {"def X(*, a=1): ...", "def X(*, a): ...", true},
		"needs_await":       {"def X(): ...", "async def X(): ...", true},

		"changed_inherited": {"class _B:\n def m(self, a=1): ...\nclass X(_B): ...\nclass Y(_B): ...",
			"class _B:\n def m(self, a=1): ...\nclass X(_B): ...\nclass Y(_B):\n def m(self): ...", true},

		"added_option":       {"def X(a): ...", "def X(a, b=1, *, c=1): ...", false},
		"optional_parameter": {"def X(a): ...", "def X(a=1): ...", false},
		"added_method":       {"class X: ...", "class X:\n def m(self): ...", false},
	}
	released, today := fstest.MapFS{"mainstem/__init__.py": {}}, fstest.MapFS{"mainstem/__init__.py": {}}
	for name, change := range changes {
		released["mainstem/"+name+".py"] = &fstest.MapFile{Data: []byte(change.released)}
		today["mainstem/"+name+".py"] = &fstest.MapFile{Data: []byte(change.today)}
	}
	list := func(files fstest.MapFS) []string {
		dir := t.TempDir()
		if err := os.CopyFS(dir, files); err != nil {
			t.Fatal(err)
		}
		return listPythonNames(t, dir)
	}
	// Several of the functions and classes are equal, so the record has references for them.
	record := withoutReferences(t, withReferences(list(released)))
	broken := strings.Join(parseExports(t, list(today)).broken(t, record), "\n")
	for name, change := range changes {
		if got := strings.Contains(broken, "py mainstem."+name+" "); got != change.breaks {
			t.Errorf("%s: breaks a promise: %t, want %t", name, got, change.breaks)
		}
	}
}
