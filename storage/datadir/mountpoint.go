package datadir

import (
	"slices"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// lostAndFound is the folder that a new ext4 file system has.
const lostAndFound = "lost+found"

// listStore returns the names of the files of a store, or none if its folder is missing. The folder can be a mount point.
// It then exists before the store, and can have a quarantine and entries of the file system, such as ".snapshot".
func listStore(fs vfs.FS, folder string) ([]string, error) {
	names, err := fs.List(folder)
	if oserror.IsNotExist(err) {
		return nil, nil
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return name == lostAndFound || strings.HasPrefix(name, ".") || strings.HasPrefix(name, QuarantinePrefix)
	}), err
}
