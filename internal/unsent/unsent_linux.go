package unsent

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Limit is a Control function for net.Dialer. It applies BytesMax to a socket.
func Limit(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		// The connection also works without the option.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, BytesMax)
	})
}
