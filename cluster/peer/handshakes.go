package peer

import (
	"net"
	"slices"
	"sync"
)

// handshakesMax limits the connections to the peer port whose handshake is unfinished. Anyone who
// reaches the port can open such connections, so they do not count towards connsMax.
const handshakesMax = 256

// handshakes holds the connections whose handshake, including that of TLS, is unfinished.
type handshakes struct {
	mu     sync.Mutex   // guards the fields below
	conns  []remoteConn // the oldest first
	closed bool
}

// remoteConn is a connection with the host of its other end.
type remoteConn struct {
	net.Conn
	host string
}

// begin adds a connection, or returns false after close. If there are too many connections, begin
// closes the oldest one from the address with the most. A handshake between nodes takes
// milliseconds, so an attacker who opens many connections displaces its own.
func (h *handshakes) begin(c net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return false
	}
	h.conns = append(h.conns, remoteConn{c, hostOf(c)})
	if len(h.conns) > handshakesMax {
		i := h.displaced()
		h.conns[i].Close()
		h.conns = slices.Delete(h.conns, i, i+1)
	}
	return true
}

// displaced returns the index of the connection to close. The lock is held.
func (h *handshakes) displaced() int {
	count, most := map[string]int{}, ""
	for _, c := range h.conns {
		count[c.host]++
		if count[c.host] > count[most] {
			most = c.host
		}
	}
	return slices.IndexFunc(h.conns, func(c remoteConn) bool { return c.host == most })
}

func hostOf(c net.Conn) string {
	addr := c.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// end removes a connection.
func (h *handshakes) end(c net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.conns = slices.DeleteFunc(h.conns, func(other remoteConn) bool { return other.Conn == c })
}

// unfinished returns the number of connections.
func (h *handshakes) unfinished() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.conns)
}

// close closes all connections. Later calls of begin return false.
func (h *handshakes) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	for _, c := range h.conns {
		c.Close()
	}
}
