package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
)

const (
	// connsMax limits the connections to the peer port after their handshake.
	connsMax = 1024
	// dialTimeout is the default of Config.DialTimeout.
	dialTimeout = time.Second
	// acceptPause is the time until the next attempt to accept a connection after an error.
	acceptPause = 20 * time.Millisecond
	// refusalLogInterval is the time between two warnings about the same node.
	refusalLogInterval = time.Minute
)

// Config configures an Endpoint. All fields except JoinKeys and DialTimeout are required.
type Config struct {
	NodeID     string
	Network    Network
	JoinKeys   JoinKeys // nil: nodes do not authenticate each other
	Membership Membership
	Handler    Handler
	Log        *slog.Logger

	DialTimeout time.Duration // limits the time to connect, including TLS; the handshake has its own limit
}

// Membership decides with which nodes an Endpoint communicates.
type Membership interface {
	// ClusterID returns the cluster of this node, or "" before the node is a member.
	ClusterID() string
	// CheckCaller returns the reason why this node refuses a connection, or "" to accept it.
	CheckCaller(h Hello) string
	// AddrsOf returns the peer addresses at which other nodes reach a node. They do not come from that
	// node itself. Its TLS certificate may be for one of these hosts instead of its node ID.
	AddrsOf(nodeID string) []string
	// RefusedBy is called when a node refused a connection. clusterID is the cluster of that node.
	RefusedBy(nodeID, clusterID string)
}

// Request is a request of another node.
type Request struct {
	Method     byte
	Body       []byte // the Handler may keep it
	FromMember bool   // the other node is a member of the same cluster
}

// Handler serves other nodes. Its methods are called concurrently.
type Handler interface {
	// Serve returns the response to a request. The other node receives the reason of a Refusal and
	// of an error marked by NoEffect. It receives ErrOutcomeUnknown instead of any other error.
	Serve(ctx context.Context, r Request) ([]byte, error)
	// ServeRaw uses a connection of KindRaw, and returns after it has closed the connection.
	ServeRaw(c net.Conn, from string)
}

// Endpoint accepts connections on the peer port and sends requests to other nodes.
type Endpoint struct {
	cfg      Config
	listener net.Listener
	pool     *pool
	pending  handshakes
	refusals loglimit.Limiter

	cancel   context.CancelFunc // ends the requests that are served
	loops    tasks.Group
	draining chan struct{} // closed by Drain
	serving  tasks.Gate    // connections that carry requests

	mu     sync.Mutex // guards the fields below
	conns  map[net.Conn]struct{}
	closed bool
}

// Listen opens the peer port. The Endpoint accepts connections after Serve was called.
func Listen(cfg Config) (*Endpoint, error) {
	listener, err := cfg.Network.Listen()
	if err != nil {
		return nil, err
	}
	e := &Endpoint{
		cfg: cfg, listener: listener, draining: make(chan struct{}), conns: map[net.Conn]struct{}{},
		refusals: loglimit.Limiter{Interval: refusalLogInterval},
	}
	e.pool = newPool(e, &e.loops)
	e.cancel = func() {} // until Serve
	return e, nil
}

// Serve starts to accept connections. Call it once, and not concurrently with Close.
func (e *Endpoint) Serve() {
	ctx, cancel := context.WithCancel(context.Background())
	e.cancel = cancel
	e.loops.Go(func() { e.accept(ctx) })
}

// Call sends a request to a member and returns the response. Errors are those of Handler.Serve. An
// error marked by NoEffect can also mean that the other node did not receive the request.
func (e *Endpoint) Call(ctx context.Context, to Target, lane Lane, method byte, body []byte) ([]byte, error) {
	f, err := e.pool.call(ctx, to, lane, method, body)
	if err != nil {
		return nil, err
	}
	return decodeResult(f)
}

// CallAdmission sends one request on a new connection. It is for requests from or to a node that is
// not a member yet.
func (e *Endpoint) CallAdmission(ctx context.Context, to Target, method byte, body []byte) ([]byte, error) {
	conn, err := e.Dial(ctx, KindAdmission, to)
	if err != nil {
		return nil, NoEffect(fmt.Errorf("connect to node %q at %s: %w", to.ID, to.Addr, err))
	}
	defer conn.Close()
	if deadline, ok := ctx.Deadline(); ok {
		conn.SetDeadline(deadline)
	}
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if err := writeFrame(conn, frame{id: 1, code: method, body: body}); err != nil {
		return nil, err
	}
	f, err := readFrame(conn)
	if err != nil {
		return nil, err
	}
	return decodeResult(f)
}

// Dial opens a connection and performs the handshake. If to.ID is not "", another node at this address
// refuses the connection.
func (e *Endpoint) Dial(ctx context.Context, kind Kind, to Target) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(e.cfg.DialTimeout, dialTimeout))
	defer cancel()
	c, err := e.cfg.Network.Dial(ctx, to.Addr)
	if err != nil {
		return nil, err
	}
	if err := checkIdentity(c, to.ID, to.Addr); err != nil {
		c.Close()
		return nil, fmt.Errorf("the node at %s has not proved that it is %q: %w", to.Addr, to.ID, err)
	}
	hello := Hello{Kind: kind, ClusterID: e.cfg.Membership.ClusterID(), From: e.cfg.NodeID, To: to.ID}
	if _, err := introduce(c, hello, e.cfg.JoinKeys); err != nil {
		c.Close()
		if refused, ok := errors.AsType[*HandshakeError](err); ok {
			e.cfg.Membership.RefusedBy(refused.NodeID, refused.ClusterID)
		}
		if IsTokenRefusal(err) && e.refusals.Allow("to "+to.Addr) {
			e.cfg.Log.Warn("no connection to a node because of the join token", "node", to.ID, "addr", to.Addr, "err", err)
		}
		return nil, err
	}
	return withChecksums(c), nil
}

