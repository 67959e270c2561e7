package durable

import (
	"errors"

	"golang.org/x/sys/unix"
)

// idOf does not ask for the times of the file. After such a question, Linux 6.13 and later give the next write a new
// time, which the file system must add to its journal. With a check after each write, a small append was a tenth slower.
func idOf(path string) (fileID, error) {
	var s unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO, &s)
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EINTR) { // Old containers forbid statx.
		return idFromStat(path)
	}
	return fileID{device: unix.Mkdev(s.Dev_major, s.Dev_minor), inode: s.Ino}, err
}
