package fastpath

import (
	"crypto/tls"
	"net"
	"syscall"
)

// socket is a connection of net/http, with or without TLS.
type socket interface {
	net.Conn
	CloseWrite() error
}

// returnedConn is a connection that net/http gets back. Read first returns the input that the fast path has not used.
type returnedConn struct {
	socket
	unread []byte
}

// returnedTCP and returnedTLS add the methods that net/http and handlers expect of each kind of connection.
type (
	returnedTCP struct {
		*returnedConn
		syscall.Conn
	}
	returnedTLS struct{ *returnedConn }
)

func returned(s socket, unread []byte) net.Conn {
	c := &returnedConn{s, unread}
	switch s := s.(type) {
	case *tls.Conn:
		return returnedTLS{c}
	case syscall.Conn:
		return returnedTCP{c, s}
	}
	return c
}

// ConnectionState lets net/http set the field TLS of requests.
func (c returnedTLS) ConnectionState() tls.ConnectionState {
	return c.socket.(*tls.Conn).ConnectionState()
}

// original returns the socket of a connection that net/http has got back, with the input that it has not read.
func (c *returnedConn) original() (socket, []byte) { return c.socket, c.unread }

// NetConn returns the original connection, like the method of tls.Conn.
func (c *returnedConn) NetConn() net.Conn { return c.socket }

func (c *returnedConn) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.socket.Read(b)
	}
	n := copy(b, c.unread)
	if c.unread = c.unread[n:]; len(c.unread) == 0 {
		c.unread = nil // frees the buffer
	}
	return n, nil
}

// singleListener accepts one connection.
type singleListener struct {
	conn     net.Conn
	accepted bool
}

func (l *singleListener) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *singleListener) Close() error   { return nil }
func (l *singleListener) Addr() net.Addr { return l.conn.LocalAddr() }
