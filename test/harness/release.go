package harness

import (
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Releases returns the commits in test/releases/commits.txt, oldest first.
func Releases(t testing.TB) (commits []string) {
	t.Helper()
	list, err := os.ReadFile(filepath.Join(Root(t), "test", "releases", "commits.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			commits = append(commits, line)
		}
	}
	if len(commits) == 0 {
		t.Fatal("test/releases/commits.txt lists no commit")
	}
	return commits
}

// BuildRelease returns the source code and the program of a commit. A commit never changes, so both stay in the cache
// directory of the user. The source code gets today's module path, so that today's test files compile in it.
func BuildRelease(t testing.TB, commit string) (source, program string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	module := Module(t)
	source = filepath.Join(cache, "mainstem", "releases", commit+"-"+url.PathEscape(module))
	program = filepath.Join(source, "bin", "mainstem")
	defer lockFile(t, source+".lock").Close() // Several suites need the same release at the same time.
	if _, err := os.Stat(program); err == nil {
		return source, program
	}
	// A build can be interrupted, so the directory appears only when it is complete.
	staged := fmt.Sprint(source, ".", rand.Text())
	if err := os.MkdirAll(staged, 0o755); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(staged)
	BuildCommit(t, commit, staged, filepath.Join(staged, "bin", "mainstem"))
	if strings.TrimSpace(Output(t, staged, "go", "list", "-m")) != module {
		Output(t, staged, "make", "-f", filepath.Join(Root(t), "Makefile"), "rename-module", "MODULE="+module)
	}
	if err := os.Rename(staged, source); err != nil {
		t.Fatalf("%v; delete %s", err, source)
	}
	return source, program
}

// lockFile waits for an exclusive lock, which ends when the file is closed.
func lockFile(t testing.TB, path string) *os.File {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		f.Close()
		t.Fatalf("lock %s: %v", path, err)
	}
	return f
}

// Output runs a program in a directory, and returns its standard output. A failure ends the test.
func Output(t testing.TB, dir, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}
