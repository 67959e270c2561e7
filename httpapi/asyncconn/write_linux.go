//go:build !race

package asyncconn

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// rawBytesMax limits a write that the Go scheduler does not see. The garbage collector waits for such a
// write, so it must be short.
const rawBytesMax = 16 << 10

// write writes b, which is not empty, to a non-blocking socket. A small write bypasses the scheduler, which
// would give the processor to another thread during a series of system calls. sendto also skips the checks
// that write makes for files.
func write(fd uintptr, b []byte) (int, error) {
	if len(b) > rawBytesMax {
		return unix.Write(int(fd), b)
	}
	n, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)),
		unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
