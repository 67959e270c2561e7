package datadir

import (
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// QuarantinePrefix begins the name of each subdirectory to which a recovery has moved old data.
const QuarantinePrefix = "quarantine-"

// Quarantines returns the sorted names of the quarantines. It returns none if it cannot read the directory.
func (d Dir) Quarantines(fs vfs.FS) []string {
	names, _ := fs.List(string(d))
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, QuarantinePrefix) })
}
