package objectstore

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// unsentBytesMax limits the data in the kernel that waits for a slow link. Only the end of a write shows
// the progress of an upload, and a full buffer of up to 4 MiB would look like a stall.
const unsentBytesMax = 128 << 10

func limitUnsent(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		// The connection also works without the option.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytesMax)
	})
}
