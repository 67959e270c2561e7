package durable

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// PunchHole sets n bytes of a file to zero and frees their blocks. It does not change the size of the file.
// The error is errors.ErrUnsupported if the file system has no holes.
func PunchHole(fd uintptr, at, n int64) error {
	for {
		err := unix.Fallocate(int(fd), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, n)
		if err != unix.EINTR {
			return os.NewSyscallError("fallocate", err)
		}
	}
}

// AllocatedBytes returns the size of a file without its holes.
func AllocatedBytes(info os.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Blocks * 512
	}
	return info.Size()
}
