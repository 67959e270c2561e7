package server

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"mainstem/httpapi/attempts"
	"mainstem/internal/cors"
)

// This file passes the attempts that do not reach package httpapi to package attempts.

func (s *server) observeAttempts() {
	o := &attempts.Observer{Monitor: s.node.Vitals, Base: s.cfg.HTTP.BasePath + "/"}
	if s.credentials.clients.Required() {
		o.Clients = s.credentials.clients
	}
	s.attempts.Store(o)
}

// observePreflights precedes package forwarded, which removes names from the headers that a page asks for.
func (s *server) observePreflights(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodOptions {
			next.ServeHTTP(w, r)
			return
		}
		requested := r.Header.Get(cors.RequestHeaders)
		next.ServeHTTP(w, r)
		s.attempts.Load().Preflight(r, requested, w.Header())
	})
}

// portObserver implements connlimit.Observer.
type portObserver struct {
	server *server
	port   attempts.Port
}

// FirstInput also looks at the input that waits in the kernel, because the first read can have a single byte.
func (p portObserver) FirstInput(c *net.TCPConn, input []byte) {
	if p.port.Expects(input) {
		return
	}
	head := make([]byte, attempts.InputBytesMax)
	n := copy(head, input)
	if raw, err := c.SyscallConn(); err == nil && n < len(head) {
		_ = raw.Control(func(fd uintptr) { // An error means that the connection is closed.
			more, _, _ := unix.Recvfrom(int(fd), head[n:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
			n += max(more, 0)
		})
	}
	p.server.attempts.Load().Input(p.port, c.RemoteAddr().String(), head[:n])
}

func (p portObserver) HeaderTooLarge(c *net.TCPConn) {
	p.server.attempts.Load().HeaderTooLarge(p.port, c.RemoteAddr().String())
}

func (p portObserver) ClosedUnused(c *tls.Conn) { p.server.attempts.Load().ClosedUnused(c) }

// observedListener shows the first input of each connection to an observer.
type observedListener struct {
	net.Listener
	observer portObserver
}

func (l observedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if tcp, ok := c.(*net.TCPConn); ok {
		return &observedConn{TCPConn: tcp, observer: l.observer}, nil
	}
	return c, err
}

type observedConn struct {
	*net.TCPConn
	observer portObserver
	hasBegun atomic.Bool
}

func (c *observedConn) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	if n > 0 && !c.hasBegun.Load() {
		c.hasBegun.Store(true)
		c.observer.FirstInput(c.TCPConn, b[:n])
	}
	return n, err
}
