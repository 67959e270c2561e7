package durable

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// awaitWriteback makes the kernel try to write all changed pages of f, which it can then drop. It discards the result.
func awaitWriteback(f vfs.File) {
	if f.Fd() != vfs.InvalidFd {
		_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	}
}

// dropCache asks the kernel to remove n bytes of f from its cache, or all bytes from at on if n is 0.
func dropCache(f vfs.File, at, n int64) {
	if f.Fd() != vfs.InvalidFd {
		_ = unix.Fadvise(int(f.Fd()), at, n, unix.FADV_DONTNEED)
	}
}
