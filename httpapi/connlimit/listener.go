package connlimit

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster/vitals"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/body"
	"mainstem/httpapi/live"
	"mainstem/internal/metricset"
)

const (
	// The reserve has one step for each excess that package admit accepts, and one for operators.
	reserveSteps = admit.ExcessMax + 1
	// A step is a part of the limit within two bounds.
	stepFraction     = 64
	stepMin, stepMax = 16, 256

	// graceTime protects the first request of a connection from being replaced, so that a burst of connections waits in the
	// kernel instead of closing requests before they were read.
	graceTime         = 250 * time.Millisecond
	gracePollInterval = time.Millisecond
	// gracePause is the time without any grace after the listener has waited in vain. All new connections wait in one queue,
	// so a grace for each silent one would delay probes and appends by seconds.
	gracePause = 2 * time.Second
)

// Config configures a Listener.
type Config struct {
	Max int // connections with a request; see Reserve
	// ReplaceActive makes all connections replaceable, also while they serve requests. There is no reserve then.
	ReplaceActive bool
	// UnackedTimeout is the time after which a client that acknowledges no data is disconnected.
	UnackedTimeout time.Duration
	HTTP2          bool // clients may use HTTP/2
	Metrics        prometheus.Registerer
	MetricsPrefix  string // of the names of the metrics
}

// Listener is a TCP listener with a limit for open connections. A connection is held while it serves a request, and
// replaceable while it has none, or waits for a body that no handler reads. The last step of the reserve is never held, so a
// new connection can always replace one: the oldest of the address that has the most replaceable ones.
type Listener struct {
	net.Listener
	cfg               Config
	openMax, heldMax  int
	replaced, refused prometheus.Counter
	ends              earlyEnds

	mu     sync.Mutex // guards the rest, and the state of each connection
	open   int
	active int // connections that are new or serve a request
	held   int
	conns  replaceable

	awaited   *conn     // whose grace delays the next connection, or nil
	graceFrom time.Time // the end of the last gracePause
}

// Reserve returns the number of connections that a Listener accepts in addition to its limit.
func Reserve(limit int) int { return reserveSteps * step(limit) }

func step(limit int) int { return min(max(limit/stepFraction, stepMin), stepMax) }

// New returns a Listener that accepts the connections of l. The http.Server that uses it must have the
// hooks Track and ConnContext.
func New(l net.Listener, cfg Config) *Listener {
	c := &Listener{Listener: l, cfg: cfg, openMax: cfg.Max, ends: newEarlyEnds(cfg)}
	if !cfg.ReplaceActive {
		c.openMax += Reserve(cfg.Max)
		c.heldMax = c.openMax - step(cfg.Max)
	}
	c.replaced = prometheus.NewCounter(prometheus.CounterOpts{
		Name: cfg.MetricsPrefix + "_replaced_total",
		Help: "Connections that were closed for a new one because the limit was reached.",
	})
	c.refused = prometheus.NewCounter(prometheus.CounterOpts{
		Name: cfg.MetricsPrefix + "_refused_total", Help: "Connections that were refused because the limit was reached."})
	cfg.Metrics.MustRegister(c.replaced, c.refused,
		metricset.Gauge(cfg.MetricsPrefix, "Number of open connections.", func() float64 {
			c.mu.Lock()
			defer c.mu.Unlock()
			return float64(c.open)
		}),
		metricset.Gauge(cfg.MetricsPrefix+"_max", "Maximum number of open connections, without a reserve.",
			func() float64 { return float64(cfg.Max) }))
	return c
}

// Watch shows the use of the limit in m. Only held connections count, because new ones replace the others.
func (c *Listener) Watch(m *vitals.Monitor) {
	m.WatchLimit(vitals.Connections, int64(c.cfg.Max), func() int64 {
		c.mu.Lock()
		defer c.mu.Unlock()
		return int64(min(c.held, c.cfg.Max))
	})
}

// Accept implements net.Listener.
func (c *Listener) Accept() (net.Conn, error) {
	accepted, err := c.Listener.Accept()
	if err != nil {
		return nil, err
	}
	tcp, ok := accepted.(*net.TCPConn)
	if !ok {
		return nil, fmt.Errorf("%T is not a TCP connection", accepted)
	}
	_ = setOptions(tcp, c.cfg) // an error means that the connection has failed
	for {
		if conn := c.admit(tcp); conn != nil {
			return conn, nil
		}
		time.Sleep(gracePollInterval)
	}
}

// admit counts a new connection. It returns nil if this would replace a connection within its graceTime.
func (c *Listener) admit(tcp *net.TCPConn) *conn {
	c.mu.Lock()
	var replaced *conn
	if c.open >= c.openMax {
		replaced = c.conns.next()
		if c.awaits(replaced) {
			c.mu.Unlock()
			return nil
		}
		c.remove(replaced)
	}
	c.awaited = nil
	c.open++
	addr := admit.ClientAddr(tcp.RemoteAddr().(*net.TCPAddr).AddrPort().Addr())
	admitted := &conn{TCPConn: tcp, listener: c, accepted: time.Now(), state: http.StateClosed, addr: c.conns.open(addr)}
	c.setState(admitted, http.StateNew)
	c.mu.Unlock()
	if replaced != nil {
		c.replaced.Inc()
		_ = replaced.TCPConn.Close() // net/http closes it again
	}
	return admitted
}

