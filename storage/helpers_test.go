package storage

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var errDisk = errors.New("input/output error")

// must1 returns a function that returns its first argument. It fails the test if the second one is
// an error.
func must1[T any](t testing.TB) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// files returns the paths of all files below dir.
func files(t *testing.T, fs vfs.FS, dir string) (paths []string) {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		info, err := fs.Stat(path)
		if errors.Is(err, os.ErrNotExist) { // Pebble deletes obsolete tables in the background.
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			paths = append(paths, files(t, fs, path)...)
			continue
		}
		paths = append(paths, path)
	}
	return paths
}

// pathsWith returns the paths that contain part.
func pathsWith(paths []string, part string) (found []string) {
	for _, p := range paths {
		if strings.Contains(p, part) {
			found = append(found, p)
		}
	}
	return found
}
