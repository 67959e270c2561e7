//go:build !race

package connlimit

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Small reads and writes bypass the Go scheduler, which would give the processor to another thread during a series of system
// calls. recvfrom and sendto also skip the checks that read and write make for files. The race detector does not see the order
// that such calls establish, so it gets the usual ones.

// rawBytesMax keeps these calls short, because the garbage collector waits for them.
const rawBytesMax = 16 << 10

// transfer is one read or write. It is reused together with its function, which would otherwise be allocated each time.
type transfer struct {
	call  uintptr // the number of the system call
	data  []byte
	n     int
	errno unix.Errno
	try   func(fd uintptr) (isDone bool)
}

var transfers = sync.Pool{New: func() any {
	t := new(transfer)
	t.try = func(fd uintptr) bool {
		for {
			n, _, errno := unix.RawSyscall6(t.call, fd, uintptr(unsafe.Pointer(&t.data[0])), uintptr(len(t.data)),
				unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0)
			if errno != unix.EINTR {
				t.n, t.errno = int(n), errno
				return errno != unix.EAGAIN
			}
		}
	}
	return t
}}

// receive is net.TCPConn.Read.
func (c *conn) receive(b []byte) (int, error) {
	if len(b) == 0 || len(b) > rawBytesMax {
		return c.TCPConn.Read(b)
	}
	n, err := c.transfer("read", unix.SYS_RECVFROM, b)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// send is net.TCPConn.Write for one writer at a time.
func (c *conn) send(b []byte) (int, error) {
	if len(b) == 0 || len(b) > rawBytesMax {
		return c.TCPConn.Write(b)
	}
	n, err := c.transfer("write", unix.SYS_SENDTO, b)
	if n == len(b) || err != nil {
		return n, err
	}
	rest, err := c.TCPConn.Write(b[n:])
	return n + rest, err
}

// transfer waits until one system call has transferred data. Its errors are those of net.TCPConn, which net/http examines.
func (c *conn) transfer(operation string, call uintptr, b []byte) (n int, err error) {
	t := transfers.Get().(*transfer)
	t.call, t.data = call, b
	if call == unix.SYS_RECVFROM {
		err = c.raw.Read(t.try)
	} else {
		err = c.raw.Write(t.try)
	}
	n, errno := t.n, t.errno
	t.data = nil
	transfers.Put(t)
	switch {
	case err != nil:
		err = errors.Unwrap(err) // a *net.OpError with another operation
	case errno != 0:
		err = os.NewSyscallError(operation, errno)
	default:
		return n, nil
	}
	return 0, &net.OpError{Op: operation, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}
