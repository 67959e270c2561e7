package datadir

import (
	"io/fs"
	"os"
	"slices"
	"strings"

	"mainstem/internal/durable"
)

// ReplicaBytes returns the disk space of the database, the snapshots and the log. A file with several hard links counts
// once. Files that cannot be read do not count.
func (d Dir) ReplicaBytes() (bytes int64) {
	seen := map[int64][]fs.FileInfo{} // by the time of the last change, which all links of a file share
	count := func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && strings.HasPrefix(entry.Name(), QuarantinePrefix) {
			return fs.SkipDir
		}
		if err != nil || entry.IsDir() {
			return nil
		}
		if info, err := entry.Info(); err == nil {
			at := info.ModTime().UnixNano()
			if !slices.ContainsFunc(seen[at], func(other fs.FileInfo) bool { return os.SameFile(info, other) }) {
				seen[at] = append(seen[at], info)
				bytes += durable.AllocatedBytes(info)
			}
		}
		return nil
	}
	for _, dir := range [...]string{d.Database(), d.Snapshots(), d.Log()} {
		_ = fs.WalkDir(os.DirFS(dir), ".", count) // count returns no error.
	}
	return bytes
}
