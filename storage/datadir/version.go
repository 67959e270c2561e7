package datadir

import (
	"fmt"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

const (
	// versionFormat never changes, because older versions read the file. It is not a document of durable.WriteJSON,
	// which they may be unable to read.
	versionFormat   = "mainstem %q, feature level %d\n"
	versionBytesMax = 256
)

// Version is a version of the program. A data directory records the newest one that has used it or sent it data,
// so that an older one can name it. The record is only for messages, and can be lost.
type Version struct {
	Name  string
	Level byte // the highest feature level that it supports
}

// version is in the folder of a store, so that a recovery moves it away together with the data.
func (d Dir) version() string { return filepath.Join(d.Stable(), "version") }

// NewestVersion returns the recorded version, or the zero value if the record is missing or damaged.
func NewestVersion(fs vfs.FS, dir Dir) (v Version) {
	text, err := durable.ReadFile(fs, dir.version(), versionBytesMax)
	if err == nil {
		_, err = fmt.Sscanf(string(text), versionFormat, &v.Name, &v.Level)
	}
	if err != nil {
		return Version{}
	}
	return v
}

// RecordVersion records a version, unless one with a higher level has used the directory.
func RecordVersion(fs vfs.FS, dir Dir, v Version) error {
	if recorded := NewestVersion(fs, dir); recorded == v || recorded.Level > v.Level {
		return nil
	}
	return durable.WriteFile(fs, dir.version(), fmt.Appendf(nil, versionFormat, v.Name, v.Level))
}
