package asyncconn

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// discardBytesMax limits how much unread input Close discards. If input is left, the kernel resets the
// connection, and the peer may lose the end of the output.
const discardBytesMax = 64 << 10

// Conn is a connection with non-blocking writes. Only one goroutine at a time may use it.
type Conn struct {
	table  *connTable // contains the connection until Close
	conn   net.Conn
	raw    syscall.RawConn
	wake   func()
	number uint64
	closed atomic.Bool // by the peer
	full   atomic.Bool // the send buffer is full; call wake when it has space

	// The state of one Write. It is part of Conn so that Write does not allocate.
	attempt func(fd uintptr) (done bool)
	out     []byte
	sent    int
	err     error
}

func newConn(table *connTable, conn net.Conn, raw syscall.RawConn, wake func()) *Conn {
	c := &Conn{table: table, conn: conn, raw: raw, wake: wake}
	c.attempt = c.send
	return c
}

// Closed reports whether the peer has closed or reset the connection.
func (c *Conn) Closed() bool { return c.closed.Load() }

// Write sends as much of b as the send buffer has space for. If n is less than len(b), wake is called
// when there is space again.
func (c *Conn) Write(b []byte) (n int, err error) {
	c.full.Store(false)
	c.out, c.sent, c.err = b, 0, nil
	err = c.raw.Write(c.attempt)
	c.out = nil
	return c.sent, errors.Join(err, c.err)
}

// send writes until everything is sent or the send buffer is full. It sets full and then tries once
// more, so that it cannot miss an event of the poller.
func (c *Conn) send(fd uintptr) bool {
	for len(c.out) > 0 {
		n, err := write(fd, c.out)
		switch {
		case err == unix.EINTR:
		case err == unix.EAGAIN:
			if c.full.Swap(true) {
				return true
			}
		case err != nil:
			c.err = err
			return true
		default:
			c.sent += n
			c.out = c.out[n:]
		}
	}
	c.full.Store(false)
	return true
}

// handle processes events of the poller.
func (c *Conn) handle(events uint32) {
	if events&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
		c.closed.Store(true)
		c.wake()
		return
	}
	if c.full.Load() {
		c.wake()
	}
}

// ResetOnClose makes Close discard unsent data and reset the connection.
func (c *Conn) ResetOnClose() {
	_ = c.raw.Control(func(fd uintptr) { // Both calls fail only if the connection has ended.
		_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	})
}

// Close closes the connection. The kernel still delivers what was written.
func (c *Conn) Close() error {
	c.table.remove(c)
	if !c.Closed() {
		c.discardInput()
	}
	return c.conn.Close() // this also removes it from the epoll set
}

func (c *Conn) discardInput() {
	var b [4096]byte
	_ = c.raw.Read(func(fd uintptr) bool {
		for discarded := 0; discarded < discardBytesMax; {
			n, err := unix.Read(int(fd), b[:])
			if n <= 0 || err != nil {
				break
			}
			discarded += n
		}
		return true
	})
}

// connTable finds the connection to which an event belongs.
type connTable struct {
	mu    sync.Mutex       // guards the fields below
	conns map[uint64]*Conn // by number; nil after close
	last  uint64           // number of the newest connection; file descriptors are reused, numbers are not
}

// add assigns a number to c. It returns false after close.
func (t *connTable) add(c *Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.conns == nil {
		return false
	}
	t.last++
	c.number = t.last
	t.conns[c.number] = c
	return true
}

// get returns nil if the connection was removed.
func (t *connTable) get(number uint64) *Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.conns[number]
}

func (t *connTable) remove(c *Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.conns, c.number)
}

func (t *connTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conns = nil
}
