package datadir

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// CheckWritable returns an error if this process may not create files in the directory or in those of its stores. It
// writes nothing. The stores themselves detect that a directory is missing.
func (d Dir) CheckWritable() error {
	for _, path := range []string{string(d), d.Log(), d.Stable(), d.Database(), d.Snapshots()} {
		if err := unix.Access(path, unix.W_OK|unix.X_OK); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// Inodes returns the number of free inodes and of all inodes on the one of Disks with the smallest share of free ones. Both
// are 0 if no file system has such a limit.
func (d Dir) Inodes() (free, total uint64, err error) {
	for _, disk := range d.Disks() {
		var s unix.Statfs_t
		if err := unix.Statfs(disk.Path, &s); err != nil {
			return 0, 0, fmt.Errorf("measure the disk of %s: %w", disk.Path, err)
		}
		if total == 0 || s.Files > 0 && float64(s.Ffree)/float64(s.Files) < float64(free)/float64(total) {
			free, total = s.Ffree, s.Files
		}
	}
	return free, total, nil
}