// PortClosed reports whether the host at an address responds but has no process that listens there.
func (e *Endpoint) PortClosed(ctx context.Context, addr string) bool {
	c, err := e.cfg.Network.Dial(ctx, addr)
	if err == nil {
		c.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// PendingHandshakes returns the number of accepted connections whose handshake is unfinished.
func (e *Endpoint) PendingHandshakes() int { return e.pending.unfinished() }

// Drain stops reading requests. The returned channel is closed when all requests that were read have a
// response. Call Drain once.
func (e *Endpoint) Drain() <-chan struct{} {
	close(e.draining)
	return e.serving.Close()
}

// Close stops listening, closes all connections, and waits for the Handler. Call Close once.
func (e *Endpoint) Close() error {
	e.cancel()
	err := e.listener.Close()
	e.pending.close()
	e.mu.Lock()
	e.closed = true
	for c := range e.conns {
		c.Close()
	}
	e.mu.Unlock()
	e.pool.close()
	e.loops.Wait()
	return err
}

// accept accepts connections until Close.
func (e *Endpoint) accept(ctx context.Context) {
	for {
		c, err := e.listener.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			if tasks.Sleep(ctx, acceptPause) != nil { // the error may be temporary, for example too many open files
				return
			}
			continue
		}
		if !e.pending.begin(c) || !e.loops.Go(func() { e.serve(ctx, c) }) {
			e.pending.end(c)
			c.Close()
		}
	}
}

// serve performs the handshake of an accepted connection and serves the other node.
func (e *Endpoint) serve(ctx context.Context, c net.Conn) {
	h, err := receive(c, e.cfg.NodeID, e.cfg.JoinKeys, func(h Hello) welcome { return e.decide(c, h) })
	e.pending.end(c)
	if err == nil && !e.track(c) {
		err = errTooManyConns
	}
	if err != nil {
		c.Close()
		e.logRefusal(c, h, err)
		return
	}
	defer e.forget(c)
	if h.Kind == KindRaw {
		e.cfg.Handler.ServeRaw(withChecksums(c), h.From)
		return
	}
	if !e.serving.Enter() {
		return // no request was read
	}
	defer e.serving.Leave()
	s := &serverConn{conn: withChecksums(c), member: h.Kind == KindRPC, handler: e.cfg.Handler, writing: tasks.NewMutex()}
	s.serve(ctx, e.draining)
}

// decide returns the response to a dialler. A dialler whose certificate does not belong to its node
// ID receives no information about this node, unless it has the join token.
func (e *Endpoint) decide(c net.Conn, h Hello) welcome {
	refusal, hasToken := "", len(h.Nonce) > 0 // challenge has refused a nonce without the token
	if err := checkIdentity(c, h.From, e.cfg.Membership.AddrsOf(h.From)...); err != nil {
		if refusal = err.Error(); !hasToken {
			return welcome{Refusal: refusal}
		}
	} else {
		refusal = e.cfg.Membership.CheckCaller(h)
	}
	return welcome{Refusal: refusal, From: e.cfg.NodeID, ClusterID: e.cfg.Membership.ClusterID()}
}

var errTooManyConns = errors.New("this node is stopping, or has too many connections to other nodes")

// track adds a connection whose handshake is complete. It returns false if there are too many.
func (e *Endpoint) track(c net.Conn) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed || len(e.conns) >= connsMax {
		return false
	}
	e.conns[c] = struct{}{}
	return true
}

func (e *Endpoint) forget(c net.Conn) {
	e.mu.Lock()
	delete(e.conns, c)
	e.mu.Unlock()
	c.Close()
}

func (e *Endpoint) logRefusal(c net.Conn, h Hello, err error) {
	remote, own := c.RemoteAddr(), e.cfg.Membership.ClusterID()
	e.cfg.Log.Debug("connection refused", "remote", remote, "from", h.From, "kind", h.Kind, "err", err)
	switch {
	case IsTokenRefusal(err):
		if e.refusals.Allow(hostOf(c)) {
			e.cfg.Log.Warn("a node without the join token of this cluster was refused", "remote", remote, "err", err)
		}
	case own != "" && h.ClusterID != "" && h.ClusterID != own:
		if e.refusals.Allow("other cluster at " + hostOf(c)) {
			e.cfg.Log.Warn("a node of another cluster was refused", "from", h.From, "its_cluster", h.ClusterID,
				"cluster", own, "remote", remote)
		}
	}
}

// SecureConn is a connection of package peertls, which may use TLS. A plain TCP connection has neither method.
type SecureConn interface {
	// ChannelBinding returns the same value on both ends of a connection, and another value on each other
	// connection. A node that relays between two others therefore cannot use their proofs. The value is nil
	// if the connection does not use TLS.
	ChannelBinding() ([]byte, error)
	// Proves returns nil if the other end is the node with this ID, which other nodes reach at these
	// hosts. It is called once for each connection.
	Proves(nodeID string, hosts ...string) error
}

// checkIdentity returns an error if the connection shows that its other end is not the given node.
func checkIdentity(c net.Conn, nodeID string, addrs ...string) error {
	p, ok := c.(SecureConn)
	if !ok {
		return nil
	}
	var hosts []string
	for _, addr := range addrs {
		if host, _, err := net.SplitHostPort(addr); err == nil {
			hosts = append(hosts, host)
		}
	}
	return p.Proves(nodeID, hosts...)
}
