package durable

import (
	"math"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// awaitWriteback makes the kernel try to write all changed pages of a file. It discards the result.
func awaitWriteback(fd uintptr) {
	if fd != vfs.InvalidFd {
		_ = unix.SyncFileRange(int(fd), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	}
}

const (
	ioctlFiemap   = 0xc020660b // FS_IOC_FIEMAP
	extentDelayed = 0x4        // FIEMAP_EXTENT_DELALLOC
)

// extentMap is the argument of ioctlFiemap.
type extentMap struct {
	start, length         uint64
	_, found, capacity, _ uint32
	extents               [64]struct {
		start, _, length uint64
		_                [2]uint64
		flags            uint32
		_                [3]uint32
	}
}

// unplacedBlocks returns the parts of a file that have no place on the disk, up to its size. It returns nothing if the
// file system does not tell.
func unplacedBlocks(fd uintptr) (spans []span) {
	var stat unix.Stat_t
	if fd == vfs.InvalidFd || unix.Fstat(int(fd), &stat) != nil {
		return nil
	}
	for next := int64(0); next < stat.Size; {
		m := extentMap{start: uint64(next), length: math.MaxInt64}
		m.capacity = uint32(len(m.extents))
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, ioctlFiemap, uintptr(unsafe.Pointer(&m)))
		if errno != 0 || m.found == 0 {
			break
		}
		for _, e := range m.extents[:m.found] {
			if next = int64(e.start + e.length); e.flags&extentDelayed != 0 {
				spans = append(spans, span{int64(e.start), min(next, stat.Size)})
			}
		}
	}
	return spans
}
