package harness

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Edit replaces a text in a source file. The file must contain Before exactly once.
type Edit struct{ File, Before, After string }

// BuildEdited builds the program with edits and returns its path. It does not change the source
// files.
func BuildEdited(t testing.TB, edits ...Edit) string {
	t.Helper()
	dir, top := t.TempDir(), Root(t)
	overlay, err := Overlay(top, dir, ApplyEdits(t, edits...))
	if err != nil {
		t.Fatal(err)
	}
	return BuildProgram(t, top, filepath.Join(dir, "mainstem"), "-overlay", overlay)
}

// ApplyEdits returns the changed content of the edited files by path. It fails the test if an edit
// does not match the source code.
func ApplyEdits(t testing.TB, edits ...Edit) map[string]string {
	t.Helper()
	top, texts := Root(t), map[string]string{}
	for _, e := range edits {
		if _, known := texts[e.File]; !known {
			b, err := os.ReadFile(filepath.Join(top, e.File))
			if err != nil {
				t.Fatal(err)
			}
			texts[e.File] = string(b)
		}
		if n := strings.Count(texts[e.File], e.Before); n != 1 {
			t.Fatalf("%q occurs %d times in %s, want once; update the edit", e.Before, n, e.File)
		}
		texts[e.File] = strings.Replace(texts[e.File], e.Before, e.After, 1)
	}
	return texts
}

// Overlay returns the path of a file for the -overlay flag of the go tool, which then uses texts
// instead of the content of files below top. It writes its files to dir.
func Overlay(top, dir string, texts map[string]string) (path string, err error) {
	replace := map[string]string{}
	for file, text := range texts {
		to := filepath.Join(dir, strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(to, []byte(text), 0o644); err != nil {
			return "", err
		}
		replace[filepath.Join(top, file)] = to
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, b, 0o644)
}

// BuildProgram builds the program in the directory top. It uses the same flags as make build, so
// that the go tool finds the dependencies in its cache.
func BuildProgram(t testing.TB, top, to string, args ...string) string {
	t.Helper()
	start := time.Now()
	cmd := exec.Command("go", append(append([]string{"build", "-trimpath"}, args...), "-o", to, "./cmd/mainstem")...)
	cmd.Dir = top
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", top, err, out)
	}
	t.Logf("built in %v", time.Since(start).Round(time.Second))
	return to
}

// BuildCommit extracts a commit of this repository into the directory source, and builds its program at the path to.
func BuildCommit(t testing.TB, commit, source, to string) string {
	t.Helper()
	archive := filepath.Join(t.TempDir(), "source.tar")
	if out, err := exec.Command("git", "-C", Root(t), "archive", "--output", archive, commit).CombinedOutput(); err != nil {
		t.Fatalf("git archive: %v: %s\nIn a clone without history, run git fetch --unshallow.", err, out)
	}
	if out, err := exec.Command("tar", "-C", source, "-xf", archive).CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
	return BuildProgram(t, source, to, "-buildvcs=false", "-ldflags=-s -w")
}
