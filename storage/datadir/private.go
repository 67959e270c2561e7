package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// othersMask has the permissions of the group and of all other users.
const othersMask fs.FileMode = 0o077

// MakePrivate removes the permissions of other users from a data directory and from all files in
// it. It continues after an error and returns the first one.
func MakePrivate(dir Dir) (first error) {
	_ = filepath.WalkDir(string(dir), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && entry.Name() == lostAndFound { // It belongs to root.
			return fs.SkipDir
		}
		if err == nil {
			err = makeFilePrivate(path, entry)
		}
		if first == nil && !errors.Is(err, fs.ErrNotExist) {
			first = err
		}
		return nil
	})
	return first
}

func makeFilePrivate(path string, entry fs.DirEntry) error {
	info, err := entry.Info()
	if err != nil || info.Mode()&fs.ModeSymlink != 0 || info.Mode().Perm()&othersMask == 0 {
		return err
	}
	return os.Chmod(path, info.Mode().Perm()&^othersMask)
}
