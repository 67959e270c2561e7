package connlimit

import (
	"context"
	"errors"
	"net"

	"golang.org/x/sys/unix"

	"mainstem/httpapi/stall"
)

// http2UnsentBytesMax limits the data in the kernel that waits for a slow client. With HTTP/2, only the end
// of a write shows the progress of a response, and a full buffer of the usual size delays it for too long.
const http2UnsentBytesMax = 32 << 10

// setOptions makes the kernel close a connection whose peer has not acknowledged data for UnackedTimeout.
// Nothing else detects such a client during a small response.
func setOptions(tcp *net.TCPConn, cfg Config) error {
	return control(tcp, func(fd int) error {
		err := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(cfg.UnackedTimeout.Milliseconds()))
		if err == nil && cfg.HTTP2 {
			err = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, http2UnsentBytesMax)
		}
		return err
	})
}

func withSocket(ctx context.Context, c *conn) context.Context { return stall.WithSocket(ctx, c) }

// Acked implements stall.Socket. It returns 0 if the connection has ended.
func (c *conn) Acked() (n uint64) {
	_ = control(c.TCPConn, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			n = info.Bytes_acked
		}
		return err
	})
	return n
}

// HasLeft implements stall.Socket.
func (c *conn) HasLeft() (hasLeft bool) {
	_ = control(c.TCPConn, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		hasLeft = err == nil && info.State != unix.BPF_TCP_ESTABLISHED
		return err
	})
	return hasLeft
}

func control(tcp *net.TCPConn, f func(fd int) error) error {
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) { failed = f(int(fd)) })
	return errors.Join(err, failed)
}
