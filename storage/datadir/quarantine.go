package datadir

import (
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// QuarantinePrefix begins the name of each subdirectory to which a recovery has moved old data.
const QuarantinePrefix = "quarantine-"

// Quarantines returns the sorted paths of the quarantines within the directory. A store that is a mount point has its own.
// It omits the folders that it cannot read.
func (d Dir) Quarantines(fs vfs.FS) (paths []string) {
	add := func(folder, prefix string) {
		names, _ := fs.List(folder)
		for _, name := range names {
			if strings.HasPrefix(name, QuarantinePrefix) {
				paths = append(paths, fs.PathJoin(prefix, name))
			}
		}
	}
	add(string(d), "")
	for _, store := range d.stores() {
		add(store, fs.PathBase(store))
	}
	slices.Sort(paths)
	return paths
}
