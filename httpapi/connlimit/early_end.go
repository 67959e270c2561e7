package connlimit

import (
	"bytes"
	"errors"
	"net/http"
	"os"

	"github.com/prometheus/client_golang/prometheus"
)

// net/http applies three limits before it calls a handler, and has no hook for them. A conn therefore recognises them
// by their effect on the socket.

// earlyEnds counts the connections that these limits have closed.
type earlyEnds struct{ idle, slowHeader, largeHeader prometheus.Counter }

func newEarlyEnds(cfg Config) earlyEnds {
	closed := prometheus.NewCounterVec(prometheus.CounterOpts{Name: cfg.MetricsPrefix + "_closed_total",
		Help: "HTTP/1.1 connections that a limit has closed before a request. limits.max_header_bytes counts only without TLS."},
		[]string{"limit"})
	cfg.Metrics.MustRegister(closed)
	return earlyEnds{closed.WithLabelValues("server.idle_timeout"), closed.WithLabelValues("server.read_header_timeout"),
		closed.WithLabelValues("limits.max_header_bytes")}
}

var headerTooLarge = []byte("HTTP/1.1 431 ")

// Read implements net.Conn. A timeout counts only if no data follows it, because the fast path also has short ones.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	if n > 0 {
		c.hasInput.Store(true)
		c.endedBy.Store(nil)
	} else if errors.Is(err, os.ErrDeadlineExceeded) {
		c.noteTimeout()
	}
	return n, err
}

func (c *conn) noteTimeout() {
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case c.state == http.StateIdle && !c.hasInput.Load():
		c.endedBy.Store(&l.ends.idle)
	case isWaiting(c.state):
		c.endedBy.Store(&l.ends.slowHeader)
	}
}

// Write implements net.Conn. Only the first write after a request can be a status line, and all others are data.
func (c *conn) Write(b []byte) (int, error) {
	if c.hasInput.Swap(false) && bytes.HasPrefix(b, headerTooLarge) {
		c.listener.ends.largeHeader.Inc()
	}
	return c.TCPConn.Write(b)
}

// countEnd is called when the connection is closed.
func (c *conn) countEnd() {
	if limit := c.endedBy.Swap(nil); limit != nil {
		(*limit).Inc()
	}
}
