package storage

import (
	"io"
	"os"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// openToRead opens a database or a checkpoint, and changes none of its files. Only its reads report damage.
func openToRead(fs vfs.FS, dir string) (*pebble.DB, error) {
	db, err := pebble.Open(dir, &pebble.Options{
		FS: readOnlyFS{fs}, ReadOnly: true, ErrorIfNotExists: true, CacheSize: defaultCacheBytes,
		Logger:        pebbleLogger{new(Config{Dir: dir}.withDefaults())},
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}},
	})
	if err != nil {
		return nil, openError(dir, err)
	}
	return db, nil
}

// readOnlyFS rejects all changes of a file system. Pebble creates a lock file even if it opens a
// database read-only, which would add a file to a snapshot. Lock does nothing here, because the
// data directory is locked.
type readOnlyFS struct{ vfs.FS }

func (readOnlyFS) Create(string, vfs.DiskWriteCategory) (vfs.File, error) {
	return nil, oserror.ErrPermission
}

func (readOnlyFS) OpenReadWrite(string, vfs.DiskWriteCategory, ...vfs.OpenOption) (vfs.File, error) {
	return nil, oserror.ErrPermission
}

func (readOnlyFS) ReuseForWrite(_, _ string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	return nil, oserror.ErrPermission
}

func (readOnlyFS) Link(_, _ string) error                 { return oserror.ErrPermission }
func (readOnlyFS) Remove(string) error                    { return oserror.ErrPermission }
func (readOnlyFS) RemoveAll(string) error                 { return oserror.ErrPermission }
func (readOnlyFS) Rename(_, _ string) error               { return oserror.ErrPermission }
func (readOnlyFS) Lock(string) (io.Closer, error)         { return io.NopCloser(nil), nil }
func (readOnlyFS) MkdirAll(_ string, _ os.FileMode) error { return oserror.ErrPermission }
