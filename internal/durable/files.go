package durable

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// TempSuffix is appended to the name of a file while WriteFile writes it. A crash can leave such a
// file.
const TempSuffix = ".tmp"

// MakeDir creates a directory and its missing parents. All of them are durable when it returns.
func MakeDir(fs vfs.FS, dir string) error {
	var missing []string
	for at := dir; ; at = fs.PathDir(at) {
		if _, err := fs.Stat(at); err == nil {
			break
		} else if !oserror.IsNotExist(err) {
			return err
		}
		missing = append(missing, at)
		if fs.PathDir(at) == at {
			break
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for i := len(missing) - 1; i >= 0; i-- {
		if err := SyncDir(fs, fs.PathDir(missing[i])); err != nil {
			return err
		}
	}
	return SyncDir(fs, dir)
}

// SyncDir makes the entries of a directory durable.
func SyncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		return errors.Join(fmt.Errorf("sync directory %s: %w", dir, err), d.Close())
	}
	return d.Close()
}

// WriteFile creates or replaces a file. After a crash the file has either the old or the new
// content. Once WriteFile has returned nil, it has the new content.
func WriteFile(fs vfs.FS, path string, data []byte) error {
	temp := path + TempSuffix
	if err := writeSynced(fs, temp, data); err != nil {
		return fmt.Errorf("write %s: %w", temp, err)
	}
	if err := fs.Rename(temp, path); err != nil {
		return err
	}
	return SyncDir(fs, fs.PathDir(path))
}

func writeSynced(fs vfs.FS, path string, data []byte) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	// vfs.File.Write may modify its argument.
	if _, err := f.Write(bytes.Clone(data)); err != nil {
		return errors.Join(err, f.Close())
	}
	return syncAndClose(f)
}

func syncAndClose(f interface {
	io.Closer
	Sync() error
}) error {
	if err := f.Sync(); err != nil {
		return errors.Join(err, f.Close())
	}
	return f.Close()
}

// ReadFile reads a file of at most max bytes. A longer file is corrupt.
func ReadFile(fs vfs.FS, path string, max int64) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.NewSectionReader(Salvage(f), 0, max+1))
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	if int64(len(data)) > max {
		return nil, Corruptf(path, "longer than %d bytes", max)
	}
	return data, nil
}

// CopyFile copies the content of a file into a new file and syncs it. The caller syncs the
// directory.
func CopyFile(fs vfs.FS, from, to string) error {
	src, err := fs.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := fs.Create(to, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err := io.Copy(dst, src); err != nil {
		return errors.Join(err, dst.Close())
	}
	return syncAndClose(dst)
}

// Exists reports whether there is a file or a directory at path.
func Exists(fs vfs.FS, path string) (bool, error) {
	_, err := fs.Stat(path)
	if oserror.IsNotExist(err) {
		return false, nil
	}
	return err == nil, err
}