// awaits reports whether a new connection must wait for the first request of a replaceable one. The caller holds mu.
func (c *Listener) awaits(oldest *conn) bool {
	now := time.Now()
	switch {
	case oldest.state == http.StateIdle || now.Before(c.graceFrom):
		return false
	case now.Sub(oldest.accepted) < graceTime:
		c.awaited = oldest
		return true
	case oldest == c.awaited:
		c.graceFrom = now.Add(gracePause)
	}
	return false
}

// Track is the ConnState hook of the http.Server.
func (c *Listener) Track(nc net.Conn, s http.ConnState) {
	tracked := connOf(nc)
	if tracked == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setState(tracked, s)
}

// ConnContext is a hook of the http.Server. It makes a connection replaceable while the
// connection waits for a body that no handler reads, and resets it if it is closed within an SSE event.
// It also shows the connection to package admit, and lets package stall measure the progress of the client.
func (c *Listener) ConnContext(ctx context.Context, nc net.Conn) context.Context {
	tracked := connOf(nc)
	if tracked == nil {
		return ctx
	}
	ctx = live.WithEventFlag(withSocket(admit.WithConnection(ctx, tracked), tracked), &tracked.inEvent)
	return body.OnUnread(ctx, func(waits bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !tracked.removed {
			c.setNeeded(tracked, !waits)
		}
	})
}

// Active returns the number of connections that serve a request or may receive one at any moment.
// http.Server.Shutdown drops an HTTP/1 request that arrives after the call.
func (c *Listener) Active() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active
}

// CloseUnused closes the connections that have not sent a request yet, such as the spare ones of a client's pool. It is a hook
// for RegisterOnShutdown: http.Server.Shutdown would wait five seconds for them, and then still drop an HTTP/1 request.
func (c *Listener) CloseUnused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tracked := range c.conns.all() {
		if tracked.state == http.StateNew {
			_ = tracked.TCPConn.Close() // net/http closes it again
		}
	}
}

// setState changes the state of a connection. The caller holds mu.
func (c *Listener) setState(tracked *conn, s http.ConnState) {
	if tracked.removed {
		return
	}
	if isActive(tracked.state) {
		c.active--
	}
	if isActive(s) {
		c.active++
	}
	c.setNeeded(tracked, s == http.StateActive || s == http.StateHijacked)
	tracked.state = s
}

// setNeeded holds a connection if it is needed and there is room, and otherwise makes it replaceable. The caller holds mu.
func (c *Listener) setNeeded(tracked *conn, isNeeded bool) {
	rank := int(tracked.rank.Load())
	switch {
	case rank > 0 && isNeeded:
		rank = min(rank, c.held)
	case rank > 0:
		c.held--
		rank = 0
		tracked.isClaimed.Store(false)
	case isNeeded && c.held < c.heldMax:
		c.held++
		rank = c.held
	}
	tracked.rank.Store(int64(rank))
	c.conns.set(tracked, rank == 0)
}

func isActive(s http.ConnState) bool { return s == http.StateNew || s == http.StateActive }

func isWaiting(s http.ConnState) bool { return s == http.StateNew || s == http.StateIdle }

// remove stops counting a connection. The caller holds mu.
func (c *Listener) remove(tracked *conn) {
	if !tracked.removed {
		c.setState(tracked, http.StateClosed)
		c.conns.close(tracked)
		tracked.removed = true
		c.open--
	}
}

// conn is a connection that a Listener has accepted. It counts until it is closed, also after it was
// hijacked from net/http.
type conn struct {
	*net.TCPConn
	listener *Listener
	accepted time.Time
	// rank is the lowest number of held connections that this one has seen while it was held, and 0 while it is replaceable. At
	// most n connections thus have a rank of up to n. Its writers hold listener.mu.
	rank      atomic.Int64
	isClaimed atomic.Bool                        // by a request, since it was last replaceable
	inEvent   atomic.Bool                        // an SSE event is being written
	hasInput  atomic.Bool                        // since the last write
	endedBy   atomic.Pointer[prometheus.Counter] // of the timeout that has ended the last read

	// guarded by listener.mu
	state    http.ConnState
	addr     *addrConns
	position position // among the replaceable connections
	removed  bool     // it does not count any more
}

// connOf returns the conn below a connection of net/http, or nil.
func connOf(nc net.Conn) *conn {
	switch c := nc.(type) {
	case *conn:
		return c
	case interface{ NetConn() net.Conn }: // of TLS or of the fast path
		return connOf(c.NetConn())
	}
	return nil
}

// Excess implements admit.Connection.
func (c *conn) Excess() int {
	l := c.listener
	if rank := int(c.rank.Load()); rank > 0 && rank <= l.cfg.Max {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !c.removed && !isWaiting(c.state) { // Other connections can have ended in the meantime.
		l.setNeeded(c, true)
	}
	rank, step := int(c.rank.Load()), step(l.cfg.Max)
	if rank == 0 {
		return reserveSteps
	}
	return max(0, rank-l.cfg.Max+step-1) / step
}

// Claim implements admit.Connection.
func (c *conn) Claim() bool { return !c.isClaimed.Swap(true) }

// CountRefusal implements admit.Connection.
func (c *conn) CountRefusal() { c.listener.refused.Inc() }

// Close implements net.Conn. It resets the connection within an SSE event.
func (c *conn) Close() error {
	c.listener.mu.Lock()
	c.listener.remove(c)
	c.listener.mu.Unlock()
	c.countEnd()
	if c.inEvent.Load() {
		_ = c.SetLinger(0) // It fails only if the connection has ended.
	}
	return c.TCPConn.Close()
}
