// Package pipenet connects the clients and servers of tests in memory. Unlike a socket, a pipe lets the virtual time of
// testing/synctest advance while a goroutine waits for it.
package pipenet

import (
	"context"
	"net"
	"sync"
)

// Listener is a net.Listener without a socket.
type Listener struct {
	conns   chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

// Listen returns a new listener. Call it inside the synctest bubble.
func Listen() *Listener { return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})} }

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener. It returns a loopback address, for which the certificate of httptest is valid.
func (*Listener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// Offer passes the server's end of a pipe to Accept. A closed listener closes the pipe instead.
func (l *Listener) Offer(conn net.Conn) {
	select {
	case l.conns <- conn:
	case <-l.closed:
		conn.Close()
	}
}

// Dial connects to the listener, whatever the address. It fits the DialContext of an http.Transport.
func (l *Listener) Dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	l.Offer(far)
	return near, nil
}
